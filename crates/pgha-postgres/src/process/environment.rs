//! The operator's environment variables for PostgreSQL, from a file of shell assignments beside `secrets.toml`.

use std::path::PathBuf;
use std::{fmt, fs, io};

use pgha_core::config::Config;
use pgha_host::files;

use crate::system::file::{at, found};

const FILE: &str = "postgres.environment";

/// Its values may be secrets.
#[derive(Default)]
pub struct Environment {
    /// `None` if there are no variables.
    text: Option<String>,
    pub variables: Vec<(String, String)>,
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.variables.iter().map(|(name, _)| name)).finish()
    }
}

impl Environment {
    /// Empty if the file is missing.
    pub fn read(config: &Config) -> io::Result<Self> {
        let path = config.secrets_file.with_file_name(FILE);
        let text = found(fs::read_to_string(&path)).map_err(at(&path))?.unwrap_or_default();
        let variable = |word: &String| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        let variables: Option<Vec<_>> = shlex::split(&text).and_then(|words| words.iter().map(variable).collect());
        let variables =
            variables.ok_or_else(|| io::Error::other(format!("{}: expected NAME='value'", path.display())))?;
        Ok(Self { text: (!variables.is_empty()).then_some(text), variables })
    }

    /// The copy that the last start has made. The unit reads it, and the installer plans restarts by it.
    pub(super) fn copy(config: &Config) -> PathBuf {
        config.run_dir.join(FILE)
    }

    pub(super) fn write_copy(&self, config: &Config) -> io::Result<()> {
        match &self.text {
            Some(text) => files::replace(&Self::copy(config), text.as_bytes()),
            None => files::remove(&Self::copy(config)),
        }
    }

    /// Whether the running server was started with other variables.
    pub fn awaits_restart(&self, config: &Config) -> bool {
        fs::read_to_string(Self::copy(config)).ok() != self.text
    }
}
