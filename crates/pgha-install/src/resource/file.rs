//! Files and directories: content, mode and owner. Files are replaced as a whole, never edited in place.

use super::change::{Change, ChangeKind, Danger};
use super::diff;
use super::interface::{Preceding, Resource};
use crate::host::content::Content;
use crate::host::facts::{Facts, FileFact, Probes};
use crate::host::operation::{Access, Operation, WriteFile};

/// Every file that pgha writes contains these words. A file without them belongs to the operator.
pub const MARK: &str = "Managed by pgha-install";

/// A file.
#[derive(Debug, Clone)]
pub struct File {
    path: String,
    content: Content,
    access: Access,
    shown: bool,
    hidden: Vec<String>,
    check: Option<String>,
    package: Option<String>,
    disturbance: Option<String>,
}

impl File {
    /// A world-readable text file, owned by root.
    pub fn public(path: impl Into<String>, text: impl Into<String>) -> Self {
        let text: String = text.into();
        Self {
            path: path.into(),
            content: Content::new(text.into_bytes()),
            access: Access::new(0o644, "root", "root"),
            shown: true,
            hidden: Vec::new(),
            check: None,
            package: None,
            disturbance: None,
        }
    }

    /// A world-readable file that need not be text, owned by root.
    pub fn binary(path: impl Into<String>, content: Content) -> Self {
        Self { content, shown: false, ..Self::public(path, "") }
    }

    /// An executable, owned by root.
    pub fn program(path: impl Into<String>, content: Content) -> Self {
        Self { content, access: Access::new(0o755, "root", "root"), shown: false, ..Self::public(path, "") }
    }

    /// Sets mode, owner and group.
    #[must_use]
    pub fn owned(mut self, mode: u32, owner: &str, group: &str) -> Self {
        self.access = Access::new(mode, owner, group);
        self
    }

    /// Keeps the content out of plans, because it is secret or not readable text.
    #[must_use]
    pub fn without_diff(mut self) -> Self {
        self.shown = false;
        self
    }

    /// In plans, hides the rest of each line that starts with `prefix`.
    #[must_use]
    pub fn redacts(mut self, prefix: impl Into<String>) -> Self {
        self.hidden.push(prefix.into());
        self
    }

    /// The text with those lines redacted.
    fn redacted(&self, text: &str) -> String {
        if self.hidden.is_empty() {
            return text.to_owned();
        }
        let prefix = |line: &str| self.hidden.iter().find(|prefix| line.starts_with(prefix.as_str()));
        let line = |line: &str| prefix(line).map_or_else(|| line.to_owned(), |prefix| format!("{prefix}…"));
        text.lines().map(|text| line(text) + "\n").collect()
    }

    /// Validates the new file (`"$new"`) with a command before it replaces the old one.
    #[must_use]
    pub fn checked_by(mut self, command: &str) -> Self {
        self.check = Some(command.to_owned());
        self
    }

    /// Declares the file a conffile of `package`. If an operator has modified it, it is backed up before it is
    /// replaced.
    #[must_use]
    pub fn replaces_conffile_of(mut self, package: &str) -> Self {
        self.package = Some(package.to_owned());
        self
    }

    /// How the new content affects clients, if the operator must confirm that.
    #[must_use]
    pub fn disturbs(mut self, how: Option<String>) -> Self {
        self.disturbance = how;
        self
    }

    fn is_foreign(&self, facts: &Facts) -> bool {
        let Some(actual) = facts.files.get(&self.path) else {
            return false;
        };
        let ours = actual.text.as_ref().is_some_and(|text| text.contains(MARK));
        self.package.is_some() && !ours && !facts.pristine.contains(&self.path)
    }

    fn write_operation(&self, keep_old: bool) -> Operation {
        Operation::WriteFile(WriteFile {
            path: self.path.clone(),
            content: self.content.clone(),
            access: self.access.clone(),
            check: self.check.clone(),
            keep_old,
        })
    }
}

/// The diff of mode and owner.
fn access_diff(actual: &FileFact, wanted: &Access) -> Vec<String> {
    let Access { mode, owner, group } = wanted;
    let mut lines = Vec::new();
    if actual.mode != *mode {
        lines.extend([format!("-mode {:04o}", actual.mode), format!("+mode {mode:04o}")]);
    }
    if (&actual.owner, &actual.group) != (owner, group) {
        lines.extend([format!("-owner {}:{}", actual.owner, actual.group), format!("+owner {owner}:{group}")]);
    }
    lines
}

impl Resource for File {
    fn id(&self) -> String {
        format!("file {}", self.path)
    }

    fn digest(&self) -> String {
        self.content.sum().to_owned()
    }

    fn probe(&self, probes: &mut Probes) {
        probes.files.insert(self.path.clone());
        if self.shown {
            probes.shown.insert(self.path.clone());
        }
        if let Some(package) = &self.package {
            // The content is needed to look for `MARK`, even if plans do not show it.
            probes.shown.insert(self.path.clone());
            probes.conffiles.insert(format!("{package}:{}", self.path));
        }
    }

    fn diff(&self, facts: &Facts, _before: &Preceding) -> Option<Change> {
        let disturbance = self.disturbance.clone().map(Danger::Disturbance);
        let Some(actual) = facts.files.get(&self.path) else {
            return Some(Change::new(ChangeKind::Create, self.write_operation(false)).with_danger(disturbance));
        };
        let same_text = actual.sum == self.content.sum() && actual.target.is_none();
        let mut detail = access_diff(actual, &self.access);
        if same_text && detail.is_empty() {
            return None;
        }
        if !same_text && self.shown {
            let text = String::from_utf8_lossy(self.content.bytes());
            let before = self.redacted(actual.text.as_deref().unwrap_or(""));
            detail.extend(diff::lines(&before, &self.redacted(&text)));
        }
        let foreign = self.is_foreign(facts);
        let danger = foreign.then(|| {
            Danger::Loss(format!(
                "{} was not written by pgha; it will be replaced and saved as {0}.before-pgha",
                self.path
            ))
        });
        Some(
            Change::new(ChangeKind::Update, self.write_operation(foreign))
                .with_detail(detail)
                .with_danger(danger.or(disturbance)),
        )
    }
}

/// A directory.
#[derive(Debug, Clone)]
pub struct Directory {
    path: String,
    access: Access,
}

impl Directory {
    /// A directory with its mode, owner and group.
    pub fn new(path: impl Into<String>, mode: u32, owner: &str, group: &str) -> Self {
        Self { path: path.into(), access: Access::new(mode, owner, group) }
    }
}

impl Resource for Directory {
    fn id(&self) -> String {
        format!("directory {}", self.path)
    }

    fn probe(&self, probes: &mut Probes) {
        probes.files.insert(self.path.clone());
    }

    fn diff(&self, facts: &Facts, _before: &Preceding) -> Option<Change> {
        let made = || Operation::MakeDirectory { path: self.path.clone(), access: self.access.clone() };
        let Some(actual) = facts.files.get(&self.path) else {
            return Some(Change::new(ChangeKind::Create, made()));
        };
        let detail = access_diff(actual, &self.access);
        (!detail.is_empty()).then(|| Change::new(ChangeKind::Update, made()).with_detail(detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts_with(path: &str, fact: FileFact) -> Facts {
        let mut facts = Facts::default();
        facts.files.insert(path.to_owned(), fact);
        facts
    }

    fn actual(text: &str) -> FileFact {
        FileFact {
            kind: "regular file".to_owned(),
            mode: 0o644,
            owner: "root".to_owned(),
            group: "root".to_owned(),
            sum: Content::new(text.as_bytes().to_vec()).sum().to_owned(),
            text: Some(text.to_owned()),
            ..FileFact::default()
        }
    }

    #[test]
    fn a_matching_file_needs_no_change() {
        let file = File::public("/etc/a", "x\n");
        assert!(file.diff(&facts_with("/etc/a", actual("x\n")), &Preceding::default()).is_none());
    }

    #[test]
    fn text_mode_and_owner_count() {
        let file = File::public("/etc/a", "x\ny\n");
        let mut fact = actual("x\nz\n");
        fact.mode = 0o600;
        let change = file.diff(&facts_with("/etc/a", fact), &Preceding::default()).unwrap();
        assert_eq!(change.detail, ["-mode 0600", "+mode 0644", " x", "-z", "+y"]);
        assert!(change.danger.is_none());
    }

    #[test]
    fn secrets_are_not_shown() {
        let file = File::public("/etc/a", "hunter2\n").without_diff();
        let change = file.diff(&facts_with("/etc/a", actual("old")), &Preceding::default()).unwrap();
        assert!(change.detail.is_empty());
        assert!(!serde_json::to_string(&change).unwrap().contains("hunter2"));
    }

    #[test]
    fn an_operators_file_is_backed_up() {
        let file = File::public("/etc/haproxy/haproxy.cfg", "new").replaces_conffile_of("haproxy");
        let mut facts = facts_with("/etc/haproxy/haproxy.cfg", actual("by hand"));
        let change = file.diff(&facts, &Preceding::default()).unwrap();
        assert!(
            change.danger.is_some()
                && matches!(change.operation, Operation::WriteFile(WriteFile { keep_old: true, .. }))
        );
        facts.pristine.insert("/etc/haproxy/haproxy.cfg".to_owned());
        assert!(file.diff(&facts, &Preceding::default()).unwrap().danger.is_none());
    }
}
