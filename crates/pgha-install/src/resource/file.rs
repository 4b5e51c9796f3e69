//! Files and directories: content, mode and owner. Files are replaced as a whole, never edited in place.

use super::{Before, Change, ChangeKind, Danger, Resource};
use crate::host::content::Content;
use crate::host::facts::{Facts, FileFact, Probes};
use crate::host::operation::{Access, Operation, WriteFile};
use crate::resource::diff;

/// A file.
#[derive(Debug, Clone)]
pub struct File {
    path: String,
    content: Content,
    access: Access,
    shown: bool,
    hidden: Option<&'static str>,
    check: Option<String>,
    package: Option<String>,
    disturbance: Option<String>,
}

impl File {
    /// A text that everybody may read, owned by root.
    pub fn public(path: impl Into<String>, text: impl Into<String>) -> Self {
        let text: String = text.into();
        Self {
            path: path.into(),
            content: Content::new(text.into_bytes()),
            access: Access::new(0o644, "root", "root"),
            shown: true,
            hidden: None,
            check: None,
            package: None,
            disturbance: None,
        }
    }

    /// A program.
    pub fn program(path: impl Into<String>, content: Content) -> Self {
        Self { content, access: Access::new(0o755, "root", "root"), shown: false, ..Self::public(path, "") }
    }

    /// Sets mode, owner and group.
    #[must_use]
    pub fn owned(mut self, mode: u32, owner: &str, group: &str) -> Self {
        self.access = Access::new(mode, owner, group);
        self
    }

    /// Keeps the text out of plans: it is secret, or nothing that people read.
    #[must_use]
    pub fn unshown(mut self) -> Self {
        self.shown = false;
        self
    }

    /// Keeps the end of lines that begin so out of plans.
    #[must_use]
    pub fn hides(mut self, beginning: &'static str) -> Self {
        self.hidden = Some(beginning);
        self
    }

    /// A text as a plan may have it.
    fn showable(&self, text: &str) -> String {
        let Some(beginning) = self.hidden else { return text.to_owned() };
        let line = |line: &str| if line.starts_with(beginning) { format!("{beginning}…") } else { line.to_owned() };
        text.lines().map(|text| line(text) + "\n").collect()
    }

    /// Runs a command on the new file (`"$new"`) before it takes the place of the old one.
    #[must_use]
    pub fn checked_by(mut self, command: &str) -> Self {
        self.check = Some(command.to_owned());
        self
    }

    /// The file comes with this package: another text than the package's own is somebody's work and is kept aside.
    #[must_use]
    pub fn replaces_conffile_of(mut self, package: &str) -> Self {
        self.package = Some(package.to_owned());
        self
    }

    /// What the new text does to the cluster's users, if they should be asked first.
    #[must_use]
    pub fn disturbs(mut self, how: Option<String>) -> Self {
        self.disturbance = how;
        self
    }

    fn foreign(&self, facts: &Facts) -> bool {
        let Some(there) = facts.files.get(&self.path) else {
            return false;
        };
        let ours = there.text.as_ref().is_some_and(|text| text.contains(crate::roles::templates::MARK));
        self.package.is_some() && !ours && !facts.pristine.contains(&self.path)
    }

    fn written(&self, keep_old: bool) -> Operation {
        Operation::WriteFile(WriteFile {
            path: self.path.clone(),
            content: self.content.clone(),
            access: self.access.clone(),
            check: self.check.clone(),
            keep_old,
        })
    }
}

/// Lines that tell how the rights differ.
fn rights(there: &FileFact, wanted: &Access) -> Vec<String> {
    let Access { mode, owner, group } = wanted;
    let mut lines = Vec::new();
    if there.mode != *mode {
        lines.extend([format!("-mode {:04o}", there.mode), format!("+mode {mode:04o}")]);
    }
    if (&there.owner, &there.group) != (owner, group) {
        lines.extend([format!("-owner {}:{}", there.owner, there.group), format!("+owner {owner}:{group}")]);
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
            // The owner of the text must be known even where the text may not be shown.
            probes.shown.insert(self.path.clone());
            probes.conffiles.insert(format!("{package}:{}", self.path));
        }
    }

    fn diff(&self, facts: &Facts, _before: &Before) -> Option<Change> {
        let disturbance = self.disturbance.clone().map(Danger::Disturbance);
        let Some(there) = facts.files.get(&self.path) else {
            return Some(Change::new(ChangeKind::Create, self.written(false)).endangers(disturbance));
        };
        let same_text = there.sum == self.content.sum() && there.target.is_none();
        let mut detail = rights(there, &self.access);
        if same_text && detail.is_empty() {
            return None;
        }
        if !same_text && self.shown {
            let text = String::from_utf8_lossy(self.content.bytes());
            let before = self.showable(there.text.as_deref().unwrap_or(""));
            detail.extend(diff::lines(&before, &self.showable(&text)));
        }
        let foreign = self.foreign(facts);
        let danger = foreign.then(|| {
            Danger::Loss(format!(
                "{} was not written by pgha; it will be replaced and saved as {0}.before-pgha",
                self.path
            ))
        });
        Some(Change::new(ChangeKind::Update, self.written(foreign)).detailed(detail).endangers(danger.or(disturbance)))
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

    fn diff(&self, facts: &Facts, _before: &Before) -> Option<Change> {
        let made = || Operation::MakeDirectory { path: self.path.clone(), access: self.access.clone() };
        let Some(there) = facts.files.get(&self.path) else {
            return Some(Change::new(ChangeKind::Create, made()));
        };
        let detail = rights(there, &self.access);
        (!detail.is_empty()).then(|| Change::new(ChangeKind::Update, made()).detailed(detail))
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

    fn there(text: &str) -> FileFact {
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
    fn a_file_as_wanted_is_no_difference() {
        let file = File::public("/etc/a", "x\n");
        assert!(file.diff(&facts_with("/etc/a", there("x\n")), &Before::default()).is_none());
    }

    #[test]
    fn text_mode_and_owner_count() {
        let file = File::public("/etc/a", "x\ny\n");
        let mut fact = there("x\nz\n");
        fact.mode = 0o600;
        let change = file.diff(&facts_with("/etc/a", fact), &Before::default()).unwrap();
        assert_eq!(change.detail, ["-mode 0600", "+mode 0644", " x", "-z", "+y"]);
        assert!(change.danger.is_none());
    }

    #[test]
    fn secrets_are_not_shown() {
        let file = File::public("/etc/a", "hunter2\n").unshown();
        let change = file.diff(&facts_with("/etc/a", there("old")), &Before::default()).unwrap();
        assert!(change.detail.is_empty());
        assert!(!serde_json::to_string(&change).unwrap().contains("hunter2"));
    }

    #[test]
    fn somebodys_work_is_kept_aside() {
        let file = File::public("/etc/haproxy/haproxy.cfg", "new").replaces_conffile_of("haproxy");
        let mut facts = facts_with("/etc/haproxy/haproxy.cfg", there("by hand"));
        let change = file.diff(&facts, &Before::default()).unwrap();
        assert!(
            change.danger.is_some()
                && matches!(change.operation, Operation::WriteFile(WriteFile { keep_old: true, .. }))
        );
        facts.pristine.insert("/etc/haproxy/haproxy.cfg".to_owned());
        assert!(file.diff(&facts, &Before::default()).unwrap().danger.is_none());
    }
}
