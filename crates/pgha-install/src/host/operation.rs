//! Operations: what is done to a host, as data. [`crate::host::script`] says it in the words of the shell.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Serialize;

use crate::host::content::Content;

/// Something that is done to a host, as root. Safe to do again.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "do", rename_all = "snake_case")]
pub enum Operation {
    /// Puts a file in the place of what is there, as a whole.
    WriteFile(WriteFile),
    /// Removes a file that is as it was written, and leaves one that somebody has changed.
    RemoveFile {
        /// Where it is.
        path: String,
        /// SHA-256 of what was written.
        sum: String,
    },
    /// Makes a directory, or gives it other rights.
    MakeDirectory {
        /// Where it is.
        path: String,
        /// Who may do what in it.
        access: Access,
    },
    /// Installs packages of the distribution, in any version.
    InstallPackages {
        /// Their names.
        names: Vec<String>,
    },
    /// Brings packages to the newest version that the host knows of.
    UpgradePackages {
        /// Their names.
        names: Vec<String>,
    },
    /// Brings packages back to the versions that the last upgrade has replaced.
    RestorePackages,
    /// Boots the host anew.
    Reboot,
    /// Adds a system user with a group of the same name, without shell or login.
    AddUser {
        /// Name of user and group.
        name: String,
        /// Home directory; not made.
        home: String,
    },
    /// Stops a unit and keeps it from ever starting.
    MaskUnit {
        /// Its name.
        unit: String,
    },
    /// Makes systemd read its files again.
    ReloadSystemd,
    /// Has a unit run, now and after a reboot, with its newest inputs.
    RunUnit {
        /// Its name.
        unit: String,
        /// How it gets there.
        verb: Verb,
        /// SHA-256 of each file that it reads at its start.
        inputs: BTreeMap<String, String>,
    },
    /// Stops a unit, now and after a reboot.
    StopUnit {
        /// Its name.
        unit: String,
    },
    /// Runs a script of a role.
    RunScript {
        /// What it does, beginning with a verb.
        summary: String,
        /// The script; holds no secrets.
        script: String,
        /// The unit whose journal explains a failure.
        unit: Option<String>,
        /// How long it may be silent.
        #[serde(skip)]
        patience: Duration,
    },
}

/// A file that takes the place of what is there.
#[derive(Debug, Clone, Serialize)]
pub struct WriteFile {
    /// Where it is.
    pub path: String,
    /// What is in it.
    pub content: Content,
    /// Who may read it.
    pub access: Access,
    /// A command that must like the new file (`"$new"`) first.
    pub check: Option<String>,
    /// The old file is kept beside it: it is somebody's work.
    pub keep_old: bool,
}

/// Who owns a file or directory, and what others may do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Access {
    /// Permission bits.
    pub mode: u32,
    /// Name of the owner.
    pub owner: String,
    /// Name of the group.
    pub group: String,
}

/// How a unit comes to run with its newest inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verb {
    /// It does not run.
    Start,
    /// It runs, and reads its inputs at its start alone.
    Restart,
    /// It runs, and can read them again.
    Reload,
    /// It runs, and would not after a reboot.
    Enable,
}

impl Access {
    /// Rights by mode, owner and group.
    pub fn new(mode: u32, owner: &str, group: &str) -> Self {
        Self { mode, owner: owner.to_owned(), group: group.to_owned() }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Start => "start",
            Self::Restart => "restart",
            Self::Reload => "reload",
            Self::Enable => "enable",
        })
    }
}

impl Operation {
    /// What it does, in a few words that begin with a verb; `anew`: there is nothing yet of what it makes.
    pub fn summary(&self, anew: bool) -> String {
        match self {
            Self::WriteFile(WriteFile { path, .. }) if anew => format!("write {path}"),
            Self::MakeDirectory { path, .. } if anew => format!("create {path}"),
            Self::WriteFile(WriteFile { path, .. }) | Self::MakeDirectory { path, .. } => format!("change {path}"),
            Self::RemoveFile { path, .. } => format!("remove {path}"),
            Self::InstallPackages { names } => format!("install {}", names.join(" ")),
            Self::UpgradePackages { names } => format!("upgrade {}", names.join(" ")),
            Self::RestorePackages => "restore the previous package versions".to_owned(),
            Self::Reboot => "reboot".to_owned(),
            Self::AddUser { name, .. } => format!("add user {name}"),
            Self::MaskUnit { unit } => format!("mask {unit}"),
            Self::ReloadSystemd => "reload systemd".to_owned(),
            Self::RunUnit { unit, verb, .. } => format!("{verb} {unit}"),
            Self::StopUnit { unit } => format!("stop and disable {unit}"),
            Self::RunScript { summary, .. } => summary.clone(),
        }
    }

    /// The unit whose journal explains a failure.
    pub fn journal(&self) -> Option<&str> {
        match self {
            Self::RunUnit { unit, .. } | Self::StopUnit { unit } => Some(unit),
            Self::RunScript { unit, .. } => unit.as_deref(),
            _ => None,
        }
    }
}
