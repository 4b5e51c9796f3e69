//! `monitoring`: its files as `promtool` judges them, its refusals, and whether rules, dashboard and manual agree with the code.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use pgha_core::diagnostics::finding::{ENDANGER_RECOVERY, Finding};
use pgha_install::credentials::pki::Pki;
use pgha_install::credentials::secrets::Secrets;
use pgha_install::roles::registry;
use serde_json::Value;
use tempfile::TempDir;

const RULES: &str = include_str!("../../monitoring/pgha.rules.yml");
const RULE_TESTS: &str = include_str!("../../monitoring/pgha.rules.test.yml");
const DASHBOARD: &str = include_str!("../../monitoring/pgha.dashboard.json");

const HOSTS: &str = "hosts = [
    { name = 'db1', address = '192.0.2.1', cluster_address = '10.0.0.1', roles = ['postgres', 'zookeeper'] },
    { name = 'lb1', address = '192.0.2.9', cluster_address = '10.0.0.9', roles = ['haproxy', 'archive'] },
]\n";

/// A control node. The output directory is `out`.
struct Site(TempDir);

impl Site {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn mode(&self, name: &str) -> u32 {
        fs::metadata(self.path(name)).unwrap().permissions().mode() & 0o777
    }

    /// Writes an inventory with the credentials that an installation leaves, and returns HAProxy's password.
    fn install(&self, name: &str, sections: &str) -> String {
        let (path, text) = (self.path(name), format!("{HOSTS}{sections}"));
        fs::write(&path, &text).unwrap();
        let cluster = pgha_inventory::parse(name, &text).unwrap();
        Pki::load(&path, &cluster, &registry::certificates(&cluster)).unwrap().save().unwrap();
        let secrets = Secrets::load(&path, &cluster).unwrap();
        secrets.save().unwrap();
        secrets.get("haproxy_stats_password").to_owned()
    }

    /// Runs the verb, checks its exit status, and returns its output.
    fn run(&self, arguments: &str, status: i32) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
        output(command.args(["monitoring", "--into", "out"]).args(arguments.split(' ')), self.0.path(), status)
    }

    fn check_config(&self, config: &str) -> String {
        fs::write(self.path("prometheus.yml"), config).unwrap();
        output(Command::new("promtool").args(["check", "config", "prometheus.yml"]), self.0.path(), 0)
    }
}

fn output(command: &mut Command, directory: &Path, status: i32) -> String {
    let output = command.current_dir(directory).output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}; promtool is in the package prometheus"));
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{command:?}\n{text}");
    text
}

/// The entries for `prometheus.yml` in the verb's output.
fn printed_config(output: &str) -> &str {
    output.split("\n\n").find(|paragraph| paragraph.starts_with("rule_files:")).unwrap()
}

/// The name and the text of each alert.
fn alerts() -> impl Iterator<Item = (&'static str, &'static str)> {
    RULES.split("- alert: ").skip(1).map(|rule| rule.split_once('\n').unwrap())
}

/// The words of the rules' and the dashboard's queries that start with one of the prefixes.
fn metrics(prefixes: &[&str]) -> BTreeSet<&'static str> {
    let words = [RULES, DASHBOARD].map(|text| text.split(|char: char| !char.is_ascii_alphanumeric() && char != '_'));
    words.into_iter().flatten().filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix))).collect()
}

#[test]
fn the_rules_pass_their_unit_tests() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("monitoring");
    output(Command::new("promtool").args(["test", "rules", "pgha.rules.test.yml"]), &directory, 0);
}

#[test]
fn each_alert_has_a_severity_tests_and_its_own_section_of_the_manual() {
    let guide = include_str!("../../../../docs/guides/alerts.md");
    for (name, rule) in alerts() {
        let link = format!("alerts.md#{}", name.to_lowercase());
        let severity =
            ["critical", "warning", "info"].into_iter().find(|it| rule.contains(&format!("severity: {it}\n")));
        assert!(rule.contains("summary: ") && rule.contains(&format!("/docs/guides/{link}\"\n")), "{name}");
        let group = guide.split("\n## ").find(|group| group.contains(&format!("\n### {name}\n")));
        let heading = group.and_then(|group| group.lines().next()).map(str::to_lowercase);
        assert_eq!(heading.as_deref(), Some(severity.unwrap()), "{name} has no section under its severity");
        let is_quiet = |line: &str| line.contains(&format!("alertname: {name},")) && line.contains("exp_alerts: []");
        assert!(RULE_TESTS.lines().any(is_quiet) && RULE_TESTS.contains(&format!("{link}\n")), "{name} lacks a test");
    }
    assert_eq!(alerts().count(), guide.matches("\n### Pgha").count());
}

/// The agent's test `released_metrics` checks that it exports everything on that list.
#[test]
fn the_agent_exports_every_metric_that_is_queried() {
    let exported: BTreeSet<_> = include_str!("../../../pgha-interface/released/metrics.txt").lines().collect();
    let queried = metrics(&["pgha_", "patroni_"]);
    assert!(queried.len() > 30 && queried.is_subset(&exported), "{:?}", queried.difference(&exported));
}

#[test]
fn haproxy_exports_every_metric_that_is_queried() {
    let site = Site::new();
    let (directory, socket) = (site.0.path(), site.path("socket"));
    let config = format!(
        "defaults\n mode http\nfrontend f\n bind unix@{0}\n http-request use-service prometheus-exporter\n\
         backend b\n server s unix@{0}\n",
        socket.display()
    );
    fs::write(site.path("haproxy.cfg"), config).unwrap();
    // In daemon mode it returns once it listens.
    output(Command::new("/usr/sbin/haproxy").args(["-D", "-f", "haproxy.cfg", "-p", "pid"]), directory, 0);
    let scraped = Command::new("curl").arg("--unix-socket").arg(&socket).arg("http://localhost/metrics").output();
    output(Command::new("sh").args(["-c", "kill $(cat pid)"]), directory, 0);
    let text = String::from_utf8(scraped.unwrap().stdout).unwrap();
    let exported: BTreeSet<_> = text.lines().filter_map(|line| Some(line.split_once('{')?.0)).collect();
    let queried = metrics(&["haproxy_"]);
    assert!(!queried.is_empty() && queried.is_subset(&exported), "{:?}", queried.difference(&exported));
}

#[test]
fn rules_name_existing_findings_and_cover_those_that_endanger_recovery() {
    let rules: String = RULES.lines().filter(|line| !line.contains("pgha_reason")).collect();
    let codes = |operators: &[&str]| -> BTreeSet<&str> {
        let lists = operators.iter().flat_map(|operator| rules.split(operator).skip(1));
        lists.flat_map(|rest| rest.split('"').next().unwrap().split('|')).collect()
    };
    let (own_alert, excluded) = (codes(&["code=\"", "code=~\""]), codes(&["code!~\""]));
    let known: BTreeSet<_> = Finding::TABLE.iter().map(|row| row.0).collect();
    assert!(excluded.is_subset(&known), "{:?}", excluded.difference(&known));
    assert!(own_alert.is_subset(&excluded), "these would fire twice: {:?}", own_alert.difference(&excluded));
    assert_eq!(ENDANGER_RECOVERY.iter().find(|code| !own_alert.contains(*code)), None);
}

#[test]
fn the_queries_of_the_dashboard_are_valid_and_follow_its_variables() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    let mut rules = String::from("groups:\n- name: dashboard\n  rules:\n");
    for panel in dashboard["panels"].as_array().unwrap().iter().filter(|panel| panel["type"] != "row") {
        assert_eq!(panel["datasource"]["uid"], "${datasource}", "{panel}");
        for target in panel["targets"].as_array().unwrap() {
            let query = target["expr"].as_str().unwrap();
            assert!(query.contains("scope=\"$cluster\""), "{query}");
            let query = Value::from(query.replace("$__rate_interval", "1m").replace("$__range", "1h"));
            rules.push_str(&format!(
                "  - {{record: panel{}{}, expr: {query}}}\n",
                panel["id"],
                target["refId"].as_str().unwrap()
            ));
        }
    }
    let site = Site::new();
    fs::write(site.path("rules.yml"), rules).unwrap();
    output(Command::new("promtool").args(["check", "rules", "rules.yml"]), site.0.path(), 0);
}

/// The panel shows the name of a series, so Grafana leaves it blank without one.
#[test]
fn the_primary_panel_has_a_series_named_none_without_a_primary() {
    let test = r#"tests:
- interval: 1m
  input_series:
  - {series: 'pgha_leader{job="pgha", scope="main", name="db1"}', values: 1 0}
  promql_expr_test:
  - {expr: QUERY, eval_time: 0m, exp_samples: [{labels: 'pgha_leader{job="pgha", scope="main", name="db1"}', value: 1}]}
  - {expr: QUERY, eval_time: 1m, exp_samples: [{labels: '{name="none"}', value: 0}]}
"#;
    let (site, dashboard) = (Site::new(), serde_json::from_str::<Value>(DASHBOARD).unwrap());
    let query = dashboard["panels"][0]["targets"][0]["expr"].to_string().replace("$cluster", "main");
    fs::write(site.path("test.yml"), test.replace("QUERY", &query)).unwrap();
    output(Command::new("promtool").args(["test", "rules", "test.yml"]), site.0.path(), 0);
}

#[test]
fn the_restore_test_panels_show_the_newest_test_of_each_repository() {
    let test = r#"tests:
- interval: 1m
  input_series:
  - {series: 'pgha_restore_test_time{job="pgha", scope="main", name="db1"}', values: 1 4 5}
  - {series: 'pgha_restore_test_passed{job="pgha", scope="main", name="db1"}', values: 1 1 0}
  - {series: 'pgha_restore_test_repository_time{job="pgha", scope="main", name="db1", repository="1"}', values: _ 4 4}
  - {series: 'pgha_restore_test_repository_passed{job="pgha", scope="main", name="db1", repository="1"}', values: _ 1 1}
  - {series: 'pgha_restore_test_repository_time{job="pgha", scope="main", name="db1", repository="2"}', values: _ 3 3}
  - {series: 'pgha_restore_test_repository_passed{job="pgha", scope="main", name="db1", repository="2"}', values: _ 0 0}
  # A standby knows only an older failure.
  - {series: 'pgha_restore_test_time{job="pgha", scope="main", name="db2"}', values: _ 2 2}
  - {series: 'pgha_restore_test_passed{job="pgha", scope="main", name="db2"}', values: _ 0 0}
  - {series: 'pgha_restore_test_repository_time{job="pgha", scope="main", name="db2", repository="1"}', values: _ 2 2}
  - {series: 'pgha_restore_test_repository_passed{job="pgha", scope="main", name="db2", repository="1"}', values: _ 0 0}
  promql_expr_test:
  # An earlier release names no repository.
  - expr: RESULT
    eval_time: 0m
    exp_samples:
    - {labels: '{repository="unknown"}', value: 1}
  - expr: RESULT
    eval_time: 1m
    exp_samples:
    - {labels: '{repository="1"}', value: 1}
    - {labels: '{repository="2"}', value: 0}
  # The newest test failed before it chose a repository.
  - expr: RESULT
    eval_time: 2m
    exp_samples:
    - {labels: '{repository="1"}', value: 1}
    - {labels: '{repository="2"}', value: 0}
    - {labels: '{repository="unknown"}', value: 0}
  - expr: STARTED
    eval_time: 1m
    exp_samples:
    - {labels: '{repository="1"}', value: 4000}
    - {labels: '{repository="2"}', value: 3000}
  - expr: STARTED
    eval_time: 2m
    exp_samples:
    - {labels: '{repository="1"}', value: 4000}
    - {labels: '{repository="2"}', value: 3000}
    - {labels: '{repository="unknown"}', value: 5000}
"#;
    let (site, dashboard) = (Site::new(), serde_json::from_str::<Value>(DASHBOARD).unwrap());
    let query = |title: &str| {
        let panel = dashboard["panels"].as_array().unwrap().iter().find(|panel| panel["title"] == title).unwrap();
        panel["targets"][0]["expr"].to_string().replace("$cluster", "main")
    };
    let test = test.replace("RESULT", &query("Restore test result")).replace("STARTED", &query("Last restore test"));
    fs::write(site.path("test.yml"), test).unwrap();
    output(Command::new("promtool").args(["test", "rules", "test.yml"]), site.0.path(), 0);
}

/// Without a mapping for null, Grafana gives missing data the color of the lowest threshold.
#[test]
fn missing_data_is_never_green() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    for panel in dashboard["panels"].as_array().unwrap().iter().filter(|panel| panel["type"] == "stat") {
        let field = &panel["fieldConfig"]["defaults"];
        let mapping = field["mappings"].as_array().into_iter().flatten().find(|it| it["options"]["match"] == "null");
        let style = mapping.map_or(&field["thresholds"]["steps"][0], |it| &it["options"]["result"]);
        assert_ne!(style["color"], "green", "{}", panel["title"]);
    }
}

#[test]
fn prometheus_accepts_what_is_printed_and_only_a_private_file_has_the_password() {
    let site = Site::new();
    let password = site.install("a.toml", "");
    let plan = site.run("a.toml --plan --check", 3);
    assert!(plan.contains("create out/main/haproxy.password (mode 0600)") && !site.path("out").exists(), "{plan}");
    let printed = site.run("a.toml", 0);
    let checked = site.check_config(printed_config(&printed));
    assert!(
        checked.contains(&format!("{} rules found", alerts().count())) && !checked.contains("WARNING"),
        "{checked}"
    );
    site.check_config(&site.read("out/main/scrape.yml"));
    assert_eq!(
        (site.read("out/main/haproxy.password"), site.mode("out/main/haproxy.password")),
        (password.clone(), 0o600)
    );
    assert!(![printed, site.read("out/main/scrape.yml")].iter().any(|text| text.contains(&password)));
    let secrets: toml::Table = toml::from_str(&site.read("a.secrets.toml")).unwrap();
    let read_only = pgha_client::read_only::password(secrets["rest_password"].as_str().unwrap());
    assert_eq!((site.read("out/main/agents.password"), site.mode("out/main/agents.password")), (read_only, 0o600));
    assert_eq!(site.read("out/main/ca.crt"), site.read("a.pki/ca.crt"));
    assert!(site.read("out/main/agents.yml").contains("192.0.2.1:8008"));
    assert!(site.read("out/main/balancers.yml").contains("192.0.2.9:7000"));
    site.run("a.toml --plan --check", 0);
    let events = site.run("a.toml --json --cluster-addresses --installed-at /srv/p/", 0);
    assert!(events.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "{events}");
    assert!(site.read("out/main/agents.yml").contains("10.0.0.1:8008"));
    assert!(site.read("out/main/scrape.yml").contains("ca_file: \"/srv/p/main/ca.crt\""));
}

#[test]
fn a_client_certificate_exists_while_the_agents_require_one() {
    let site = Site::new();
    site.install("a.toml", "[rest]\nverify_client = 'required'\n");
    site.check_config(printed_config(&site.run("a.toml", 0)));
    assert!(site.read("out/main/scrape.yml").contains("key_file"));
    assert_eq!(site.mode("out/main/client.key"), 0o600);
    site.run("a.toml --plan --check", 0);
    fs::set_permissions(site.path("out/main/client.key"), Permissions::from_mode(0o644)).unwrap();
    assert!(!site.run("a.toml", 0).contains("PRIVATE KEY"));
    assert_eq!(site.mode("out/main/client.key"), 0o600);
    site.install("a.toml", "");
    site.run("a.toml", 0);
    assert!(!site.path("out/main/client.key").exists());
}

#[test]
fn clusters_of_the_same_name_share_a_prometheus_under_different_scopes() {
    let site = Site::new();
    site.install("a.toml", "");
    site.install("b.toml", "");
    let first = site.run("a.toml", 0);
    assert!(site.run("b.toml", 1).contains("--scope"));
    let second = site.run("b.toml --scope staging", 0);
    let jobs = printed_config(&second).split_once("scrape_configs:").unwrap().1;
    site.check_config(&format!("{}{jobs}", printed_config(&first)));
    assert_eq!(site.read("out/main/ca.crt"), site.read("a.pki/ca.crt"));
    assert!(site.read("out/staging/agents.yml").contains("scope: \"staging\""));
}

#[test]
fn edited_rules_are_saved_and_foreign_files_are_left_alone() {
    let site = Site::new();
    site.install("a.toml", "");
    site.run("a.toml", 0);
    let edited = RULES.replace("for: 1h", "for: 4h");
    fs::write(site.path("out/pgha.rules.yml"), &edited).unwrap();
    site.run("a.toml --docs-url https://example.org/pgha/", 0);
    assert_eq!(site.read("out/pgha.rules.yml.old"), edited);
    assert!(site.read("out/pgha.rules.yml").contains("\"https://example.org/pgha/guides/alerts.md#pghanoprimary\""));
    for file in ["out/pgha.dashboard.json", "out/main/scrape.yml"] {
        fs::write(site.path(file), "mine").unwrap();
        assert!(site.run("a.toml", 1).contains(&format!("{file} was not written by this command")));
        assert_eq!(site.read(file), "mine");
    }
}

#[test]
fn a_request_that_cannot_work_writes_nothing() {
    let site = Site::new();
    fs::write(site.path("new.toml"), HOSTS).unwrap();
    site.install("a.toml", "[haproxy]\nstats_networks = ['10.1.0.0/16']\n");
    for (arguments, status, message) in [
        ("new.toml", 1, "new.secrets.toml is missing"),
        ("a.toml --from 10.2.0.1", 1, "Add \"10.2.0.1/32\""),
        ("a.toml --installed-at pgha", 2, "absolute"),
        ("a.toml --installed-at /etc/*", 2, "cannot use the path"),
        ("a.toml --docs-url https://example.org/{{.}}", 2, "--docs-url"),
        ("a.toml --scope ../up", 2, "not a valid"),
        ("a.toml --interval 60", 2, "--interval"),
    ] {
        let output = site.run(arguments, status);
        assert!(output.contains(message) && !site.path("out").exists(), "{arguments}: {output}");
    }
    site.run("a.toml --from 10.1.0.1", 0);
}

/// The files that `git add -A` stages.
fn staged(site: &Site) -> String {
    let script =
        "export GIT_CONFIG_GLOBAL=/dev/null; rm -rf .git && git init -q --template= && git add -A && git ls-files";
    output(Command::new("sh").args(["-c", script]).env_clear().env("PATH", "/usr/bin:/bin"), site.0.path(), 0)
}

#[test]
fn git_stages_no_credential_nor_a_copy_of_one() {
    let site = Site::new();
    let own = b"# caf\xE9\r\n!*.toml\r\nnotes.txt";
    fs::write(site.path(".gitignore"), own).unwrap();
    site.install("a.toml", "[rest]\nverify_client = 'required'\n");
    site.run("a.toml", 0);
    let copies = "for copy in a.secrets.toml.old a.secrets.toml~ .a.secrets.toml.swp .tmpA1b2C3 notes.txt; do \
                  cp a.secrets.toml $copy; done; cp -r a.pki copy; tar cf a.pki.tar a.pki";
    output(Command::new("sh").args(["-c", copies]), site.0.path(), 0);
    let expected = ".gitignore a.toml out/main/.gitignore out/main/agents.yml out/main/balancers.yml out/main/ca.crt \
                    out/main/client.crt out/main/scrape.yml out/pgha.dashboard.json out/pgha.rules.yml ";
    assert_eq!(staged(&site).replace('\n', " "), expected);

    let written = fs::read(site.path(".gitignore")).unwrap();
    site.install("b.toml", "");
    assert!(written.starts_with(own) && fs::read(site.path(".gitignore")).unwrap() == written);
}

#[test]
fn a_run_protects_the_files_that_an_earlier_version_wrote() {
    let (site, name) = (Site::new(), "#a [1].toml");
    site.install(name, "");
    let earlier = "mkdir out; cp *.secrets.toml out/haproxy.password; touch other.log '#a [1].log.old'; \
                   find . -name .gitignore -delete; echo notes.txt >shared; ln -s shared .gitignore; \
                   mkdir keys; touch notes.txt keys/id keys/id.pub; echo secret | tee 'source ' >sudo";
    output(Command::new("sh").args(["-c", earlier]), site.0.path(), 0);
    // A port of this test's own, which closes each connection.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let text = format!(
        "ssh = {{ port = {port}, known_hosts = '{}', key = 'keys/id' }}\n\
         standby_cluster = {{ hosts = ['127.0.0.1:{port}'], password_file = 'source ', sslmode = 'require' }}\n\
         hosts = [{{ name = 'db1', address = '127.0.0.1', roles = ['postgres', 'zookeeper', 'archive'] }}]",
        site.path("known_hosts").display()
    );
    fs::write(site.path(name), text).unwrap();
    let programs = tempfile::tempdir().unwrap();
    for program in ["pgha-agent", "pgha-guard", "pghactl"] {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_pgha-install"), programs.path().join(program)).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
    output(command.args([name, "--sudo-password-file", "sudo", "--programs"]).arg(programs.path()), site.0.path(), 1);
    assert_eq!(staged(&site), format!("{name}\n.gitignore\nkeys/id.pub\nother.log\nshared\n"));
    assert_eq!(fs::read_to_string(site.path("shared")).unwrap(), "notes.txt\n");
}
