//! The files and units of a pooler.

use std::iter::repeat;

use pgha_inventory::Pooler;

use super::lookup::login_role;
use super::names::{
    CA_FILE, CERTIFICATE, CERTIFICATE_FILE, DIRECTORY, HBA_FILE, Instance, USER, USERS_FILE, WRITE_UNIT,
};
use super::pooling::Pooling;
use super::{config, hba};
use crate::credentials::pki::Pair;
use crate::resource::{File, SystemUser, Unit};
use crate::roles::addresses::Addresses;
use crate::roles::blueprint::HostContext;
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::{RenderError, Template};

static SERVICE: Template = Template::new(
    "pgha-pgbouncer@.service",
    include_str!("../../../../../units/systemd/system/pgha-pgbouncer@.service"),
);
const UNIT_FILE: &str = "/etc/systemd/system/pgha-pgbouncer@.service";
const RELOAD_SCRIPT: &str = "/usr/local/lib/pgha/pgbouncer-reload";

pub(super) fn add(context: &HostContext<'_>, pooler: &Pooler, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let (secrets, pki) = (&context.blueprint.secrets, &context.blueprint.pki);
    // The package would start its own service on port 6432.
    steps.mask_packaged(context.host, "pgbouncer.socket");
    steps.mask_packaged(context.host, "pgbouncer.service");
    steps.user(SystemUser { name: USER, home: "/nonexistent" });
    steps.directory(DIRECTORY, 0o750, "root", USER);
    let own = |path: &str, text: String| File::public(path, text).owned(0o640, "root", USER);
    let certificate = pki.of(CERTIFICATE, context.host).map(Pair::joined).unwrap_or_default();
    steps.file(own(CERTIFICATE_FILE, certificate).without_diff());
    let source = context.cluster.adoption_to_new_hosts().and(context.cluster.external_source());
    let source_ca = source.and_then(|it| it.ca.as_ref()).map_or("", |ca| ca.pem.as_str());
    steps.file(File::public(CA_FILE, format!("{}{source_ca}", pki.both_sites())).without_diff());
    let pooling = Pooling::of(context.cluster, pooler, context.facts, context.all);
    let auth_user = login_role(secrets, pooling.lookup_limit());
    steps.file(own(USERS_FILE, config::users(secrets, &auth_user)).without_diff());
    let addresses = Addresses { cluster: context.cluster, all: context.all };
    // The process remembers the unlimited role if it has used it before a reload.
    let mut own_roles = vec![login_role(secrets, None), auth_user];
    own_roles.dedup();
    let rules = hba::text(addresses, context.host, &own_roles.join(","));
    let lockout = hba::lockout(context.facts, &[pooler.port, pooler.read_port], &rules);
    steps.file(own(HBA_FILE, rules).disturbs(lockout));
    steps.directory("/usr/local/lib/pgha", 0o755, "root", "root");
    let program = include_str!("../../../../../units/lib/pgbouncer-reload.lua");
    steps.file(File::public(format!("{RELOAD_SCRIPT}.lua"), program));
    let reload = File::public(RELOAD_SCRIPT, include_str!("../../../../../units/lib/pgbouncer-reload"));
    steps.file(reload.owned(0o755, "root", "root"));
    steps.file(File::public(UNIT_FILE, SERVICE.render_for(context.host.platform())?));
    let disturbance = pooling.disturbance(context.cluster, context.facts, context.all);
    let exclusions = pooling.exclusions(context.cluster, context.facts, context.all);
    for (instance, (process, name)) in Instance::ALL.into_iter().flat_map(|it| repeat(it).zip(it.processes(pooler))) {
        let path = instance.config_file_of(process);
        let text = config::render(context, pooler, instance, process)?;
        // Only a modern version has this line.
        let tracked = text.lines().find_map(|line| line.strip_prefix("track_extra_parameters = "));
        let tracked = tracked.map(|names| names.replace(' ', ""));
        steps.file(own(&path, text).disturbs(disturbance.clone().filter(|_| name == WRITE_UNIT)));
        // A reload cannot change the sockets or the tracked parameters, and a process that predates its package's upgrade refuses
        // newer settings.
        let families = if context.listens_on_ipv6() { "-ipv6" } else { "" };
        let shared = if pooler.processes > 1 { "-shared" } else { "" };
        let fixed = format!("{}-{}{families}{shared}", instance.port(pooler), tracked.as_deref().unwrap_or("1.18"));
        let mut unit = Unit::new(name)
            .restart_on([UNIT_FILE])
            .restart_on_part(format!("{path} (port and version)"), fixed)
            .reload_on([path.as_str(), HBA_FILE, USERS_FILE, CERTIFICATE_FILE, CA_FILE])
            .restart_impact(format!("a restart of {name} closes the connections of its clients"));
        if exclusions > 0 {
            unit = unit.restart_on_part(format!("{path} (excluded roles)"), exclusions.to_string());
        }
        steps.add(Phase::Services, unit);
    }
    Ok(())
}
