//! PostgreSQL's environment variables. Any value may be a secret, so they are in a private file beside the inventory.

use std::collections::BTreeMap;
use std::fmt;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use super::error::RECLAIM;
use super::limits;

/// pgha sets these itself, or they would redirect its replication or its archiving. A `*` stands for any rest.
const RESERVED: &str = "LC_ALL LC_MESSAGES LD_PRELOAD NOTIFY_SOCKET PGBACKREST_* PGDATA PGHA_* PGHOSTADDR PGPASSWORD \
                        PGSERVICE PGSERVICEFILE PGTARGETSESSIONATTRS PG_OOM_ADJUST_*";

/// The key `postgres.environment`.
#[derive(Clone, Default)]
pub struct Environment {
    /// The file on the control node.
    pub file: Option<PathBuf>,
    /// Its content.
    pub variables: BTreeMap<String, String>,
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.variables.keys()).finish()
    }
}

impl Environment {
    /// Whether the file may have this variable.
    pub fn accepts(name: &str) -> bool {
        let is_word = name.starts_with(|first: char| !first.is_ascii_digit())
            && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
        let matches =
            |pattern: &str| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start));
        is_word && !RESERVED.split_whitespace().any(matches)
    }

    /// A file with these variables, in which a shell expands nothing.
    pub fn text(&self) -> String {
        let lines = self.variables.iter().map(|(name, value)| format!("{name}='{}'\n", value.replace('\'', r"'\''")));
        format!("# PostgreSQL's environment: postgres.environment in the inventory.\n{}", lines.collect::<String>())
    }

    pub(super) fn read(&mut self) -> Result<(), String> {
        let Some(path) = &self.file else { return Ok(()) };
        let variables = match limits::read_text(path).and_then(|text| Ok((text, path.metadata()?))) {
            Err(error) => Err(format!("cannot be read: {error}; {RECLAIM}")),
            Ok((_, metadata)) if metadata.permissions().mode() & 0o077 != 0 => {
                Err("is readable by other users: chmod 600 it".to_owned())
            }
            Ok((text, _)) => parse(&text),
        };
        self.variables = variables.map_err(|why| format!("error: postgres.environment {} {why}", path.display()))?;
        Ok(())
    }
}

/// An error never quotes a value.
fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    let words = shlex::split(text).filter(|_| !text.contains(['\0', '\r']));
    let words = words.ok_or("has an open quote, a carriage return or a NUL character")?;
    let variable = |(index, word): (usize, &String)| match word.split_once('=') {
        Some((name, value)) if Environment::accepts(name) => Ok((name.to_owned(), value.to_owned())),
        Some((name, _)) if RESERVED.split_whitespace().any(|it| name.starts_with(it.trim_end_matches('*'))) => {
            Err(format!("sets {}, which pgha needs for itself: remove it", name.escape_debug()))
        }
        _ => Err(format!("has a mistake in entry {}: expected NAME='value', without spaces around the =", index + 1)),
    };
    words.iter().enumerate().map(variable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_text_in_the_file_and_in_a_shell() {
        let value = "it's \"a\" \\ \\\\ $HOME `id` # x\n= é";
        let variables = BTreeMap::from([("A".to_owned(), value.to_owned()), ("EMPTY".to_owned(), String::new())]);
        let text = Environment { file: None, variables: variables.clone() }.text();
        assert_eq!(parse(&text).unwrap(), variables);
        let output =
            std::process::Command::new("sh").args(["-c", &format!("{text}printf %s \"$A\"")]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), value);
    }

    #[test]
    fn a_mistake_is_named_without_its_value() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("environment");
        for (text, mode, expected) in [
            ("A=hunter2", 0o644, "chmod 600"),
            ("A=1\nB = hunter2", 0o600, "entry 2"),
            ("A='hunter2", 0o600, "open quote"),
            ("1A=hunter2", 0o600, "entry 1"),
            ("PGHA_BIN_DIR=hunter2", 0o600, "sets PGHA_BIN_DIR"),
        ] {
            crate::atomic_file::with_permissions(&path, text.as_bytes(), std::fs::Permissions::from_mode(mode))
                .unwrap();
            let error = Environment { file: Some(path.clone()), ..Environment::default() }.read().unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter"), "{error}");
        }
    }
}
