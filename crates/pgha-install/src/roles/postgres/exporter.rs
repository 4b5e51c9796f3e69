//! The distribution's `postgres_exporter`, where apt can install it. The agent creates its role and relays its scrapes.

use pgha_core::config::{EXPORTER_PORT, EXPORTER_USER};
use pgha_inventory::platform::package::EXPORTER;

use super::names::EXPORTER_UNIT;
use crate::resource::{File, SystemUser, Unit};
use crate::roles::apt::preparation::is_offered;
use crate::roles::blueprint::HostContext;
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::{RenderError, Template};

static SERVICE: Template =
    Template::new(EXPORTER_UNIT, include_str!("../../../../../units/systemd/system/pgha-exporter.service"));
/// The package starts it, on all addresses and without authentication.
const PACKAGED_UNIT: &str = "prometheus-postgres-exporter.service";

pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let HostContext { host, facts, .. } = *context;
    let is_unavailable = facts.missing_optional.contains(EXPORTER) && !is_offered(host, facts, EXPORTER);
    if !host.platform().installs_packages() || is_unavailable {
        return Ok(());
    }
    // An operator's own exporter keeps running.
    if facts.units.get(PACKAGED_UNIT).is_none_or(|unit| unit.load != "loaded") {
        steps.mask_packaged(host, PACKAGED_UNIT);
    }
    steps.packages(&[EXPORTER]);
    steps.user(SystemUser { name: EXPORTER_USER, home: "/nonexistent" });
    let values =
        serde_json::json!({ "user": EXPORTER_USER, "port": EXPORTER_PORT, "postgres_port": context.cluster.port });
    steps.file(File::public(format!("/etc/systemd/system/{EXPORTER_UNIT}"), SERVICE.render(&values)?));
    steps.add(Phase::Services, Unit::new(EXPORTER_UNIT));
    Ok(())
}
