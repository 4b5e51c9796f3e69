//! Checks parameters that only a host's own PostgreSQL can know, on a host that had none during the preflight checks.

use pgha_core::postgres::parameters::Catalog;

use crate::resource::Command;
use crate::roles::blueprint::HostContext;
use crate::roles::steps::StepBuilder;
use crate::ssh::quote;

/// The check runs after the packages are installed, and before any configuration is written.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) {
    let catalog = Catalog::built_in();
    let names: Vec<&str> =
        context.cluster.parameters.keys().map(String::as_str).filter(|name| catalog.lacks(name)).collect();
    if names.is_empty() {
        return;
    }
    let version = context.cluster.version;
    let script = format!(
        "for name in {}; do /usr/lib/postgresql/{version}/bin/postgres -C \"$name\" -D / --config-file=/dev/null \
         >/dev/null 2>&1 </dev/null || {{ echo \"postgres.parameters.$name: the PostgreSQL of this host has no such parameter; \
         correct or remove it in the inventory\" >&2; exit 1; }}; done",
        names.iter().map(|name| quote(name)).collect::<Vec<_>>().join(" ")
    );
    let (summary, package) =
        (format!("check that PostgreSQL knows {}", names.join(", ")), format!("postgresql-{version}"));
    steps.user(Command::new("parameters", summary, script, move |facts, _before| {
        !facts.packages.contains_key(&package)
    }));
}
