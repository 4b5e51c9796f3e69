//! Formats a plan as the text that `--plan` prints.

use std::fmt::{self, Write as _};

use super::cluster::Plan;
use super::ensemble::EnsembleChange;
use crate::resource::ChangeKind;
use crate::resource::sql::Name;
use crate::roles::cluster_settings::{SettingChange, strict};

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.notices.is_empty() {
            writeln!(f, "Effects on clients and data:\n  {}\n", self.notices.join("\n  "))?;
        }
        for host in self.all().filter(|host| !host.items.is_empty()) {
            writeln!(f, "{}:", host.host)?;
            for item in &host.items {
                writeln!(f, "  {} {}", sign(item.change.kind), item.change.summary)?;
                for line in &item.change.detail {
                    writeln!(f, "      {line}")?;
                }
            }
        }
        if let Some(EnsembleChange { before, after }) = &self.ensemble {
            writeln!(f, "ensemble:\n  ~ reconfigure the ZooKeeper ensemble")?;
            writeln!(f, "      -{}\n      +{}", before.join(", "), after.join(", "))?;
        }
        if !self.settings.is_empty() {
            writeln!(f, "cluster:")?;
            for change @ SettingChange { name, before, after, former_default } in &self.settings {
                let former = former_default.then_some("a former default of pgha; set it in the inventory to keep it");
                let why = strict::explanation(change).or(former).map(|why| format!(" ({why})")).unwrap_or_default();
                writeln!(f, "  ~ change {name}{why}\n      -{before}\n      +{after}")?;
            }
        }
        if !self.database.is_empty() {
            writeln!(f, "database:")?;
            for role in &self.database.passwords {
                writeln!(f, "  ~ set the password of {}; the old one stops working", Name(role))?;
            }
            for change in &self.database.objects {
                writeln!(f, "  {} {}", sign(change.kind), change.summary)?;
            }
            for change in &self.database.pooler {
                writeln!(f, "  {change}")?;
            }
        }
        for warning in &self.database.warnings {
            writeln!(f, "Warning: {warning}.")?;
        }
        let hosts = self.all().filter(|host| !host.items.is_empty()).count();
        let mut total = String::new();
        match self.changes() {
            0 => total.push_str("Nothing to change."),
            changes => {
                let word =
                    |count: usize, one: &str| if count == 1 { format!("1 {one}") } else { format!("{count} {one}s") };
                total.push_str(&word(changes, "change"));
                if hosts > 0 {
                    write!(total, " on {}", word(hosts, "host"))?;
                }
                total.push('.');
            }
        }
        writeln!(f, "{total}")
    }
}

fn sign(kind: ChangeKind) -> char {
    match kind {
        ChangeKind::Create => '+',
        ChangeKind::Update => '~',
        ChangeKind::Remove => '-',
        ChangeKind::Restart => '!',
    }
}
