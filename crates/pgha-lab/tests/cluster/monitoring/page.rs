//! The status page in a real browser: healthy, with markup in a finding, with stale data, and during a failover.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::{Cluster, Complete};
use pgha_lab::wait::until;
use pgha_lab::{Direction, Host, faults, rest};

use super::browser::Browser;
use crate::site::Site;

const TIMEOUT: Duration = Duration::from_secs(60);
const REST_PORT: u16 = 8008;
const DESKTOP_WIDTH: u64 = 1440;
const PHONE_WIDTH: u64 = 390;

/// How many open pages are simulated, and how many requests each sends, one per second.
const PAGES: u32 = 100;
const POLLS: u32 = 5;

/// How much the pages may add to the median time of a health check, and to the agent's resident memory.
const EXTRA_LATENCY: Duration = Duration::from_millis(20);
const EXTRA_KIB: u64 = 1024;

const MARKUP: &str = "<img id=injected src=x onerror=alert(1)></p><script>alert(2)</script>";

/// The page is loaded once, from the asynchronous standby, and must follow all later changes by itself.
pub(crate) fn in_browser(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    faults::leave_zookeeper_alone(cluster)?;
    let members = cluster.await_complete(TIMEOUT)?;
    await_backup(&cluster.host(&members.sync)?)?;
    let host = cluster.host(&members.other)?;
    let agent = &host;
    let alone = health_check_times(agent)?;
    let before = resident_kib(&host)?;

    let into = site.file("for-browser");
    let said = site.order("monitoring", &["--into", &into.to_string_lossy()])?;
    ensure!(said.code == Some(0), "{}", said.text);
    let password = std::fs::read_to_string(into.join("main/agents.password"))?;
    let url = format!("https://monitoring:{password}@{}:{REST_PORT}/ui", host.address());
    let browser = &mut Browser::open(site.lab, &url)?;
    healthy(browser, &members)?;
    browser.evaluate("window.loadedOnce = true")?;
    let one_page = resident_kib(&host)?;
    let crowded = with_many_pages(agent, || health_check_times(agent))?;
    let many_pages = resident_kib(&host)?;
    let note = format!(
        "agent: {before} KiB before, {one_page} KiB with 1 page, {many_pages} KiB with {PAGES}; health check, median and \
         maximum: {alone:.1?} without pages, {crowded:.1?} with {PAGES}"
    );
    ensure!(many_pages < before + EXTRA_KIB && crowded.0 < alone.0 + EXTRA_LATENCY, "{note}");

    markup_stays_text(browser, cluster, &members.sync)?;
    let shown = stale(browser, &host, &members);
    host.heal()?;
    shown?;
    let verdict = failover(browser, cluster, &host)?;
    ensure!(browser.evaluate("window.loadedOnce")? == true, "the page was reloaded");
    Ok(format!("{note}; verdict during the failover: {verdict}"))
}

/// The page would list a backup that completes after it was opened only minutes later.
fn await_backup(host: &Host) -> Result<()> {
    Ok(until("the first backup", TIMEOUT, || {
        let body = rest::get(host, "/pgha/backups", TIMEOUT)?.body;
        Ok(if body.contains("from_lsn") { Ok(()) } else { Err(body) })
    })?)
}

fn await_member(browser: &mut Browser, role: &str, name: &str) -> Result<()> {
    browser.await_text(&format!(".member[data-role={role}] h3"), name, TIMEOUT)
}

fn healthy(browser: &mut Browser, Complete { primary, sync, other }: &Complete) -> Result<()> {
    for (role, name) in [("primary", primary), ("sync", sync), ("async", other)] {
        await_member(browser, role, name)?;
    }
    browser.await_text(".balancers .chip[data-level=ok]", "checks 3 members", TIMEOUT)?;
    browser.await_text(".zookeeper .chip[data-mode=leader]", "leader", TIMEOUT)?;
    browser.await_text("#backups td", "Full", TIMEOUT)?;
    browser.await_text("#backups .range", "From", TIMEOUT)?;
    // Earlier sections may have left findings that last for an hour, such as a crash of PostgreSQL.
    let verdict = "#verdict[data-level=ok], body:has(.finding code) #verdict[data-level=warning]";
    browser.await_text(verdict, &format!("{primary} is the primary"), TIMEOUT)?;
    // A resource inherits the password in the page's URL, which the origin lacks.
    let local = "performance.getEntriesByType('resource').map(it => new URL(it.name))\
                 .every(it => it.origin === location.origin && it.pathname.startsWith('/ui/'))";
    ensure!(browser.evaluate(local)? == true, "the page has loaded a resource from elsewhere");
    browser.resize(PHONE_WIDTH, 800)?;
    let width = browser.evaluate("document.documentElement.scrollWidth")?;
    ensure!(width == PHONE_WIDTH, "the page is {width} pixels wide on a phone");
    browser.screenshot("phone", PHONE_WIDTH)?;
    browser.screenshot("healthy", DESKTOP_WIDTH)
}

/// The finding comes from another member than the one that serves the page.
fn markup_stays_text(browser: &mut Browser, cluster: &Cluster<'_>, member: &str) -> Result<()> {
    let alter_system = |change: &str| {
        cluster.ask(member, &format!("ALTER SYSTEM {change}"))?;
        cluster.ask(member, "SELECT pg_reload_conf()")
    };
    alter_system(&format!("SET syslog_ident = '{MARKUP}'"))?;
    let shown = browser.await_text(".finding", MARKUP, TIMEOUT).and_then(|()| {
        browser.await_text(".finding .advice", "ALTER SYSTEM RESET", TIMEOUT)?;
        browser.evaluate("document.querySelectorAll('main img, main script').length")
    });
    alter_system("RESET syslog_ident")?;
    ensure!(shown? == 0, "a finding was parsed as HTML");
    Ok(())
}

/// First the agent loses ZooKeeper, then the browser loses the agent.
fn stale(browser: &mut Browser, host: &Host, members: &Complete) -> Result<()> {
    let banner = "[data-stale=true] #verdict";
    host.cut_partly(Direction::Both, &[&members.primary, &members.sync])?;
    browser.await_text(banner, "cannot reach ZooKeeper", TIMEOUT)?;
    host.cut()?;
    browser.await_text(banner, "is unreachable", TIMEOUT)?;
    await_member(browser, "primary", &members.primary)?;
    browser.screenshot("stale", DESKTOP_WIDTH)?;
    host.heal()?;
    browser.await_text("[data-stale=false] #freshness", "Live", TIMEOUT)
}

/// Returns the verdict at the time when the page first shows the failure.
///
/// An early failover can end between two updates of the page, so this one waits for the lease to expire.
fn failover(browser: &mut Browser, cluster: &Cluster<'_>, host: &Host) -> Result<String> {
    let Complete { primary, sync, .. } = cluster.await_complete(TIMEOUT)?;
    ensure!(primary != host.name(), "{primary}, which serves the page, has become the primary");
    browser.await_text(".member[data-role=primary] .note", "Running as the primary", TIMEOUT)?;
    host.run("pghactl config set early_failover=false")?;
    let failed = cluster.host(&primary)?;
    failed.power_off()?;
    let mut watch = || {
        browser.await_text(".member[data-level=critical] h3", &primary, TIMEOUT)?;
        let verdict = browser.evaluate("document.querySelector('#verdict strong').textContent")?;
        ensure!(verdict != "Healthy", "the verdict ignores the failed primary");
        browser.screenshot("failover", DESKTOP_WIDTH)?;
        await_member(browser, "primary", &sync)?;
        browser.await_text("#verdict", &format!("{sync} is the primary; {primary} is unavailable"), TIMEOUT)?;
        browser.await_text(".switch:first-child b", &sync, TIMEOUT)?;
        browser.screenshot("degraded", DESKTOP_WIDTH)?;
        Ok(verdict.to_string())
    };
    let shown = watch();
    failed.power_on()?;
    cluster.await_complete(2 * TIMEOUT)?;
    host.run("pghactl config set early_failover=null")?;
    let verdict = shown?;
    browser.await_text(&format!(".member[data-name={primary}] dd"), "streaming", TIMEOUT)?;
    browser.screenshot("recovered", DESKTOP_WIDTH)?;
    Ok(verdict)
}

fn get(agent: &Host, path: &str) -> Result<()> {
    let response = rest::get(agent, path, Duration::from_secs(3))?;
    ensure!(response.status == 200, "GET {path}: {response:?}");
    Ok(())
}

/// The median and the maximum, including the TLS handshake.
fn health_check_times(agent: &Host) -> Result<(Duration, Duration)> {
    let mut times = Vec::new();
    for _ in 0..60 {
        thread::sleep(Duration::from_millis(50));
        let started = Instant::now();
        get(agent, "/replica")?;
        times.push(started.elapsed());
    }
    times.sort_unstable();
    let median = pgha_lab::median(times.iter().map(Duration::as_secs_f64)).unwrap_or_default();
    Ok((Duration::from_secs_f64(median), times[times.len() - 1]))
}

/// Runs `measure` while threads poll the agent as open pages do.
fn with_many_pages<T>(agent: &Host, measure: impl FnOnce() -> Result<T>) -> Result<T> {
    let second = Duration::from_secs(1);
    thread::scope(|scope| {
        let poll = move |page: u32| {
            thread::sleep(second * page / PAGES);
            (0..POLLS).try_for_each(|_| get(agent, "/ui/status").map(|()| thread::sleep(second)))
        };
        let pages: Vec<_> = (0..PAGES).map(|page| scope.spawn(move || poll(page))).collect();
        thread::sleep(second);
        let measured = measure();
        for page in pages {
            page.join().ok().context("a simulated page has panicked")??;
        }
        measured
    })
}

fn resident_kib(host: &Host) -> Result<u64> {
    let status = host.run("cat /proc/$(systemctl show --property=MainPID --value pgha-agent)/status")?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse().ok());
    kib.with_context(|| format!("no VmRSS in {status}"))
}
