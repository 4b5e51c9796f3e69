//! Clusters on lab hosts, installed by the binaries that users get.
//!
//! Each test is a group of [`groups`], on a cluster of its own or on that of the previous group. They need root, Debian 12 and the binaries (in
//! `target/release`, or in `PGHA_BIN_DIR`). `cargo xtask test` runs the story and `cargo xtask test --long` the others; a
//! plain `cargo test` ignores them.

mod addresses;
mod adoption;
mod applications;
mod archive;
mod bad_input;
mod behavior;
mod control_node;
mod debian_upgrade;
mod defaults;
mod disturbances;
mod ensemble;
mod fitness;
mod forbidden_jobs;
mod groups;
mod host_quirks;
mod host_tools;
mod install;
mod intruder;
mod inventory;
mod life;
mod major;
mod manual;
mod monitoring;
mod neighbors;
mod no_apt;
mod on_call;
mod package;
mod passwords;
mod pooler;
mod recover;
mod recovery;
mod repositories;
mod repository;
mod restore;
mod rollout;
mod scale;
mod sections;
mod site;
mod sites;
mod steps;
mod tls;
mod upgrade;
mod workflows;
mod zones;
mod zookeeper;

use anyhow::Result;
use pgha_lab::release::{self, Debian};

#[test]
#[ignore = "needs root: cargo xtask test"]
fn group_story() -> Result<()> {
    groups::story().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long faults"]
fn group_faults() -> Result<()> {
    groups::faults().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long disturbances"]
fn group_disturbances() -> Result<()> {
    groups::disturbances().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long fitness"]
fn group_fitness() -> Result<()> {
    groups::fitness().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long zones"]
fn group_zones() -> Result<()> {
    groups::zones().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long neighbors"]
fn group_neighbors() -> Result<()> {
    groups::neighbors().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long host-tools"]
fn group_host_tools() -> Result<()> {
    host_tools::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long install"]
fn group_install() -> Result<()> {
    groups::install().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long lifecycle"]
fn group_lifecycle() -> Result<()> {
    groups::lifecycle().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long defaults"]
fn group_defaults() -> Result<()> {
    defaults::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long on-call"]
fn group_on_call() -> Result<()> {
    on_call::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long security"]
fn group_security() -> Result<()> {
    groups::security().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long control-node"]
fn group_control_node() -> Result<()> {
    groups::control_node().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long recover"]
fn group_recover() -> Result<()> {
    groups::recover().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long recovery"]
fn group_recovery() -> Result<()> {
    groups::recovery().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long repositories"]
fn group_repositories() -> Result<()> {
    groups::repositories().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long applications"]
fn group_applications() -> Result<()> {
    groups::applications().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long applications"]
fn group_applications_virtual_ip() -> Result<()> {
    applications::layouts::virtual_ip().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long applications"]
fn group_applications_app_host() -> Result<()> {
    applications::layouts::app_host().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long applications"]
fn group_applications_multi_host() -> Result<()> {
    applications::layouts::multi_host().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long pooler"]
fn group_pooler() -> Result<()> {
    groups::pooler().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long sites"]
fn group_sites() -> Result<()> {
    groups::sites().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long adoption"]
fn group_adoption_debian() -> Result<()> {
    groups::adoption(adoption::case::DEBIAN).run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long adoption"]
fn group_adoption_patroni() -> Result<()> {
    groups::adoption(adoption::case::PATRONI).run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long adoption"]
fn group_adoption_single_in_place() -> Result<()> {
    groups::adoption(adoption::case::SINGLE_IN_PLACE).run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long adoption"]
fn group_adoption_pair_in_place() -> Result<()> {
    groups::adoption(adoption::case::PAIR_IN_PLACE).run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long adoption"]
fn group_adoption_patroni_in_place() -> Result<()> {
    groups::adoption(adoption::case::PATRONI_IN_PLACE).run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long adoption"]
fn group_adoption_logical() -> Result<()> {
    groups::logical_migration().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long major"]
fn group_major() -> Result<()> {
    groups::major().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long major"]
fn group_major_debian() -> Result<()> {
    debian_upgrade::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long workflows"]
fn group_workflows() -> Result<()> {
    groups::workflows().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long monitoring"]
fn group_monitoring() -> Result<()> {
    groups::monitoring().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long versions"]
fn group_versions() -> Result<()> {
    groups::versions().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long newest"]
fn group_newest() -> Result<()> {
    release::select(Debian::Testing);
    groups::newest().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long newest"]
fn group_newest_adoption() -> Result<()> {
    release::select(Debian::Testing);
    groups::newest_adoption()?.run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long no-apt"]
fn group_no_apt() -> Result<()> {
    release::select(Debian::NoApt);
    groups::no_apt().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long manual"]
fn group_manual() -> Result<()> {
    manual::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long package"]
fn group_package() -> Result<()> {
    groups::package().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long upgrade"]
fn group_upgrade() -> Result<()> {
    groups::upgrade().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_delay() -> Result<()> {
    inventory::delay::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_ipv6() -> Result<()> {
    inventory::ipv6::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_ipv6_clients() -> Result<()> {
    inventory::ipv6_clients::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_offline() -> Result<()> {
    inventory::offline::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_offline_major() -> Result<()> {
    inventory::offline::major_group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_hooks() -> Result<()> {
    inventory::hooks::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_roles() -> Result<()> {
    inventory::roles::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long inventory"]
fn group_inventory_auth() -> Result<()> {
    inventory::auth::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long scale"]
fn group_scale_data() -> Result<()> {
    scale::data::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long scale"]
fn group_scale_tables() -> Result<()> {
    scale::tables::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long scale"]
fn group_scale_connections() -> Result<()> {
    scale::connections::group().run()
}

#[test]
#[ignore = "needs root: cargo xtask test --long scale"]
fn group_scale_members() -> Result<()> {
    scale::members::group().run()
}
