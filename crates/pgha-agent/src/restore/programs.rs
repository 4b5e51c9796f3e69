//! Chooses the PostgreSQL programs for a copy, whose backup may be from before a major upgrade.

use pgha_core::config::Config;
use pgha_core::restore::{Cause, Refusal, Route};

/// The member's configuration with the version of this route. The copy's place stays the same.
pub(super) fn for_route(member: &Config, route: &Route) -> Result<Config, Refusal> {
    let mut config = member.clone();
    let Some(version) = route.earlier_version.filter(|it| *it != member.postgres.version) else { return Ok(config) };
    if !version.bin_dir().join("postgres").exists() {
        let message = format!(
            "the target needs the backup {} of PostgreSQL {version}, which is not installed on {}: install the package {} \
             there, and those of its extensions",
            route.backup.label,
            member.name,
            version.server_package()
        );
        return Err(Refusal::new(Cause::Failed, message));
    }
    (config.postgres.version, config.postgres.bin_dir) = (version, version.bin_dir());
    Ok(config)
}
