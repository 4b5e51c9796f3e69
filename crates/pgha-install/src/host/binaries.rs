//! Loads pgha's own binaries, which the installer copies to the hosts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

use elf::ElfBytes;
use elf::endian::AnyEndian;

use crate::host::content::Content;

/// The optional file with `pgha-agent` for hosts of another architecture that are no members.
pub(crate) const ARCHIVE_AGENT: &str = "pgha-agent.archive-host";
/// Each `e_machine` of an ELF header, with the name that `uname -m` prints.
const MACHINES: [(u8, &str); 2] = [(62, "x86_64"), (183, "aarch64")];

/// The binaries to install.
#[derive(Debug, Clone)]
pub struct Programs {
    /// `pgha-agent`.
    pub agent: Content,
    /// `pgha-guard`.
    pub guard: Content,
    /// `pghactl`.
    pub pghactl: Content,
    /// Their architecture, as `uname -m` prints it.
    pub machine: Option<&'static str>,
    /// `pgha-agent` for hosts of another architecture that are no members, and that architecture.
    pub archive_agent: Option<(Content, Option<&'static str>)>,
}

/// Why the binaries cannot be installed.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// A binary cannot be read.
    #[error(
        "cannot read {}: {source}; put it next to pgha-install, or pass its directory with --programs. With cargo, \
         install all four programs: AWS_LC_SYS_NO_JITTER_ENTROPY=1 cargo install --locked --git URL pgha-install pgha-agent \
         pgha-guard pghactl",
        path.display()
    )]
    Unreadable {
        /// The expected path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file is not a Linux binary.
    #[error("{} is not a Linux (ELF) binary", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// The binaries have different architectures.
    #[error("the binaries in {} are built for different architectures", directory.display())]
    Mixed {
        /// Their directory.
        directory: PathBuf,
    },
}

impl Programs {
    /// Reads them from `directory`, which defaults to that of pgha-install itself. Symbolic links to pgha-install are
    /// resolved, so in the Debian package that is `/usr/lib/pgha`.
    pub fn load(directory: Option<&Path>) -> Result<Self, ProgramError> {
        let directory = match directory {
            Some(directory) => directory.to_owned(),
            None => std::env::current_exe()
                .ok()
                .and_then(|own| own.parent().map(Path::to_owned))
                .unwrap_or_else(|| PathBuf::from(".")),
        };
        let (agent, machine) = read(&directory.join("pgha-agent"))?;
        let (guard, guards) = read(&directory.join("pgha-guard"))?;
        let (pghactl, pghactls) = read(&directory.join("pghactl"))?;
        if machine != guards || machine != pghactls {
            return Err(ProgramError::Mixed { directory });
        }
        let optional = directory.join(ARCHIVE_AGENT);
        let archive_agent = if optional.exists() { Some(read(&optional)?) } else { None };
        Ok(Self { agent, guard, pghactl, machine, archive_agent })
    }

    /// [`Self::load`], but only once in a process: a command can have many blueprints, and typed requests need the agent, too.
    pub(crate) fn shared(directory: Option<&Path>) -> Result<Self, ProgramError> {
        static LOADED: Mutex<BTreeMap<Option<PathBuf>, Programs>> = Mutex::new(BTreeMap::new());
        let (mut loaded, key) = (LOADED.lock().unwrap_or_else(PoisonError::into_inner), directory.map(Path::to_owned));
        if let Some(programs) = loaded.get(&key) {
            return Ok(programs.clone());
        }
        let programs = Self::load(directory)?;
        loaded.insert(key, programs.clone());
        Ok(programs)
    }

    /// For a blueprint that is never applied.
    pub(crate) fn empty() -> Self {
        let none = Content::new(Vec::new());
        Self { agent: none.clone(), guard: none.clone(), pghactl: none, machine: None, archive_agent: None }
    }

    /// `pgha-agent` for a host that is no member, by its architecture.
    pub(crate) fn for_other_host(&self, machine: &str) -> Option<&Content> {
        if self.machine.is_none_or(|own| own == machine) {
            return Some(&self.agent);
        }
        // Architectures that pgha does not know cannot be told apart.
        let known = MACHINES.into_iter().map(|(_, name)| name).find(|name| *name == machine);
        self.archive_agent.as_ref().filter(|(_, built_for)| *built_for == known).map(|(agent, _)| agent)
    }
}

/// The newest symbol version of glibc that a binary requires. `None` for a static one.
pub(crate) fn required_glibc(binary: &Content) -> Option<GlibcVersion> {
    let file = ElfBytes::<AnyEndian>::minimal_parse(binary.bytes()).ok()?;
    let (symbols, versions) = (file.dynamic_symbol_table().ok()??.0, file.symbol_version_table().ok()??);
    let required = (0..symbols.len()).filter_map(|index| versions.get_requirement(index).ok()?);
    required.filter_map(|it| GlibcVersion::parse(it.name.strip_prefix("GLIBC_")?)).max()
}

/// A release of the GNU C library.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GlibcVersion(u16, u16);

impl GlibcVersion {
    /// Reads `2.36`, and ignores a third number.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('.').map(|number| number.parse().ok());
        Some(Self(numbers.next()??, numbers.next()??))
    }
}

impl fmt::Display for GlibcVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

fn read(path: &Path) -> Result<(Content, Option<&'static str>), ProgramError> {
    let bytes = std::fs::read(path).map_err(|source| ProgramError::Unreadable { path: path.to_owned(), source })?;
    if !bytes.starts_with(b"\x7fELF") {
        return Err(ProgramError::Foreign { path: path.to_owned() });
    }
    // e_machine of the ELF header: two bytes at offset 18, in the byte order of the file (both are little-endian here).
    let machine = MACHINES.into_iter().find(|(code, _)| bytes.get(18..20) == Some(&[*code, 0][..]));
    Ok((Content::hashed_in_background(bytes), machine.map(|(_, name)| name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_is_read_and_hashed_once() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["pgha-agent", "pgha-guard", "pghactl"] {
            std::fs::write(directory.path().join(name), b"\x7fELF").unwrap();
        }
        let [first, second] = [(); 2].map(|()| Programs::shared(Some(directory.path())).unwrap().agent);
        assert_eq!(first.sum(), "3bdbb4fe8397cd2b842430b39ccff01a8663c751945ef5e9a09e267fb8b1d359");
        assert!(std::ptr::eq(first.sum(), second.sum()));
    }
}
