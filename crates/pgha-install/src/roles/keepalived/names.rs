//! The package, unit and files of the virtual IP, and the services that it depends on.

use crate::roles::{haproxy, pgbouncer};

pub(super) const PACKAGE: &str = "keepalived";
pub(crate) const UNIT: &str = "pgha-keepalived.service";
pub(crate) const CONFIG: &str = "/etc/pgha/keepalived.conf";
/// Sets `ADDRESS` and `CHECK_ARGUMENTS`, for the unit, the facts script and the installer's gates.
pub(crate) const ENVIRONMENT: &str = "/etc/pgha/virtual-ip.env";
/// Whether a balancer may have the address.
pub(crate) const CHECK: &str = "/usr/local/lib/pgha/check-takeover";
/// The part of that check which tests the local services.
pub(super) const CHECK_SERVICES: &str = "/usr/local/lib/pgha/check-balancer";
/// Reports the state to HAProxy, and tells keepalived whether the address has clients.
pub(super) const WATCH: &str = "/usr/local/lib/pgha/watch-virtual-ip";

/// The units whose restart interrupts the clients of the virtual IP.
pub(crate) const SERVING_UNITS: [&str; 4] =
    [UNIT, haproxy::names::UNIT, pgbouncer::names::WRITE_UNIT, pgbouncer::names::READ_UNIT];
/// The package whose upgrade restarts one of them by itself.
pub(crate) const RESTARTING_PACKAGE: &str = haproxy::names::PACKAGE;
