//! The arguments of `pgha-install packages`.

use std::path::PathBuf;

use clap::{Args, ValueEnum, ValueHint};

use super::request::{CollectRequest, Mirror};
use crate::host::apt::directory::Platform;

pub(crate) const HELP: &str = "\
WHAT IT DOES
  Without --collect, prints the packages that each host needs. With it,
  downloads them and all their dependencies into DIR/CODENAME-ARCHITECTURE,
  from Debian's archive and from [postgres.repository]. Collecting needs apt,
  but not root, and verifies the signatures. Run it again to refresh or repair
  the directory. It connects to no host.

  With `package_directory = \"DIR\"` in [cluster], the hosts install from that
  directory instead of their own sources.

EXAMPLES
  pgha-install packages inventory.toml
  pgha-install packages inventory.toml --json
  pgha-install packages inventory.toml --collect packages --debian 13
  pgha-install packages inventory.toml --collect packages --debian 12 --architecture arm64

docs/guides/install.md describes an installation without internet access.";

#[derive(Debug, Args)]
pub(crate) struct PackagesArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Download the packages and their dependencies into this directory; it is created if necessary
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, requires = "debian")]
    collect: Option<PathBuf>,

    /// The hosts' Debian release, by number or codename
    #[arg(long, value_name = "RELEASE", requires = "collect")]
    debian: Option<Release>,

    /// The hosts' architecture
    #[arg(long, value_parser = ["amd64", "arm64"], default_value = "amd64", requires = "collect")]
    architecture: String,

    /// Also collect this package and its dependencies; may be repeated
    #[arg(long, value_name = "PACKAGE", value_parser = package_name, requires = "collect")]
    include: Vec<String>,

    /// A mirror of Debian's archive [default: deb.debian.org]
    #[arg(long, value_name = "URL", value_hint = ValueHint::Url, requires = "collect")]
    mirror: Option<Mirror>,

    /// A mirror of Debian's security archive [default: deb.debian.org, or none with --mirror]
    #[arg(long, value_name = "URL", value_hint = ValueHint::Url, requires = "collect")]
    security_mirror: Option<Mirror>,

    /// The public keys that sign both mirrors, armored or binary
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/usr/share/keyrings/debian-archive-keyring.gpg",
        requires = "collect"
    )]
    keyring: PathBuf,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Release {
    #[value(name = "12", alias = "bookworm")]
    Bookworm,
    #[value(name = "13", alias = "trixie")]
    Trixie,
}

impl PackagesArgs {
    /// `None` if the packages are only listed.
    pub(crate) fn request(&self) -> Option<CollectRequest<'_>> {
        let codename = match self.debian? {
            Release::Bookworm => "bookworm",
            Release::Trixie => "trixie",
        };
        Some(CollectRequest {
            directory: self.collect.as_deref()?,
            platform: Platform { codename: codename.to_owned(), architecture: self.architecture.clone() },
            include: &self.include,
            mirror: self.mirror.as_ref(),
            security_mirror: self.security_mirror.as_ref(),
            keyring: &self.keyring,
        })
    }
}

/// apt would take anything else for an option, a pattern or a removal.
fn package_name(name: &str) -> Result<String, &'static str> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"+-.".contains(&byte);
    let is_name = name.starts_with(char::is_alphanumeric) && !name.ends_with('-') && name.bytes().all(is_plain);
    is_name.then(|| name.to_owned()).ok_or("expected the name of a package, as in chrony")
}
