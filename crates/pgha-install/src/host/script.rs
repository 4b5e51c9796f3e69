//! Operations in the words of the shell.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use crate::host::operation::{Operation, Verb, WriteFile};
use crate::ssh::quote;

/// Where it is written down with which inputs a unit was started.
const STARTED: &str = "/var/lib/pgha-install/started";
/// Where the packages are that the last upgrade has replaced.
const BEFORE: &str = "/var/lib/pgha-install/before";
/// For what soon has something to say.
const QUICK: Duration = Duration::from_secs(60);
/// For packages: another program's lock is waited for.
const APT: Duration = Duration::from_secs(330);

/// Waits for five minutes at most while another program has a lock of apt's or dpkg's, and says which: of its own accord apt waits for
/// dpkg alone. A lock's file is open where that is held, or waited for; `/proc/locks` would name its inode, which an overlay hides.
pub(crate) const WAIT: &str = r#"waited=0
holder() {
    for lock in /var/lib/apt/lists/lock /var/lib/dpkg/lock-frontend /var/lib/dpkg/lock; do
        fds=$(find /proc/[0-9]*/fd -lname $lock -printf '%h\n' -quit 2>/dev/null || true)
        [ -n "$fds" ] && printf '%s (process %s)' "$(cat ${fds%/fd}/comm)" "$(basename ${fds%/fd})" && return
    done
}
while [ $waited -lt 300 ] && who=$(holder) && [ -n "$who" ]; do
    echo "waiting for $who"
    sleep 1
    waited=$((waited + 1))
done"#;

/// A shell script, run as root.
#[derive(Debug, Clone)]
pub struct Script {
    /// The script; holds no secrets.
    pub text: String,
    /// Its standard input, where secrets may be.
    pub input: Arc<[u8]>,
    /// How long it may be silent.
    pub patience: Duration,
}

/// The file that says with which inputs a unit was started.
pub fn started(unit: &str) -> String {
    format!("{STARTED}/{unit}")
}

/// What is in that file: the lines that `sha256sum` prints.
pub fn inputs_text(inputs: &BTreeMap<String, String>) -> String {
    inputs.iter().fold(String::new(), |text, (path, sum)| format!("{text}{sum}  {path}\n"))
}

/// Reads it back.
pub(crate) fn read_inputs(text: &str) -> BTreeMap<String, String> {
    text.lines().filter_map(|line| line.split_once("  ")).map(|(sum, path)| (path.to_owned(), sum.to_owned())).collect()
}

/// Forgets with which inputs units were started: a run that is broken off before their next start leaves them to the one after it.
pub(crate) fn forget<'a>(units: impl Iterator<Item = &'a str>) -> Option<String> {
    let files: Vec<String> = units.map(|unit| quote(&started(unit))).collect();
    (!files.is_empty()).then(|| format!("rm -f {}", files.join(" ")))
}

impl From<&Operation> for Script {
    fn from(operation: &Operation) -> Self {
        let quick = |text: String| Self { text, input: Arc::from([]), patience: QUICK };
        match operation {
            Operation::WriteFile(file) => Self { input: Arc::clone(file.content.bytes()), ..quick(write(file)) },
            Operation::RemoveFile { path, sum } => {
                let path = quote(path);
                quick(format!("if echo '{sum}  '{path} | sha256sum -c --status -; then rm -f {path}; fi"))
            }
            Operation::MakeDirectory { path, access } => {
                let path = quote(path);
                quick(format!(
                    "set -eu; umask 022; mkdir -p {path}; chown {}:{} {path}; chmod {:o} {path}",
                    access.owner, access.group, access.mode
                ))
            }
            Operation::InstallPackages { names } => Self { patience: APT, ..quick(apt("install", names)) },
            Operation::UpgradePackages { names } => {
                Self { patience: APT, ..quick(format!("{}; {}", keep(names), apt("--only-upgrade install", names))) }
            }
            Operation::RestorePackages => Self { patience: APT, ..quick(restore()) },
            // In a moment: the connection shall end in order.
            Operation::Reboot => quick(
                "systemd-run --quiet --on-active=1 --timer-property=AccuracySec=100ms systemctl reboot".to_owned(),
            ),
            Operation::AddUser { name, home } => quick(format!(
                "set -eu; getent group {name} >/dev/null || groupadd --system {name}; \
                 useradd --system --gid {name} --home-dir {home} --no-create-home --shell /usr/sbin/nologin {name}"
            )),
            Operation::MaskUnit { unit } => {
                // Instances of a template run on when the template is masked.
                let stop = match unit.strip_suffix("@.service") {
                    Some(stem) => format!("systemctl stop '{stem}@*.service'"),
                    None => format!("systemctl stop {unit} 2>/dev/null || true"),
                };
                quick(format!("set -eu; {stop}; systemctl mask --quiet {unit}"))
            }
            Operation::ReloadSystemd => quick("systemctl daemon-reload".to_owned()),
            Operation::RunUnit { unit, verb, inputs } => {
                Self { patience: Duration::from_secs(300), ..quick(run_unit(unit, *verb, inputs)) }
            }
            Operation::StopUnit { unit } => Self {
                patience: Duration::from_secs(300),
                // A run that was broken off may have removed its file already.
                ..quick(format!(
                    "set -eu; if systemctl cat {unit} >/dev/null 2>&1; then systemctl disable --quiet --now {unit}; fi; rm -f {}",
                    quote(&started(unit))
                ))
            },
            Operation::RunScript { script, patience, .. } => Self { patience: *patience, ..quick(script.clone()) },
        }
    }
}

/// An interrupted dpkg is finished first; a running one is waited for.
const READY: &str = "export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C; \
                     dpkg --configure -a --force-confdef --force-confold";
/// What changes packages, without questions.
const APT_GET: &str = "apt-get -q -y -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confdef \
                       -o Dpkg::Options::=--force-confold -o Dpkg::Use-Pty=0 --no-install-recommends";

fn apt(order: &str, names: &[String]) -> String {
    format!(
        "set -eu; {WAIT}; {READY}; apt-get -q -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 update; {APT_GET} {order} {}",
        names.join(" ")
    )
}

/// Keeps the packages that are installed. A repository may have the newest alone; then apt may still have what it once installed. `missing`
/// names those that are nowhere.
fn keep(names: &[String]) -> String {
    format!(
        "set -eu; rm -rf {BEFORE}; mkdir -p {BEFORE}; cd {BEFORE}; for name in {}; do \
         version=$(dpkg-query -W -f '${{Version}}' \"$name\"); \
         file=${{name}}_$(echo \"$version\" | sed s/:/%3a/g)_$(dpkg-query -W -f '${{Architecture}}' \"$name\").deb; \
         cp \"/var/cache/apt/archives/$file\" . 2>/dev/null || apt-get -q download \"$name=$version\" >/dev/null 2>&1 || \
         echo \"$name=$version\" >>missing; done",
        names.join(" ")
    )
}

fn restore() -> String {
    format!(
        "set -eu; cd {BEFORE}; if [ -e missing ]; then echo \"the previous versions are no longer in any repository: $(xargs <missing)\" >&2; exit 1; \
         fi; {WAIT}; {READY}; {APT_GET} --allow-downgrades install ./*.deb"
    )
}

fn write(WriteFile { path, content, access, check, keep_old }: &WriteFile) -> String {
    let path = quote(path);
    let mut script = format!(
        "set -eu; umask 077; new=$(mktemp {path}.pgha.XXXXXX); trap 'rm -f \"$new\"' EXIT; cat >\"$new\"; \
         echo '{}  '\"$new\" | sha256sum -c --quiet -; chown {}:{} \"$new\"; chmod {:o} \"$new\"; ",
        content.sum(),
        access.owner,
        access.group,
        access.mode
    );
    if let Some(check) = check {
        let _infallible = write!(script, "{check}; ");
    }
    if *keep_old {
        let _infallible = write!(script, "[ -e {path}.before-pgha ] || cp -a {path} {path}.before-pgha; ");
    }
    let _infallible = write!(script, "sync \"$new\"; mv -fT \"$new\" {path}; sync \"$(dirname {path})\"");
    script
}

/// The inputs are written down when the unit runs with them, and not before.
fn run_unit(unit: &str, verb: Verb, inputs: &BTreeMap<String, String>) -> String {
    let command = match verb {
        // A package may have started its service in this very run, before our files were there.
        Verb::Start | Verb::Restart => "restart",
        Verb::Reload => "reload-or-restart",
        Verb::Enable => "start",
    };
    let file = quote(&started(unit));
    format!(
        "set -eu; systemctl enable --quiet {unit}; systemctl {command} {unit}; mkdir -p {STARTED}; \
         printf %s {} >{file}.new; sync {file}.new; mv -f {file}.new {file}",
        quote(&inputs_text(inputs))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_are_read_as_they_were_written() {
        let inputs =
            BTreeMap::from([("/etc/a".to_owned(), "ab12".to_owned()), ("/etc/b c".to_owned(), "0".to_owned())]);
        assert_eq!(read_inputs(&inputs_text(&inputs)), inputs);
        assert_eq!(forget(["a.service"].into_iter()).as_deref(), Some("rm -f /var/lib/pgha-install/started/a.service"));
        assert_eq!(forget(std::iter::empty()), None);
    }

    #[test]
    fn a_file_that_somebody_has_changed_is_not_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("it's ours");
        let path = path.to_str().unwrap().to_owned();
        let content = crate::host::content::Content::new(b"ours\n".to_vec());
        let script = Script::from(&Operation::RemoveFile { path: path.clone(), sum: content.sum().to_owned() });
        let run = || std::process::Command::new("sh").args(["-c", &script.text]).status().unwrap().success();
        assert!(run(), "it is not there any more");
        for (text, stays) in [("ours\n", false), ("theirs\n", true)] {
            std::fs::write(&path, text).unwrap();
            assert!(run());
            assert_eq!(std::path::Path::new(&path).exists(), stays, "{text}");
        }
    }
}
