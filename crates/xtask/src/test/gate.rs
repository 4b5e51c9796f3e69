//! The gate: what every change must pass, in at most 35 minutes from a fresh clone on two cores.
//!
//! It uses debug binaries throughout. A release build alone would take a quarter of that time.

use std::{collections::BTreeSet, process::ExitCode};

use anyhow::{Result, ensure};
use nix::unistd::gettid;
use pgha_lab::release;

use super::{
    deny, shellcheck,
    stages::{Stages, beside},
    suites::{self, Suite, Suites, Targets},
};
use crate::{circles, shell};

const SIMULATOR: &str = "pgha-sim";

/// The agent's process tests in the gate: at least one of each module. The group `agent` runs the others.
pub(super) const AGENT_TESTS: &[&str] = &[
    "a_frozen_agent_is_fenced_before_another_leads",
    "a_lost_primary_is_replaced_and_comes_back",
    "a_switchover_loses_nothing_and_needs_no_rewind",
    "access::a_query_on_a_standby_holds_no_failover_up",
    "adoption::existing_servers_become_a_cluster_without_a_clone",
    "alone::a_former_primary_keeps_to_its_own_timeline_until_it_knows_the_leader",
    "answers::a_canceled_or_terminated_commit_keeps_waiting_and_stays_invisible",
    "answers::without_a_read_lease_each_answer_needs_the_standby",
    "archive::an_archive_that_hangs_keeps_no_standby_from_taking_over",
    "archive_backlog::the_backlog_is_archived_after_a_switchover_and_a_failover",
    "audit::requests_are_recorded_with_their_operator_and_outlive_their_agent",
    "backups::a_backup_gets_the_restartpoint_that_it_requested_too_early",
    "candidates::a_primary_without_its_shared_memory_is_replaced",
    "catch_up::the_work_after_a_crash_gives_way_and_is_resumed",
    "causes::a_fence_by_the_guard_is_not_reported_as_a_crash",
    "cleanup::a_killed_test_leaves_nothing_behind",
    "closed::writes_resume_after_a_blackout_during_an_import",
    "consumers::stalled_replication_clients_do_not_delay_a_switchover",
    "damaged_page::the_backup_names_the_table_and_expires_its_predecessor",
    "disk::a_primary_is_fenced_in_time_while_its_data_directory_cannot_be_read",
    "disturbances::stalls_and_pauses_are_reported_and_outlive_the_agent",
    "exhaustion::a_member_without_a_place_for_its_slot_is_named",
    "failover_slots::a_consumer_waits_for_the_standby_until_that_has_failed",
    "failsafe::a_standby_that_starts_before_its_first_promise_is_redirected_once",
    "hosts::wal_on_a_disk_of_its_own_stays_there",
    "major::an_upgrade_that_is_not_staged_stops_nothing",
    "misconfiguration::a_namesake_of_a_named_standby_does_not_count",
    "new_databases::a_database_is_closed_as_it_is_created_or_is_not_created",
    "only_copy::wal_that_cannot_be_saved_outlasts_a_clone",
    "operations::a_reload_takes_up_agent_toml",
    "pooled_isolation::the_next_client_sees_no_session_state",
    "pooled_sessions::an_open_client_cannot_write_to_a_cluster_that_was_made_read_only",
    "pooler::a_switchover_causes_no_error",
    "prewarm::the_successor_has_the_working_set_and_no_more",
    "quarantine::each_directory_is_analyzed_or_reported",
    "readers::a_standby_gets_readers_only_within_the_lag_bound",
    "readiness::the_primary_repairs_the_roles_that_members_need",
    "records::where_all_records_are_lost_only_the_last_primary_leads_again_by_itself",
    "rejoin::recycled_segments_need_no_space_in_the_quarantine",
    "repository_copy::an_interrupted_copy_resumes_and_follows_its_source",
    "restore::a_new_cluster_is_restored_from_the_repository",
    "server_log::the_server_log_has_data_values_only_on_request",
    "settings::a_typing_error_is_refused_by_name_and_a_unit_is_taken",
    "settings::postgres_and_the_catalog_agree",
    "sites::a_site_switchover_loses_nothing_and_needs_no_rewind",
    "slot_copies::a_slot_copied_amid_transactions_skips_no_commit",
    "undeclared_slots::a_consumer_that_creates_a_missing_slot_fails_until_an_operator_drops_the_placeholder",
    "stops::a_query_that_ignores_interrupts_delays_a_switchover_only_briefly",
    "strict::commits_wait_without_standbys_until_an_operator_decides",
    "superseded::a_lost_primary_leaves_a_directory_archive_alone_and_stops",
    "takeover::the_only_member_is_restored_in_place",
    "timelines::members_rejoin_a_primary_that_is_idle_at_the_start_of_a_segment",
    "timeouts::only_members_get_the_short_replication_timeouts",
    "top::who_blocks_whom_is_answered_although_the_waiters_hold_every_connection",
    "topology::permanent_slots_survive_a_failover",
    "unlogged::the_primary_names_unlogged_tables_of_all_databases",
    "versions::the_agent_does_not_start_with_programs_or_data_of_another_version",
    "workers::a_job_waits_until_clients_are_admitted_and_reaches_the_new_slot",
    "workload::a_forgotten_transaction_is_named_although_its_victims_take_all_connections",
];

/// Stops at the first failed stage.
pub(super) fn run() -> Result<ExitCode> {
    let stages = Stages::new(&shell::target_directory()?)?;
    let _stopped = all(&stages);
    Ok(stages.finish())
}

/// The tests of clusters mostly wait, so they come first, and the other tests are built meanwhile.
fn all(stages: &Stages) -> Option<()> {
    stages.run("rustfmt", || shell::run(shell::cargo().args(["fmt", "--all", "--check"])))?;
    stages.run("circles", circles::run)?;
    let lab = stages.run("build pgha-lab", || build(Targets::Lab))?.binaries.join("pgha-lab");
    let prepare = || {
        stages.run("packages", || suites::install_packages(&["shellcheck"]))?;
        stages.run("cargo deny", deny::run)?;
        stages.run("shellcheck", shellcheck::run)?;
        stages.run("lab image", || shell::run(shell::as_root(&lab).arg("image")))
    };
    let ((), clusters) = beside(prepare, || stages.run("build cluster tests", || build(Targets::Clusters)))?;

    let others = || stages.run("build other tests", || when_idle(|| build(Targets::All)));
    let (suites, ()) = beside(others, || {
        stages.run("agent process tests", || agent(&clusters))?;
        stages.run("story on lab hosts", || {
            shell::test(clusters.cluster()?.group("story", release::current(), &clusters.binaries))
        })
    })?;

    let simulate = || integration(&suites, |suite| suite.package == SIMULATOR);
    let simulator = || stages.run("simulator", || when_idle(simulate));
    beside(simulator, || {
        stages.run("unit tests", || unit(&suites))?;
        stages.run("process tests", || process(&suites))
    })?;
    Some(())
}

fn build(targets: Targets) -> Result<Suites> {
    let suites = Suites::build(targets)?;
    suites::deny_warnings(targets.cargo())?;
    Ok(suites)
}

/// Uses the CPU time that other tests leave while they wait: their leases must not expire for lack of it. The calling thread
/// stays at `SCHED_IDLE`, and its processes inherit that.
fn when_idle<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    shell::run(shell::command("chrt").args(["--idle", "--pid", "0"]).arg(gettid().to_string()))?;
    work()
}

fn unit(suites: &Suites) -> Result<()> {
    for suite in suites.all.iter().filter(|suite| suite.target.is_none()) {
        let mut test = suite.command();
        test.arg("--quiet");
        shell::test(test)?;
    }
    Ok(())
}

/// As root, because some start servers that have a user of their own.
fn integration(suites: &Suites, wanted: impl Fn(&Suite) -> bool) -> Result<()> {
    for suite in suites.all.iter().filter(|suite| suite.target.is_some() && wanted(suite)) {
        let mut test = suite.as_root(&suites.binaries);
        test.arg("--quiet");
        shell::test(test)?;
    }
    Ok(())
}

/// Every suite that has no stage of its own, so that a new one cannot be forgotten.
fn process(suites: &Suites) -> Result<()> {
    let agent = suites.agent()?;
    integration(suites, |suite| suite.package != SIMULATOR && !std::ptr::eq(suite, agent))
}

fn agent(suites: &Suites) -> Result<()> {
    let suite = suites.agent()?;
    check_selection(AGENT_TESTS, &suite.tests(&[])?)?;
    let mut test = suite.as_root(&suites.binaries);
    test.arg("--exact").args(AGENT_TESTS);
    shell::test(test)
}

/// The test harness would silently skip a name that matches nothing.
fn check_selection(selected: &[&str], all: &[String]) -> Result<()> {
    fn module(test: &str) -> &str {
        test.rsplit_once("::").map_or("main", |(module, _)| module)
    }
    let gone: Vec<_> = selected.iter().filter(|name| !all.iter().any(|test| test == *name)).collect();
    ensure!(gone.is_empty(), "the agent has no process test {gone:?}: update AGENT_TESTS in {}", file!());
    let covered: BTreeSet<_> = selected.iter().map(|test| module(test)).collect();
    let missing: BTreeSet<_> = all.iter().map(|test| module(test)).filter(|it| !covered.contains(it)).collect();
    ensure!(missing.is_empty(), "the gate has no test of {missing:?}: add a short one to AGENT_TESTS in {}", file!());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_selection_names_existing_tests_of_every_module() {
        let all = ["one", "disk::two", "disk::three"].map(str::to_owned);
        let error = |selected: &[&str]| check_selection(selected, &all).err().map(|error| error.to_string());
        assert_eq!(error(&["one", "disk::two"]), None);
        assert!(error(&["one", "disk::renamed"]).unwrap().contains("disk::renamed"));
        assert!(error(&["one"]).unwrap().contains("no test of {\"disk\"}"));
    }
}
