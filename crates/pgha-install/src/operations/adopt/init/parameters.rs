//! Translates the primary's parameters into `[postgres.parameters]`.

use std::collections::BTreeMap;

use pgha_behavior::settings::is_english;
use pgha_core::config::Tls;
use pgha_core::observation::STANDBY_MINIMUMS;
use pgha_core::postgres::parameters::start::{UnknownHost, misfits};
use pgha_core::postgres::parameters::{Catalog, owned};
use pgha_core::postgres::version::PgVersion;

use super::draft::{Kind, Notes, Section};
use crate::operations::adopt::source::ServerFacts;

/// Files of the source's layout, and the log, which goes to the journal.
const LAYOUT: [&str; 9] = [
    "ident_file",
    "log_destination",
    "log_directory",
    "log_filename",
    "log_line_prefix",
    "logging_collector",
    "ssl_crl_dir",
    "ssl_crl_file",
    "ssl_passphrase_command",
];

/// They name a file that pgha does not copy, or would delay every standby.
const OF_ONE_HOST: [&str; 3] = ["krb_server_keyfile", "recovery_min_apply_delay", "ssl_dh_params_file"];

pub(super) fn is_replaced(name: &str) -> bool {
    owned(name).is_some() || LAYOUT.contains(&name) || Tls::SETTINGS.contains(&name)
}

pub(super) fn translate(primary: &ServerFacts, version: PgVersion, notes: &mut Notes) -> Section {
    let catalog = Catalog::built_in(version);
    let mut omit = |name: &str, why: &str| {
        let remedy = "if it is needed, set it in [postgres.parameters], or with ALTER DATABASE on the source";
        notes.add(Kind::Untranslated, format!("parameter {name}: {why}"), remedy);
    };
    let mut kept = BTreeMap::new();
    for (name, value) in primary.postgres.parameters.iter().filter(|(name, _)| !is_replaced(name)) {
        match value {
            None => omit(name, "its value may be a secret"),
            Some(value) if name == "lc_messages" && is_english(value) => {}
            Some(_) if OF_ONE_HOST.contains(&name.as_str()) => omit(name, "it is specific to one host"),
            Some(value) if !name.is_ascii() || value.contains('\n') => omit(name, "the inventory cannot express it"),
            Some(value) => match catalog.check(name, value) {
                Ok(_) => match catalog.breakage(name, value) {
                    Some(why) => omit(name, why),
                    None => _ = kept.insert(name.clone(), value.clone()),
                },
                Err(why) => omit(name, &why.to_string()),
            },
        }
    }
    // Also where the source has PostgreSQL's default, which need not be pgha's.
    for name in STANDBY_MINIMUMS.into_iter().chain(["wal_level"]) {
        kept.insert(name.to_owned(), primary.setting(name).to_owned());
    }
    for misfit in misfits(&catalog, &kept, &UnknownHost) {
        kept.remove(&misfit.name);
        omit(&misfit.name, &misfit.refusal.to_string());
    }
    let what = "settings that are invalid or wait for a restart";
    notes.list(Kind::Untranslated, what, &primary.postgres.unapplied, "see pg_file_settings, and revert or apply them");
    let mut section = Section::default();
    for (name, value) in kept {
        // A leading zero makes a number octal.
        match value.parse::<i64>().ok().filter(|number| number.to_string() == value) {
            Some(number) => section.set(&name, number),
            None => section.set(&name, value),
        }
    }
    section
}
