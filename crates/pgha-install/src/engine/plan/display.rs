//! Formats a plan as the text that `--plan --verbose` prints.

use std::fmt;

use super::cluster::Plan;
use super::ensemble::EnsembleChange;
use super::host::HostPlan;
use crate::host::operation::Operation;
use crate::resource::ChangeKind;
use crate::resource::sql::Name;
use crate::roles::cluster_settings::{SettingChange, strict};

const SQL_CATEGORIES: [&str; 5] = ["create role", "create database", "create schema", "create extension", "grant"];

/// A change of a host or of a database, as the plan shows it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub(super) kind: ChangeKind,
    pub(super) summary: &'a str,
    pub(super) detail: &'a [String],
    pub(super) is_dangerous: bool,
    /// Under which name a summary may count it.
    pub(super) category: Option<&'static str>,
}

impl fmt::Display for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.kind {
            ChangeKind::Create => '+',
            ChangeKind::Update => '~',
            ChangeKind::Remove => '-',
            ChangeKind::Restart => '!',
        };
        writeln!(f, "  {sign} {}", self.summary)?;
        self.detail.iter().try_for_each(|line| writeln!(f, "      {line}"))
    }
}

impl HostPlan {
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.items.iter().map(|item| Entry {
            kind: item.change.kind,
            summary: &item.change.summary,
            detail: &item.change.detail,
            is_dangerous: item.change.danger.is_some(),
            category: match item.change.operation {
                Operation::WriteFile(_) => Some("write file"),
                Operation::MakeDirectory { .. } => Some("create directory"),
                Operation::AddUser { .. } => Some("add user"),
                Operation::MaskUnit { .. } => Some("mask unit"),
                Operation::RunUnit { .. } => Some("start unit"),
                _ => None,
            },
        })
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let section = |host: &HostPlan| {
            format!("{}:\n{}", host.host, host.entries().map(|it| it.to_string()).collect::<String>())
        };
        let hosts: String = self.all().filter(|host| !host.items.is_empty()).map(section).collect();
        let objects: String = self.object_entries().iter().map(ToString::to_string).collect();
        writeln!(f, "{}", self.text(&hosts, &objects))
    }
}

impl Plan {
    pub(super) fn object_entries(&self) -> Vec<Entry<'_>> {
        let entries = self.database.objects.iter().map(|change| Entry {
            kind: change.kind,
            summary: &change.summary,
            detail: &[],
            is_dangerous: change.danger.is_some(),
            category: SQL_CATEGORIES.into_iter().find(|category| change.summary.starts_with(*category)),
        });
        entries.collect()
    }

    /// The whole plan around the lines of its hosts and its SQL objects, without the last line break.
    pub(super) fn text(&self, hosts: &str, objects: &str) -> String {
        let mut parts = Vec::new();
        if !self.notices.is_empty() {
            parts.push(format!("Effects on clients and data:\n  {}\n\n", self.notices.join("\n  ")));
        }
        parts.push(hosts.to_owned());
        if let Some(EnsembleChange { before, after }) = &self.ensemble {
            parts.push("ensemble:\n  ~ reconfigure the ZooKeeper ensemble\n".to_owned());
            parts.push(format!("      -{}\n      +{}\n", before.join(", "), after.join(", ")));
        }
        if !self.settings.is_empty() {
            parts.push("cluster:\n".to_owned());
            for change @ SettingChange { name, before, after, former_default } in &self.settings {
                let former = former_default.then_some("a former default of pgha; set it in the inventory to keep it");
                let why = strict::explanation(change).or(former).map(|why| format!(" ({why})")).unwrap_or_default();
                parts.push(format!("  ~ change {name}{why}\n      -{before}\n      +{after}\n"));
            }
        }
        if !self.database.is_empty() {
            parts.push("database:\n".to_owned());
            for role in &self.database.passwords {
                parts.push(format!("  ~ set the password of {}; the old one stops working\n", Name(role)));
            }
            parts.push(objects.to_owned());
            parts.extend(self.database.pooler.iter().map(|change| format!("  {change}\n")));
        }
        parts.extend(self.database.warnings.iter().map(|warning| format!("Warning: {warning}.\n")));
        let count = |count: usize, one: &str| if count == 1 { format!("1 {one}") } else { format!("{count} {one}s") };
        parts.push(match (self.changes(), self.all().filter(|host| !host.items.is_empty()).count()) {
            (0, _) => "Nothing to change.".to_owned(),
            (changes, 0) => format!("{}.", count(changes, "change")),
            (changes, hosts) => format!("{} on {}.", count(changes, "change"), count(hosts, "host")),
        });
        parts.concat()
    }
}
