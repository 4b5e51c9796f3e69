//! Section `[hooks]`: commands for Patroni's callback events.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use pgha_core::config::{HookAction, Hooks as HooksConfig, PrimaryRole};
use serde::Deserialize;

use super::spanned::Spanned;

/// Where the members have the scripts that the installer distributes.
pub const SCRIPT_DIRECTORY: &str = "/usr/local/lib/pgha/hooks";

/// Section `[hooks]`, as the operator writes it.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HooksSection {
    /// Runs when PostgreSQL has started.
    pub on_start: Option<Spanned<String>>,
    /// Runs when PostgreSQL has stopped.
    pub on_stop: Option<Spanned<String>>,
    /// Runs after a restart in the same role.
    pub on_restart: Option<Spanned<String>>,
    /// Runs after a reload.
    pub on_reload: Option<Spanned<String>>,
    /// Runs after a promotion or demotion.
    pub on_role_change: Option<Spanned<String>>,
    /// A hook that runs longer is killed; up to `"1h"`. Default: `"60s"`.
    pub timeout: Option<Spanned<String>>,
    /// The role argument on a primary: `"primary"`, or `"master"` as in Patroni 3.
    #[serde(default)]
    pub primary_role: PrimaryRole,
    /// Refused: a failover never waits for a script.
    pub pre_promote: Option<Spanned<String>>,
    /// Refused: a shutdown never waits for a script.
    pub before_stop: Option<Spanned<String>>,
}

impl HooksSection {
    pub(crate) fn command(&self, action: HookAction) -> Option<&Spanned<String>> {
        match action {
            HookAction::Start => self.on_start.as_ref(),
            HookAction::Stop => self.on_stop.as_ref(),
            HookAction::Restart => self.on_restart.as_ref(),
            HookAction::Reload => self.on_reload.as_ref(),
            HookAction::RoleChange => self.on_role_change.as_ref(),
        }
    }
}

/// The hooks of a cluster that has any.
#[derive(Debug, Clone)]
pub struct Hooks {
    /// The members' `hooks.toml`.
    pub config: HooksConfig,
    /// The scripts to distribute, by their paths on the members.
    pub scripts: BTreeMap<String, HookScript>,
}

/// A script on the control node.
#[derive(Debug, Clone)]
pub struct HookScript {
    /// Its path.
    pub path: PathBuf,
    /// Empty until the files of the inventory are read.
    pub content: Vec<u8>,
}

impl Hooks {
    /// Makes the scripts' paths start at the inventory's directory.
    pub(crate) fn resolve(&mut self, directory: &Path) {
        for script in self.scripts.values_mut() {
            script.path = directory.join(&script.path);
        }
    }

    /// The error is a message for the operator.
    pub(crate) fn read_scripts(&mut self) -> Result<(), String> {
        for (installed, HookScript { path, content }) in &mut self.scripts {
            let refuse = |why: &str| format!("error: the hook {} {why}", path.display());
            *content = std::fs::read(&*path).map_err(|error| {
                refuse(&format!(
                    "cannot be read: {error}\nhelp: a relative path is a file beside the inventory; name a program of the \
                     hosts by its absolute path. If it was installed before, the members have a copy in {installed}"
                ))
            })?;
            if let Some(why) = unexecutable(content) {
                return Err(refuse(why));
            }
        }
        Ok(())
    }
}

fn unexecutable(content: &[u8]) -> Option<&'static str> {
    let first_line = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if content.starts_with(b"\x7fELF") {
        None
    } else if !content.starts_with(b"#!") {
        Some("names no interpreter: begin it with a line such as `#!/bin/sh`")
    } else {
        first_line.ends_with(b"\r").then_some("has Windows line endings: convert them to LF")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_needs_a_usable_first_line() {
        assert_eq!(unexecutable(b"#!/bin/sh\necho\n"), None);
        assert!(unexecutable(b"#!/bin/sh\r\necho\r\n").is_some_and(|why| why.contains("line endings")));
        for content in ["", "echo\n", "\u{feff}#!/bin/sh\n"] {
            assert!(unexecutable(content.as_bytes()).is_some_and(|why| why.contains("interpreter")), "{content}");
        }
    }
}
