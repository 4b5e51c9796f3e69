//! The keys, in several sections, that close the legacy access of an upgraded cluster.

use std::collections::BTreeSet;

use pgha_core::config;

use crate::inventory::legacy_access::LegacyAccess;
use crate::inventory::schema::{Inventory, Tls};

/// The legacy access for which the inventory sets no key.
pub(super) fn undecided(inventory: &Inventory, tls: Tls) -> BTreeSet<LegacyAccess> {
    let is_unset = |access: &LegacyAccess| match access {
        // `ssl` in postgres.parameters decides it, too.
        LegacyAccess::PostgresPlaintext | LegacyAccess::PostgresOwnCertificates => {
            inventory.postgres.tls.is_none() && tls != Tls::Off
        }
        LegacyAccess::RemoteSuperuser => inventory.postgres.superuser.is_none(),
        // Plaintext would bypass the client certificates.
        LegacyAccess::RestPlaintext => {
            inventory.rest.clear.is_none() && inventory.rest.verify_client != config::VerifyClient::Required
        }
        LegacyAccess::StatsPlaintext => inventory.haproxy.stats_tls.is_none(),
        LegacyAccess::ZookeeperPlaintext => inventory.zookeeper.tls.is_none(),
    };
    LegacyAccess::ALL.into_iter().filter(is_unset).collect()
}
