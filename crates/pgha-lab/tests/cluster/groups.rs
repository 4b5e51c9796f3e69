//! The sections of each group, in order.

use pgha_lab::disturbances::{ALL, Expectation};
use pgha_lab::faults::{self, Fault};

use crate::adoption::case::{self, Case};
use crate::adoption::section::Check;
use crate::adoption::{self, afterwards, cutover, interruptions, preparation};
use crate::applications::{
    access, balancer, cdc, client, cron, dump, dumpall, jdbc, listen, prepared, replay, settings, stalls, subscription,
};
use crate::fitness::defects::{self, POLKIT_MASKED, PORT_CLOSED, STATE_DISK_FULL};
use crate::fitness::operator;
use crate::fitness::takeover::{self, Trigger};
use crate::monitoring::{alerts, dashboard, drill, page, prometheus};
use crate::repositories::{archiving, backups, damaged_page, former_owner, s3, staging};
use crate::sections::{Group, Section};
use crate::site::Site;
use crate::sites::section::{CLONE, REWIND};
use crate::{
    addresses, archive, bad_input, control_node, disturbances, ensemble, host_quirks, install, intruder, life, major,
    neighbors, no_apt, package, passwords, pooler, recover, recovery, repository, restore, rollout, sites, tls,
    upgrade, workflows, zones,
};

const INSTALL: &str = "install";
/// The faults of the gate. Each ends when the former primary has rejoined and has all rows.
const STORY: [&str; 3] = ["power-loss", "network-cut", "switchover"];
/// A crash and fencing, which depend on systemd.
const PROCESS_FAULTS: [&str; 2] = ["postmaster-killed", "agent-kept-frozen"];
/// A rewind that discards WAL, and a clone.
const REJOIN_FAULTS: [&str; 2] = ["primary-diverged", "killed-during-copy"];

pub(crate) fn story() -> Group {
    let second_run = Section::new("second-run", install::second_run);
    let no_drift = Section::new("no-drift-during-move", install::no_drift_during_move);
    Group::new(installed([second_run].into_iter().chain(named_faults(&STORY)).chain([no_drift]))).fail_fast()
}

/// `cargo xtask faults` injects the other faults, too.
pub(crate) fn faults() -> Group {
    const SLOT: &str = "declare-slot";
    let slot = Section::new(SLOT, |site| Ok(faults::declare_slot(&site.cluster()?).map(|()| String::new())?));
    let essential = faults::all().filter(|fault| fault.essential).map(|it| fault(it).after(SLOT));
    Group::new(installed([slot].into_iter().chain(essential)))
}

pub(crate) fn disturbances() -> Group {
    const DELAY: &str = "set-failover-delay";
    let shared = ALL.iter().filter(|it| it.expectation != Expectation::MayFailOver);
    let shared = shared.map(|it| Section::new(it.slug, |site| disturbances::ridden_out(site, it)));
    let of_primary = [
        Section::new("superseded-synchronous", |site| disturbances::superseded(site, true)),
        Section::new("superseded-asynchronous", |site| disturbances::superseded(site, false)),
        Section::new(DELAY, disturbances::set_failover_delay),
        Section::new("pause-within-delay", disturbances::pause_within_delay).after(DELAY),
    ];
    let mut sections = vec![Section::new(INSTALL, disturbances::install)];
    sections.extend(shared.chain(of_primary).map(|section| section.after(INSTALL).undone_by(disturbances::repair)));
    sections.extend(named_faults(&["power-loss"]).map(|section| section.after(DELAY)));
    Group::new(sections)
}

pub(crate) fn fitness() -> Group {
    let mut sections = vec![
        Section::new("closed-port-switchover", |site| takeover::sudden(site, &PORT_CLOSED, Trigger::Switchover)),
        Section::new("full-disk-power-loss", |site| takeover::sudden(site, &STATE_DISK_FULL, Trigger::PowerLoss)),
        Section::new("restart-refused", operator::restart_refused),
        Section::new("outside-unit", operator::outside_unit),
        Section::new("other-defects", defects::others),
    ];
    let known = [STATE_DISK_FULL, PORT_CLOSED, POLKIT_MASKED];
    sections.extend(known.map(|defect| Section::new(defect.name, move |site| takeover::known(site, &defect))));
    sections.push(Section::new("reverted-snapshot", operator::reverted_snapshot));
    let sections = sections.into_iter().map(|section| section.after(INSTALL).undone_by(defects::repair_all));
    Group::new([Section::new(INSTALL, defects::install)].into_iter().chain(sections).collect())
}

pub(crate) fn zones() -> Group {
    Group::new(vec![
        Section::new("zone-warnings", zones::warnings),
        Section::new(INSTALL, zones::install),
        Section::new("zone-standby", zones::standby).after(INSTALL),
        Section::new("zone-power-loss", zones::power_loss).after(INSTALL),
        Section::new("zone-restart", zones::restart).after(INSTALL),
    ])
    .fail_fast()
}

pub(crate) fn neighbors() -> Group {
    let sections = [
        Section::new("dbus-stopped", neighbors::dbus::stopped),
        Section::new("log-burst", neighbors::journald::burst),
        Section::new("journald-stopped", neighbors::journald::stopped),
        Section::new("haproxy-reloaded", neighbors::haproxy::reloaded),
        Section::new("nftables-flushed", neighbors::firewall::flushed),
    ];
    let sections = sections.map(|section| section.after(INSTALL).undone_by(neighbors::repair));
    Group::new([Section::new(INSTALL, neighbors::install)].into_iter().chain(sections).collect())
}

pub(crate) fn install() -> Group {
    let mut sections = vec![
        Section::new("invalid-inventory", bad_input::invalid_inventory),
        Section::new("unreachable-host", bad_input::unreachable_host),
        Section::new("changed-host-key", bad_input::changed_host_key),
        Section::new("no-sudo", bad_input::no_sudo),
        Section::new("full-disk", bad_input::full_disk),
        Section::new("unsupported-distribution", bad_input::unsupported_distribution),
        Section::new("host-certificate", host_quirks::host_certificate),
        Section::new("missing-version", repository::missing_version),
        Section::new("serve-repository", repository::serve),
        Section::new("refused-repository", repository::refused).after("serve-repository"),
        Section::new("add-repository", repository::add).after("serve-repository"),
    ];
    sections.extend(installed([
        Section::new("installed-from-repository", repository::installed_from_it).after("add-repository"),
        Section::new("remove-repository", repository::remove).reverting().after("add-repository"),
        Section::new("changed-version", repository::changed_version),
        Section::new("second-run", install::second_run),
        Section::new("extensions", install::extensions),
        Section::new("missing-secrets", host_quirks::missing_secrets),
        Section::new("sudo-password", host_quirks::sudo_password),
        Section::new("rename-refused", rollout::rename_refused),
        Section::new("bad-setting", rollout::bad_setting),
        Section::new("rolling-change", rollout::rolling_change),
        Section::new("killed-installer", rollout::killed_installer),
        Section::new("change-timing", rollout::change_timing).reverting(),
        Section::new("reconfigure-zookeeper", ensemble::reconfigure).reverting(),
    ]));
    Group::new(sections)
}

pub(crate) fn lifecycle() -> Group {
    let mut sections = installed([
        Section::new("interrupted-restart", life::interrupted_restart),
        Section::new("reboot", life::reboot),
        Section::new("untested-versions", life::untested_versions),
        Section::new("broken-minor-upgrade", life::broken_minor_upgrade),
        Section::new("minor-upgrade", life::minor_upgrade),
        Section::new("rotate-host-key", life::rotate_host_key),
        Section::new("sick-members", life::sick_members).reverting(),
        Section::new("replace-primary", life::replace_primary),
        Section::new("unlisted-member", life::unlisted_member).reverting().after("replace-primary"),
        Section::new("replace-dead-host", life::replace_dead_host).after("replace-primary"),
        Section::new("replace-with-returned-host", life::replace_with_returned_host).after("replace-dead-host"),
    ]);
    sections.push(Section::new("destroy", life::destroy).after(INSTALL));
    Group::new(sections).with_host(life::SPARE)
}

/// The spare host is for `lifecycle`, which takes the cluster over.
pub(crate) fn security() -> Group {
    Group::new(installed([
        Section::new("secrets-after-install", install::secrets),
        Section::new("confined-services", install::confined),
        Section::new("tls-required", tls::required),
        Section::new("unauthorized-clients", intruder::unauthorized),
        Section::new("garbage", intruder::garbage),
        Section::new("passwords-unreadable", intruder::passwords_unreadable),
        Section::new("tls-off-and-on", tls::off_and_on).reverting(),
        Section::new("rotate-ca", tls::rotate_ca),
        Section::new("rotate-passwords", passwords::rotate),
    ]))
    .with_host(life::SPARE)
}

pub(crate) fn recover() -> Group {
    const FAILSAFE: &str = "recover-failsafe";
    let first = [Section::new(INSTALL, recover::install), Section::new(FAILSAFE, recover::failsafe).after(INSTALL)];
    let sections = [
        Section::new("recover-refusals", recover::refusals),
        Section::new("recover-synchronous", recover::synchronous).reverting().undone_by(recover::is_intact),
        Section::new("recover-primary", recover::primary).reverting().undone_by(recover::is_intact),
        Section::new("recover-asynchronous", recover::asynchronous).reverting().undone_by(recover::is_intact),
        Section::new("secrets", install::secrets),
        Section::new("recover-archive", recover::archive),
    ];
    let sections = first.into_iter().chain(sections.map(|section| section.after(FAILSAFE)));
    recover::VOTERS.into_iter().chain([recover::NEW_ARCHIVE]).fold(Group::new(sections.collect()), Group::with_host)
}

pub(crate) fn control_node() -> Group {
    let sections = [
        Section::new("reclaim", control_node::lost).undone_by(control_node::restore_credentials),
        Section::new("reclaim-offline", control_node::lost_with_a_host).undone_by(control_node::restore_credentials),
        Section::new("secrets", install::secrets),
        Section::new("move-member", addresses::one_member),
        Section::new("move-all-members", addresses::all_members).reverting(),
    ];
    let sections = sections.map(|section| section.after(INSTALL));
    Group::new([Section::new(INSTALL, control_node::install)].into_iter().chain(sections).collect())
}

/// The spare host is for `workflows`, which takes the cluster over.
pub(crate) fn recovery() -> Group {
    Group::new(installed([
        Section::new("zookeeper-data-loss", recovery::zookeeper_data_loss),
        Section::new("side-copy", restore::side_copy::dropped_table).undone_by(restore::side_copy::remove),
        Section::new("single-table", restore::tables::damaged_table).undone_by(restore::side_copy::remove),
        Section::new("repository-clone", restore::standby::clone_from_repository),
        Section::new("restore-bad-requests", restore::bad_requests::change_nothing)
            .undone_by(restore::side_copy::remove),
        Section::new("restore-test", restore::restore_test::passes_and_fails).undone_by(restore::side_copy::remove),
        Section::new("restore-twice", restore::point_in_time::dropped_table_and_second_restore),
        Section::new("restore-dropped-database", restore::unfinished::dropped_database),
        Section::new("restore-member-away", restore::point_in_time::member_away),
        Section::new("restore-in-place", restore::point_in_time::in_place),
        Section::new("restore-archive-lags", restore::unarchived::lagging).undone_by(restore::side_copy::remove),
        Section::new("restore-archive-fails", restore::unarchived::failing).undone_by(restore::side_copy::remove),
        Section::new("restore-killed", restore::interrupted::killed_installer),
        Section::new("pitr", recovery::pitr),
        Section::new("all-databases-lost", recovery::all_databases_lost).after("pitr"),
        Section::new("archive-timeline", archive::has_last_timeline).after("pitr"),
        Section::new("restore-2gb", restore::large::dropped_table_and_times).on_request(),
    ]))
    .with_host(life::SPARE)
}

pub(crate) fn repositories() -> Group {
    Group::new(installed([
        Section::new("backup-on-request", backups::on_request),
        Section::new("damaged-page", damaged_page::restores),
        Section::new("backup-fallback", backups::fallback_to_primary),
        Section::new("backup-timeouts", backups::application_timeouts),
        Section::new("failed-expire", backups::failed_expire),
        Section::new("tls-server", archiving::tls_server),
        Section::new("stanza-beside-archiver", archiving::stanza_beside_archiver),
        Section::new("archive-backlog", archiving::backlog).on_request(),
        Section::new("full-repository", archiving::full_repository),
        Section::new("add-s3", s3::add),
        Section::new("s3-reclaim-plan", control_node::plan_for_s3).after("add-s3"),
        Section::new("s3-restore-tests", s3::restore_tests).after("add-s3"),
        Section::new("s3-former-owner", former_owner::leaves_backups_alone).after("add-s3"),
        Section::new("s3-outage", s3::outage).after("add-s3"),
        Section::new("full-beside-s3", archiving::full_beside_s3).after("add-s3"),
        Section::new("every-host-lost", s3::every_host_lost).after("add-s3"),
        Section::new("s3-alone", s3::alone).after("add-s3"),
        Section::new("staging-clone", staging::clone).after("add-s3"),
    ]))
}

pub(crate) fn applications() -> Group {
    let clients = [
        // Early, so that the job's first run and the other sections' switchovers need no time of their own.
        Section::new("cron-schedule", cron::schedule),
        Section::new("stalled-clients", stalls::all),
        Section::new("dump-switchover", dump::across_switchover),
        Section::new("foreign-dumpall", dumpall::load).undone_by(dumpall::restore_roles),
        Section::new("cdc-switchover", cdc::across_switchover),
        Section::new("cdc-unconfirmed", cdc::unconfirmed),
        Section::new("subscriptions", subscription::across_switchover).undone_by(subscription::remove),
        Section::new("prepared-transactions", prepared::survive).undone_by(prepared::roll_back),
        Section::new("listen-notify", listen::across_switchover),
        Section::new("cron-switchover", cron::across_switchover).after("cron-schedule"),
        Section::new("jdbc-query-timeout", jdbc::query_timeout),
        Section::new("jdbc-canceled-commit", jdbc::canceled_commit).undone_by(replay::resume),
        Section::new("client-networks", access::client_networks).reverting(),
        Section::new("hba-reject", access::hba_reject).reverting(),
        Section::new("client-in-log", balancer::client_in_log),
        Section::new("psql-cancel", balancer::cancel),
        Section::new("disabled-server", balancer::disabled_server).undone_by(balancer::restart),
        Section::new("lagging-reader", replay::lagging_reader).undone_by(replay::resume),
        Section::new("lagging-candidate", replay::lagging_candidate).undone_by(replay::resume),
    ];
    let setup = [
        Section::new("client-host", client::set_up),
        Section::new("guide-settings", settings::apply).after("client-host"),
    ];
    let clients = clients.map(|section| section.after("guide-settings"));
    Group::new(installed(setup.into_iter().chain(clients))).with_host(client::HOST)
}

/// For Debian 13, whose PgBouncer supports prepared statements.
pub(crate) fn pooler() -> Group {
    let sections = [
        Section::new("pooled-logins", pooler::access::logins),
        Section::new("pooled-session-state", pooler::sharing::session_state),
        Section::new("pooled-busy-roles", pooler::sharing::busy_roles),
        Section::new("pooled-connection-limit", pooler::sharing::connection_limit),
        Section::new("pooled-reconnect", pooler::sharing::reconnect),
        Section::new("session-pooling", pooler::sharing::session_pooling),
        Section::new("pooled-lookup", pooler::sharing::lookup),
        Section::new("pooled-lost-standby", pooler::sharing::lost_standby),
        Section::new("long-transaction", pooler::switchover::long_transaction),
        Section::new("many-switchovers", pooler::switchover::many),
        Section::new("drain-agent-killed", pooler::switchover::agent_killed),
        Section::new("drain-pooler-failed", pooler::switchover::pooler_failed),
        Section::new("pooled-power-loss", pooler::failover::power_loss),
        Section::new("pooled-postmaster-killed", pooler::failover::postmaster_killed),
        Section::new("pooled-restore", restore::pooled::idle_clients),
        Section::new("many-clients", pooler::capacity::many_clients),
        Section::new("pooled-processes", pooler::processes::two_and_back).reverting(),
        Section::new("pooled-client-rules", pooler::access::client_rules).reverting(),
        Section::new("add-balancer", pooler::setup::add_balancer),
        Section::new("add-virtual-ip", pooler::setup::add_virtual_ip).after("add-balancer"),
        Section::new("virtual-ip-tls", pooler::virtual_ip::verified_tls).after("add-virtual-ip"),
        Section::new("virtual-ip-stopped-services", pooler::virtual_ip::stopped_services).after("add-virtual-ip"),
        Section::new("virtual-ip-findings", pooler::virtual_ip_faults::stopped_keepalived).after("add-virtual-ip"),
        Section::new("virtual-ip-outage", pooler::virtual_ip_faults::outage).after("add-virtual-ip"),
        Section::new("virtual-ip-power-loss", pooler::virtual_ip::power_loss).after("add-virtual-ip"),
        Section::new("virtual-ip-reboot", pooler::virtual_ip::planned_reboot).after("add-virtual-ip"),
        Section::new("pooled-restart", pooler::maintenance::restart),
        Section::new("pooled-upgrade", pooler::maintenance::upgrade),
        Section::new("pooled-rotate", pooler::maintenance::rotate),
        Section::new("pooled-reboot", pooler::maintenance::reboot_primary),
        Section::new("secrets", install::secrets),
        // After the sections that expect the members db1 to db3.
        Section::new("pooled-replace", pooler::maintenance::replace_primary),
        Section::new("remove-pooler", pooler::setup::remove).reverting(),
    ];
    let install = Section::new(INSTALL, pooler::setup::install);
    let sections = [install].into_iter().chain(sections.map(|section| section.after(INSTALL)));
    Group::new(sections.collect()).with_host(pooler::setup::SECOND_BALANCER).with_host(life::SPARE)
}

/// The spare host is for `lifecycle`, which gets the cluster after `security`.
pub(crate) fn monitoring() -> Group {
    const PROMETHEUS: &str = "start-prometheus";
    Group::new(installed([
        Section::new("status-page", page::in_browser),
        // Before the drills, whose failovers would fire the alert for flapping.
        Section::new(PROMETHEUS, prometheus::start),
        Section::new("no-alerts", alerts::none_when_healthy).after(PROMETHEUS),
        Section::new("alerts-degraded", alerts::degraded).after(PROMETHEUS).undone_by(alerts::repair),
        Section::new("alerts-no-quorum", alerts::no_quorum).after(PROMETHEUS).undone_by(alerts::repair),
        Section::new("dashboard", dashboard::every_query_has_data).after("no-alerts").after("alerts-degraded"),
        Section::new("stop-prometheus", prometheus::stop).after(PROMETHEUS),
        Section::new("drill-refused", drill::refusal),
        Section::new("drill", drill::full),
        Section::new("drill-killed", drill::killed),
    ]))
    .with_host(life::SPARE)
}

pub(crate) fn upgrade() -> Group {
    let after_upgrade = [
        Section::new("runs-this-version", upgrade::runs_this_version),
        Section::new("no-changes-after", upgrade::no_changes_after),
        Section::new("rows-and-settings", upgrade::data::rows_and_settings),
        Section::new("restore-old-backup", upgrade::data::restore),
        Section::new("replay-journals", upgrade::data::replay),
        Section::new("failover-after", upgrade::failover),
    ];
    let mut sections = vec![
        Section::new("install-release", upgrade::install_release),
        Section::new("no-changes-before", upgrade::no_changes_before).after("install-release"),
        Section::new("reclaim-plan", control_node::plan_for_release).after("install-release"),
        Section::new("write", upgrade::data::write).after("install-release"),
        Section::new("failover-before", upgrade::failover).after("write"),
        Section::new("upgrade", upgrade::upgrade).after("failover-before"),
        Section::new("access-closed", upgrade::access::is_closed).after("upgrade"),
    ];
    sections.extend(after_upgrade.map(|section| section.after("access-closed")));
    Group::new(sections)
}

pub(crate) fn sites() -> Group {
    let section = sites::section::new;
    let of_both = [
        section("site-second-runs", sites::install::second_runs, &[CLONE, REWIND]),
        section("site-status", sites::install::ports_and_status, &[CLONE, REWIND]),
        section("site-reversed", sites::switchover::reversed, &[CLONE, REWIND]),
        section("site-slow-link", sites::switchover::over_slow_link, &[CLONE, REWIND]),
        section("site-pitr", sites::restore::before_switchover, &[CLONE, REWIND]),
        section("site-switchovers", sites::switchover::many, &[CLONE, REWIND]),
        section("site-installer-killed", sites::switchover::installer_killed, &[CLONE, REWIND]),
        section("source-failover", sites::following::primary_lost, &[CLONE]),
        section("standby-leader-failover", sites::following::standby_leader_lost, &[CLONE, REWIND]),
        section("site-link-cut", sites::following::link_cut, &[CLONE, REWIND]),
        section("site-disaster", sites::disaster::site_lost, &[CLONE]),
        section("standby-site-restart", sites::following::restart, &[CLONE, REWIND]),
    ];
    let mut sections = vec![section(INSTALL, sites::install::both, &[])];
    sections.extend(of_both.map(|section| section.after(INSTALL).undone_by(sites::section::repair)));
    sections.push(section("foreign-source", sites::foreign::follow_and_promote, &[]));
    Group::new(sections).on_hosts(&sites::layout::HOSTS)
}

pub(crate) fn adoption(case: &'static Case) -> Group {
    let section = |name: &'static str, check: Check, forbidden: &'static [&'static str]| {
        adoption::section::new(case, name, check, forbidden)
    };
    let repaired = |section: Section| section.undone_by(adoption::section::repair);
    let reversible = |name: &'static str, check: Check| repaired(section(name, check, &[CLONE, REWIND]).after("adopt"));
    // A power cut can cause a failover, after which the former primary rewinds.
    let with_power_cuts = |name: &'static str, check: Check| repaired(section(name, check, &[CLONE]).after("adopt"));
    let finished = |name: &'static str, check: Check| repaired(section(name, check, &[CLONE]).after("finish"));
    // Most features and faults run once per way: either with Patroni, or with Debian's units.
    let (patroni, debian) = (case.dcs.is_some(), case == case::DEBIAN);
    let plain = debian || case == case::PAIR_IN_PLACE;
    let sections = [
        Some(section("source", adoption::source::install, &[])),
        Some(section("init", preparation::init, &[]).after("source")),
        plain.then(|| section("refusals", preparation::refusals, &[]).after("init")),
        Some(section("adopt", preparation::adopt, &[]).after("init")),
        Some(reversible("plain-apply", preparation::plain_apply).on_request()),
        Some(reversible("cutover", cutover::first)),
        Some(reversible("back", cutover::back)),
        plain.then(|| reversible("second-cutover", cutover::second)),
        patroni.then(|| reversible("killed", interruptions::killed)),
        (patroni || plain).then(|| reversible("back-after-switchover", cutover::back_after_switchover)),
        debian.then(|| reversible("back-with-invalidated-slot", adoption::invalidated_slot::back)),
        patroni.then(|| with_power_cuts("power-cut", interruptions::power_cut)),
        (patroni || debian).then(|| with_power_cuts("all-powered-off", interruptions::all_powered_off)),
        debian.then(|| with_power_cuts("back-during-rewind", adoption::slow_rewind::back)),
        debian.then(|| reversible("large", cutover::large).on_request()),
        Some(with_power_cuts("finish", afterwards::finish)),
        (patroni || plain).then(|| finished("gaps", cutover::gaps).on_request()),
        patroni.then(|| finished("failover", afterwards::failover_and_rewind)),
        plain.then(|| finished("pitr", afterwards::point_in_time)),
        (case == case::PATRONI_IN_PLACE).then(|| finished("patronictl", afterwards::patronictl)),
    ];
    Group::new(sections.into_iter().flatten().collect()).on_hosts(&case.hosts())
}

pub(crate) fn logical_migration() -> Group {
    let install = adoption::section::new(case::LOGICAL, INSTALL, adoption::logical::install, &[]);
    let guide = adoption::section::new(case::LOGICAL, "guide", adoption::logical::guide, &[]);
    Group::new(vec![install, guide.after(INSTALL)]).on_hosts(&case::LOGICAL.hosts())
}

/// Each section that upgrades first reverts the previous upgrade.
pub(crate) fn major() -> Group {
    use major::{afterwards, cases, interruptions, outage, refusals, setup};
    const UPGRADE: &str = "upgrade";
    let sections = [
        Section::new("unconvertible", refusals::unconvertible),
        Section::new(UPGRADE, outage::small),
        Section::new("plain-apply", setup::apply),
        Section::new("failover", afterwards::failover).after(UPGRADE),
        Section::new("back", afterwards::back).after(UPGRADE),
        Section::new("consumer", outage::consumer),
        Section::new("killed", interruptions::killed),
        Section::new("power-cuts", interruptions::power_cuts),
        Section::new("finish", afterwards::finish),
        Section::new("outages", cases::all).on_request(),
    ];
    let sections = sections.map(|section| section.after(INSTALL).reverting().undone_by(adoption::section::repair));
    Group::new([Section::new(INSTALL, setup::install)].into_iter().chain(sections).collect())
}

pub(crate) fn workflows() -> Group {
    Group::new(installed([
        Section::new("reboot", |site| workflows::killed(site, "reboot", "")),
        Section::new("rotate-ca", |site| workflows::killed(site, "rotate", "")),
        Section::new("rotate-passwords", |site| workflows::killed(site, "rotate", "--passwords")),
        Section::new("restore", workflows::restore),
        Section::new("reclaim", workflows::reclaim),
        Section::new("replace", workflows::replace),
        Section::new("remove", workflows::remove).reverting().after("replace"),
        Section::new("recover", workflows::recover).after("replace"),
    ]))
    .with_host(life::SPARE)
}

/// On the older Debian release, whose installation and first faults are the gate's story.
pub(crate) fn versions() -> Group {
    let checks = [
        Section::new("confined-services", install::confined),
        Section::new("restore-twice", restore::point_in_time::dropped_table_and_second_restore),
        Section::new("full-repository", archiving::full_repository),
    ];
    Group::new(installed(checks.into_iter().chain(named_faults(&PROCESS_FAULTS)).chain(named_faults(&REJOIN_FAULTS))))
}

/// The newest packages, as an early warning of what they remove.
pub(crate) fn newest() -> Group {
    let more = [
        Section::new("damaged-page", damaged_page::restores),
        Section::new("no-drift-during-move", install::no_drift_during_move),
    ];
    let pooled = [
        Section::new("long-transaction", pooler::switchover::long_transaction),
        Section::new("pooled-power-loss", pooler::failover::power_loss),
    ];
    Group::new(tour(named_faults(&PROCESS_FAULTS).chain(more))).followed_by(pooled.map(|it| it.after("add-pooler")))
}

pub(crate) fn newest_adoption() -> anyhow::Result<Group> {
    adoption(case::PATRONI_IN_PLACE).only("cutover,back,failover,patronictl")
}

pub(crate) fn no_apt() -> Group {
    let refusal = Section::new("missing-program", no_apt::missing_program);
    let life = [
        Section::new("restart", life::restart),
        Section::new("upgrade-refused", no_apt::upgrade_refused),
        Section::new("add-balancer", pooler::setup::add_balancer).after("add-pooler"),
        Section::new("add-virtual-ip", pooler::setup::add_virtual_ip).after("add-balancer"),
        Section::new("virtual-ip-power-loss", pooler::virtual_ip::power_loss).after("add-virtual-ip"),
        Section::new("major-upgrade", no_apt::major_upgrade),
        Section::new("destroy", life::destroy),
    ];
    // It needs hosts without a cluster: new ones, or those that `destroy` has left.
    let adoption = Section::new("adopt-in-place", no_apt::adopt_in_place);
    let life = life.map(|section| section.after(INSTALL));
    Group::new([refusal].into_iter().chain(tour([])).chain(life).chain([adoption]).collect())
        .with_host(pooler::setup::SECOND_BALANCER)
}

/// Uses each program that pgha drives, on one cluster: a partition, a backup, `more`, restores with a power loss and a
/// switchover, and the pooler.
fn tour(more: impl IntoIterator<Item = Section>) -> Vec<Section> {
    let programs = [
        Section::new("restore-twice", restore::point_in_time::dropped_table_and_second_restore),
        Section::new("add-s3", s3::add),
        Section::new("every-host-lost", s3::every_host_lost).after("add-s3"),
        Section::new("add-pooler", pooler::setup::install),
        Section::new("pooled-logins", pooler::access::logins).after("add-pooler"),
    ];
    let second_run = Section::new("second-run", install::second_run);
    let backup = Section::new("backup-on-request", backups::on_request);
    installed(
        [second_run].into_iter().chain(named_faults(&["network-cut"])).chain([backup]).chain(more).chain(programs),
    )
}

/// `PGHA_PACKAGE` is the path of the Debian package.
pub(crate) fn package() -> Group {
    Group::new(vec![
        Section::new("install-package", package::install_package),
        Section::new("init-and-install", package::init_and_install).after("install-package"),
        Section::new("install-on-member", package::install_on_member).after("init-and-install"),
    ])
}

/// An installation, sections that use the cluster, and a search for passwords that they may have leaked.
fn installed(sections: impl IntoIterator<Item = Section>) -> Vec<Section> {
    let first = [
        Section::new("prepare-hosts", host_quirks::prepare).on_bare_hosts(),
        Section::new(INSTALL, install::bare_hosts).after("prepare-hosts").on_bare_hosts(),
    ];
    let sections = sections.into_iter().chain([Section::new("secrets", install::secrets)]);
    first.into_iter().chain(sections.map(|section| section.after(INSTALL))).collect()
}

fn named_faults(slugs: &'static [&'static str]) -> impl Iterator<Item = Section> {
    slugs.iter().map(|slug| {
        let found = faults::all().find(|fault| fault.slug == *slug);
        fault(found.unwrap_or_else(|| panic!("the fault {slug} was renamed")))
    })
}

fn fault(fault: &'static Fault) -> Section {
    Section::new(fault.slug, |site: &Site<'_>| Ok(fault.run(&site.cluster()?)?.to_string()))
        .undone_by(|site| Ok(faults::repair(&site.cluster()?)?))
}

#[test]
fn each_section_can_be_selected() {
    let groups = [
        story,
        faults,
        disturbances,
        fitness,
        zones,
        neighbors,
        install,
        lifecycle,
        security,
        control_node,
        recover,
        recovery,
        repositories,
        applications,
        pooler,
        sites,
        logical_migration,
        monitoring,
        upgrade,
        versions,
        newest,
        no_apt,
        package,
    ];
    for group in groups.map(|group| group()).into_iter().chain([case::DEBIAN, case::PATRONI].map(adoption)) {
        for name in group.names() {
            let selected: Vec<_> = group.select(Some(name)).unwrap().iter().map(|section| section.name).collect();
            assert_eq!(selected.last(), Some(&name), "{selected:?}: a duplicate, or a later prerequisite");
            assert_eq!(selected.iter().filter(|other| **other == name).count(), 1, "{name} is a duplicate");
        }
    }
    let group = lifecycle();
    let selected: Vec<_> = group.select(Some("unlisted-member")).unwrap().iter().map(|section| section.name).collect();
    assert_eq!(selected, ["prepare-hosts", INSTALL, "replace-primary", "unlisted-member"]);
    assert!(recovery().select(None).unwrap().iter().all(|section| section.name != "restore-2gb"));
    assert!(group.select(Some("rebot")).is_err_and(|error| error.to_string().contains("interrupted-restart, reboot")));
}
