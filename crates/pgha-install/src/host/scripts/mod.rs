//! Shell scripts that run on hosts, and how they get their arguments.

use pgha_ssh::quote;

pub(crate) const CHECK_PARAMETERS: ScriptFile = ScriptFile(include_str!("check-parameters.sh"));
pub(crate) const CLOSED_PORTS: ScriptFile = ScriptFile(include_str!("closed-ports.sh"));
pub(crate) const DELETE_DATA: ScriptFile = ScriptFile(include_str!("delete-data.sh"));
pub(crate) const EACH_DATABASE: ScriptFile = ScriptFile(include_str!("each-database.sh"));
pub(crate) const EMPTY_ARCHIVE: ScriptFile = ScriptFile(include_str!("empty-archive.sh"));
pub(crate) const LISTEN: ScriptFile = ScriptFile(include_str!("listen.sh"));
pub(crate) const LOCK: ScriptFile = ScriptFile(include_str!("lock.sh"));
pub(crate) const OPEN_PORTS: ScriptFile = ScriptFile(include_str!("open-ports.sh"));
pub(crate) const PREPARE_COPY: ScriptFile = ScriptFile(include_str!("prepare-copy.sh"));
pub(crate) const PROCESS_ACTIVITY: ScriptFile = ScriptFile(include_str!("process-activity.sh"));
pub(crate) const READ_FILES: ScriptFile = ScriptFile(include_str!("read-files.sh"));
pub(crate) const RELAY: ScriptFile = ScriptFile(include_str!("relay.sh"));
pub(crate) const REMOVE_STATE: ScriptFile = ScriptFile(include_str!("remove-state.sh"));
pub(crate) const RETIRE_ZOOKEEPER: ScriptFile = ScriptFile(include_str!("retire-zookeeper.sh"));
pub(crate) const RUN_UNIT: ScriptFile = ScriptFile(include_str!("run-unit.sh"));
pub(crate) const SYNC_COUNT: ScriptFile = ScriptFile(include_str!("sync-count.sh"));
pub(crate) const UPLOAD: ScriptFile = ScriptFile(include_str!("upload.sh"));
pub(crate) const WRITE_FILE: ScriptFile = ScriptFile(include_str!("write-file.sh"));

/// A script that is sent with each command, and never stored on a host.
pub(crate) struct ScriptFile(pub(super) &'static str);

impl ScriptFile {
    /// A command for `/bin/sh` that runs the script with these arguments, which must not be secret.
    pub(crate) fn command<T: AsRef<str>>(&self, arguments: impl IntoIterator<Item = T>) -> String {
        let arguments: Vec<String> = arguments.into_iter().map(|argument| quote(argument.as_ref())).collect();
        let arguments = arguments.join(" ");
        // sudo logs the whole command, so comments are left out.
        let code: Vec<&str> = self.0.lines().map(str::trim_start).filter(|line| !line.starts_with('#')).collect();
        let code = code.join("\n");
        if self.0.starts_with("#!/bin/bash") {
            // Debian's bash reads .bashrc if it finds that sshd has started it.
            format!("exec bash --norc -c {} bash {arguments}", quote(&code))
        } else {
            format!("set -- {arguments}\n{code}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_reach_a_script_unchanged() {
        for text in ["#!/bin/sh\n# It's a comment.\nprintf '[%s]' \"$@\"\n", "#!/bin/bash\nprintf '[%s]' \"${@:1}\"\n"]
        {
            let command = ScriptFile(text).command(["-x", "", "a 'b'\n$c *"]);
            let output = std::process::Command::new("sh").args(["-c", &command]).output().unwrap();
            assert_eq!(output.stdout, b"[-x][][a 'b'\n$c *]", "{command}");
        }
    }
}
