//! The plaintext files on the control node, by their names in the encrypted copy.

use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use pgha_inventory::atomic_file;
use pgha_inventory::model::Cluster;

use super::error::{EncryptionError, at};
use super::merge::Files;
use crate::credentials::pki::make_private;
use crate::gitignore;

const PKI: &str = "pki";
const ENVIRONMENT: &str = "environment";

pub(super) struct Plaintext<'a> {
    inventory: &'a Path,
    pub(super) pki: PathBuf,
    /// The files outside of the PKI directory.
    single: Vec<(&'static str, PathBuf)>,
}

impl<'a> Plaintext<'a> {
    /// Creates the PKI directory, and makes git ignore the files before any exists.
    pub(super) fn open(inventory: &'a Path, cluster: &Cluster) -> Result<Self, EncryptionError> {
        let pki = inventory.with_extension(PKI);
        let created = gitignore::credentials_beside(inventory).and_then(|()| make_private(&pki));
        created.and_then(|()| gitignore::everything_in(&pki)).map_err(at(&pki))?;
        let mut single = vec![("secrets.toml", inventory.with_extension("secrets.toml"))];
        // A file elsewhere on the machine is not the repository's.
        let directory = inventory.parent().unwrap_or(Path::new(""));
        let environment = cluster.environment.file.clone().filter(|it| it.strip_prefix(directory).is_ok_and(is_below));
        single.extend(environment.map(|file| (ENVIRONMENT, file)));
        Ok(Self { inventory, pki, single })
    }

    /// `None` if the name is of no file of this inventory.
    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        let in_pki = Path::new(name).strip_prefix(PKI).ok().filter(|rest| is_below(rest));
        let single = || self.single.iter().find(|(known, _)| *known == name).map(|(_, path)| path.clone());
        in_pki.map(|rest| self.pki.join(rest)).or_else(single)
    }

    /// A file of the PKI may be deleted on purpose, to get a new certificate, but not both CAs. Any other missing file is lost.
    pub(super) fn is_lost(&self, name: &str) -> bool {
        if name.starts_with(PKI) {
            return !["ca.crt", "zookeeper-ca.crt"].iter().any(|file| self.pki.join(file).exists());
        }
        self.single.iter().any(|(known, path)| *known == name && !path.exists())
    }

    pub(super) fn read(&self) -> Result<Files, EncryptionError> {
        let mut files = Files::new();
        let mut pending: Vec<_> = self.single.iter().map(|(name, path)| ((*name).to_owned(), path.clone())).collect();
        pending.push((PKI.to_owned(), self.pki.clone()));
        while let Some((name, path)) = pending.pop() {
            if !path.is_dir() {
                files.extend(read(&path)?.map(|text| (name, text)));
                continue;
            }
            for entry in fs::read_dir(&path).map_err(at(&path))? {
                let own = entry.map_err(at(&path))?.file_name().to_string_lossy().into_owned();
                pending.extend((!own.starts_with('.')).then(|| (format!("{name}/{own}"), path.join(&own))));
            }
        }
        Ok(files)
    }

    /// Without a text, the file is removed.
    pub(super) fn write(&self, path: &Path, text: Option<&String>) -> io::Result<()> {
        let Some(text) = text else { return fs::remove_file(path) };
        make_private(path.parent().unwrap_or(&self.pki))?;
        atomic_file::private(path, text.as_bytes())
    }

    /// The operator has chosen its name, and it can be ignored only once it exists.
    pub(super) fn ignore_environment(&self) -> Result<(), EncryptionError> {
        let files = self.single.iter().filter(|(name, _)| *name == ENVIRONMENT).map(|(_, path)| path.as_path());
        gitignore::named_by(self.inventory, files).map_err(at(self.inventory))
    }
}

/// `None` if the file does not exist.
pub(super) fn read(path: &Path) -> Result<Option<String>, EncryptionError> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => text.map(Some).map_err(at(path)),
    }
}

/// Whether the path stays below its start, and is none of git's own files.
fn is_below(relative: &Path) -> bool {
    let is_plain = |part| matches!(part, Component::Normal(name) if !name.as_encoded_bytes().starts_with(b".git"));
    relative.file_name().is_some() && relative.components().all(|part| part == Component::CurDir || is_plain(part))
}
