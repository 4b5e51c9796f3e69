//! systemd units: masked, or enabled and running with the current version of their input files.

use std::collections::BTreeMap;

use super::change::{Change, ChangeKind, Danger};
use super::interface::{Preceding, Resource};
use crate::host::facts::{Facts, Probes};
use crate::host::operation::{Operation, Verb};
use crate::host::script;

/// A unit that must never start.
#[derive(Debug, Clone)]
pub struct Mask(pub String);

impl Resource for Mask {
    fn id(&self) -> String {
        format!("mask {}", self.0)
    }

    fn probe(&self, probes: &mut Probes) {
        probes.files.insert(format!("/etc/systemd/system/{}", self.0));
        probes.units.insert(self.0.clone());
    }

    fn diff(&self, facts: &Facts, _before: &Preceding) -> Option<Change> {
        let there = facts.files.get(&format!("/etc/systemd/system/{}", self.0));
        if there.is_some_and(|there| there.target.as_deref() == Some("/dev/null")) {
            return None;
        }
        // A unit that only starts others remains active after it has exited.
        let works = facts.runs(&self.0) && facts.units.get(&self.0).is_some_and(|unit| unit.sub != "exited");
        let danger = works.then(|| Danger::Loss(format!("{} is running and will be stopped and disabled", self.0)));
        Some(Change::new(ChangeKind::Create, Operation::MaskUnit { unit: self.0.clone() }).with_danger(danger))
    }
}

/// Runs `systemctl daemon-reload` after a unit file has changed.
#[derive(Debug, Clone, Default)]
pub struct DaemonReload;

impl Resource for DaemonReload {
    fn id(&self) -> String {
        "systemd".to_owned()
    }

    fn probe(&self, _probes: &mut Probes) {}

    fn diff(&self, facts: &Facts, before: &Preceding) -> Option<Change> {
        let changed = before.changed.iter().any(|id| id.starts_with("file /etc/systemd/system/"));
        let stale = facts.units.values().any(|unit| unit.stale);
        (changed || stale).then(|| Change::new(ChangeKind::Update, Operation::ReloadSystemd))
    }
}

/// A unit that runs, now and after a reboot.
#[derive(Debug, Clone)]
pub struct Unit {
    name: &'static str,
    restart_on: Vec<String>,
    reload_on: Vec<String>,
    restart_on_parts: BTreeMap<String, String>,
    restart_because: Option<String>,
    danger: Option<String>,
    is_reload_rolling: bool,
}

impl Unit {
    /// A unit that is enabled and runs.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            restart_on: vec![format!("/etc/systemd/system/{name}")],
            reload_on: Vec::new(),
            restart_on_parts: BTreeMap::new(),
            restart_because: None,
            danger: None,
            is_reload_rolling: false,
        }
    }

    /// Restarts the unit if one of these files has changed since it started.
    #[must_use]
    pub fn restart_on(mut self, paths: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.restart_on.extend(paths.into_iter().map(Into::into));
        self
    }

    /// Restarts the unit if a part of a file, given by a name and a digest, has changed since it started.
    #[must_use]
    pub fn restart_on_part(mut self, name: impl Into<String>, digest: impl Into<String>) -> Self {
        self.restart_on_parts.insert(name.into(), digest.into());
        self
    }

    /// Restarts the unit for a reason other than a changed file.
    #[must_use]
    pub fn restart_because(mut self, why: Option<&str>) -> Self {
        self.restart_because = why.map(str::to_owned);
        self
    }

    /// Reloads the unit if one of these files has changed since it last read them.
    #[must_use]
    pub fn reload_on(mut self, paths: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.reload_on.extend(paths.into_iter().map(Into::into));
        self
    }

    /// Makes a reload reach one host at a time, as a restart does.
    #[must_use]
    pub fn rolling_reload(mut self, is_rolling: bool) -> Self {
        self.is_reload_rolling = is_rolling;
        self
    }

    /// How a restart affects clients.
    #[must_use]
    pub fn restart_impact(mut self, how: impl Into<String>) -> Self {
        self.danger = Some(how.into());
        self
    }

    /// The unit's input files that the installer manages, each with its checksum.
    fn inputs(&self, before: &Preceding) -> BTreeMap<String, String> {
        let files = self.restart_on.iter().chain(&self.reload_on);
        let files = files.filter_map(|path| Some((path.clone(), before.digests.get(&format!("file {path}"))?.clone())));
        files.chain(self.restart_on_parts.clone()).collect()
    }
}

impl Resource for Unit {
    fn id(&self) -> String {
        format!("unit {}", self.name)
    }

    fn probe(&self, probes: &mut Probes) {
        let started = script::started(self.name);
        probes.units.insert(self.name.to_owned());
        probes.shown.insert(started.clone());
        probes.files.insert(started);
    }

    fn diff(&self, facts: &Facts, before: &Preceding) -> Option<Change> {
        let inputs = self.inputs(before);
        let known = facts.files.get(&script::started(self.name)).and_then(|file| file.text.as_deref());
        let known = known.map(script::read_inputs);
        let run =
            |kind, verb, inputs| Change::new(kind, Operation::RunUnit { unit: self.name.to_owned(), verb, inputs });
        if !facts.runs(self.name) {
            return Some(run(ChangeKind::Create, Verb::Start, inputs));
        }
        let other = |path: &&String| {
            let known = known.as_ref().and_then(|known| known.get(*path));
            before.changed.contains(&format!("file {path}")) || known != inputs.get(*path)
        };
        let old = known.iter().flat_map(|known| known.keys()).filter(|path| !inputs.contains_key(*path));
        let of_start = inputs.keys().filter(|path| !self.reload_on.contains(path)).chain(old);
        // A part is recorded as `PATH (DESCRIPTION)`; only the path is of interest here.
        let file = |input: &'_ String| input.split(" (").next().unwrap_or_default().to_owned();
        let newer = of_start.filter(other).map(|input| format!(" because {} changed", file(input)));
        let newer: Vec<String> =
            newer.chain(self.restart_because.iter().map(|why| format!(" because {why}"))).collect();
        if !newer.is_empty() || (known.is_none() && !inputs.is_empty()) {
            let unknown = || vec![" because there is no record of the files it was started with".to_owned()];
            let why = if known.is_some() { newer } else { unknown() };
            let danger = self.danger.clone().map(Danger::Disturbance);
            return Some(run(ChangeKind::Restart, Verb::Restart, inputs).with_detail(why).with_danger(danger));
        }
        let newer = inputs.keys().filter(|path| self.reload_on.contains(path)).filter(other);
        let newer: Vec<String> = newer.map(|path| format!(" because {path} changed")).collect();
        if !newer.is_empty() {
            let reload = run(ChangeKind::Update, Verb::Reload, inputs).with_detail(newer);
            return Some(Change { is_rolling: self.is_reload_rolling, ..reload });
        }
        let enabled = facts.units.get(self.name).is_some_and(|unit| unit.file == "enabled");
        (!enabled).then(|| run(ChangeKind::Update, Verb::Enable, inputs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::{FileFact, UnitFact};

    /// The change for a running unit that was started with checksum `known` of `/etc/a`. `changes`: this run writes
    /// that file.
    fn diff(unit: &Unit, known: Option<&str>, changes: bool) -> Option<String> {
        let mut facts = Facts::default();
        let running = UnitFact { active: "active".to_owned(), file: "enabled".to_owned(), ..UnitFact::default() };
        facts.units.insert("a.service".to_owned(), running);
        if let Some(sum) = known {
            let text = Some(script::inputs_text(&BTreeMap::from([("/etc/a".to_owned(), sum.to_owned())])));
            facts.files.insert(script::started("a.service"), FileFact { text, ..FileFact::default() });
        }
        let file = "file /etc/a".to_owned();
        let mut before = Preceding::default();
        before.digests.insert(file.clone(), "new".to_owned());
        before.changed.extend(changes.then_some(file));
        unit.diff(&facts, &before).map(|change| change.summary)
    }

    #[test]
    fn a_unit_restarts_only_if_its_inputs_changed_since_it_started() {
        let unit = Unit::new("a.service").restart_on(["/etc/a"]);
        let restart = Some("restart a.service".to_owned());
        assert_eq!(diff(&unit, Some("new"), false), None);
        assert_eq!(diff(&unit, Some("old"), false), restart, "a run was interrupted before the restart");
        assert_eq!(
            diff(&unit, Some("new"), true),
            restart,
            "an operator edited the file and may have restarted the unit"
        );
        assert_eq!(diff(&unit, None, false), restart);
        assert_eq!(diff(&Unit::new("a.service"), Some("old"), false), restart, "the unit no longer reads that file");
        let stopped = unit.diff(&Facts::default(), &Preceding::default()).unwrap();
        assert_eq!(stopped.summary, "start a.service");
    }

    #[test]
    fn one_part_of_a_file_can_require_a_restart() {
        let unit = |part: &str| Unit::new("a.service").reload_on(["/etc/a"]).restart_on_part("/etc/a, its head", part);
        let mut facts = Facts::default();
        let running = UnitFact { active: "active".to_owned(), file: "enabled".to_owned(), ..UnitFact::default() };
        facts.units.insert("a.service".to_owned(), running);
        let inputs =
            [("/etc/a", "old"), ("/etc/a, its head", "same")].map(|(key, sum)| (key.to_owned(), sum.to_owned()));
        let text = Some(script::inputs_text(&inputs.into()));
        facts.files.insert(script::started("a.service"), FileFact { text, ..FileFact::default() });
        let mut before = Preceding::default();
        before.digests.insert("file /etc/a".to_owned(), "new".to_owned());
        let planned = |part| unit(part).diff(&facts, &before).map(|change| change.summary);
        assert_eq!(planned("same"), Some("reload a.service".to_owned()));
        assert_eq!(planned("other"), Some("restart a.service".to_owned()));
    }

    #[test]
    fn a_file_in_reload_on_causes_only_a_reload() {
        let unit = Unit::new("a.service").reload_on(["/etc/a"]);
        assert_eq!(diff(&unit, Some("old"), false), Some("reload a.service".to_owned()));
        assert_eq!(diff(&unit, Some("new"), false), None);
    }
}
