//! The program itself against agents that are played by this test: what it prints, what it asks for, how it ends.

#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::fs;
use std::io::{BufRead as _, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};
use std::thread;

/// Requests that an agent has seen, head and body.
type Seen = Arc<Mutex<Vec<String>>>;

/// Plays an agent: `answer` gives status and body for a request line such as `GET /cluster`.
fn agent(answer: impl Fn(&str) -> (u16, String) + Send + 'static) -> (String, Seen) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let seen = Seen::default();
    let log = Arc::clone(&seen);
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let request = read_request(&mut stream);
            let line = request.split(" HTTP/").next().unwrap().to_owned();
            log.lock().unwrap().push(request);
            let (status, body) = answer(&line);
            let remark = if line == "PATCH /config" { "pgha-remark: worth a word\r\n" } else { "" };
            let head = format!("HTTP/1.1 {status} X\r\n{remark}content-length: {}\r\n\r\n", body.len());
            stream.write_all((head + &body).as_bytes()).unwrap();
        }
    });
    (address, seen)
}

fn read_request(stream: &mut TcpStream) -> String {
    let mut seen = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        let text = String::from_utf8_lossy(&seen).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            if body.len() >= length.map_or(0, |length| length.parse().unwrap()) {
                return text;
            }
        }
        let count = stream.read(&mut buffer).unwrap();
        assert!(count > 0, "the client hung up after: {text}");
        seen.extend_from_slice(&buffer[..count]);
    }
}

/// An address at which nobody listens.
fn nobody() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().to_string()
}

fn cluster(leader: &str) -> String {
    let member = |name: &str, host: u8| {
        let (role, rest) = if name == leader {
            ("leader", "")
        } else {
            ("sync_standby", r#","receive_lsn":"0/5","receive_lag":0,"replay_lsn":"0/5","replay_lag":0"#)
        };
        format!(
            r#"{{"name":"{name}","role":"{role}","state":"running","host":"10.0.0.{host}","port":5432,"timeline":3{rest}}}"#
        )
    };
    format!(r#"{{"members":[{},{}],"scope":"main"}}"#, member("db1", 1), member("db2", 2))
}

const STATUS: &str = r#"{"state":"running","role":"primary","server_version":150008,"dcs_last_seen":7,
    "database_system_identifier":"42","patroni":{"version":"4.1.4","scope":"main","name":"db1"}}"#;

const REQUESTS: &str = r#"[{"at":"2026-01-01T09:59:59.1Z","member":"db2","action":"switchover candidate=db1",
    "operator":"ada@db2","credential":"password","address":"10.0.0.2","status":200}]"#;

/// A cluster at rest.
fn calm(line: &str) -> (u16, String) {
    match line {
        "GET /cluster" => (200, cluster("db1")),
        "GET /patroni" => (200, STATUS.to_owned()),
        "GET /config" => (200, r#"{"ttl":30,"synchronous_mode":true}"#.to_owned()),
        _ => (404, "not played".to_owned()),
    }
}

/// A directory with `pghactl.toml` and `secrets.toml`; removed at the end.
struct Home(PathBuf);

impl Home {
    fn new(test: &str, agents: &[String]) -> Self {
        let path = std::env::temp_dir().join(format!("pghactl-{test}-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        let secrets = path.join("secrets.toml");
        fs::write(&secrets, "superuser_password = \"a\"\nrest_username = \"admin\"\nrest_password = \"secret\"\n")
            .unwrap();
        let file = format!("cluster = \"main\"\nagents = {agents:?}\nsecrets_file = \"{}\"\n", secrets.display());
        fs::write(path.join("pghactl.toml"), file).unwrap();
        Self(path)
    }

    fn run(&self, arguments: &[&str]) -> Outcome {
        run(Command::new(env!("CARGO_BIN_EXE_pghactl"))
            .arg("--config")
            .arg(self.0.join("pghactl.toml"))
            .args(arguments))
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        // A directory left behind in /tmp is no reason to fail.
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// How the program ended.
#[derive(Debug)]
struct Outcome {
    code: i32,
    out: String,
    err: String,
}

fn run(command: &mut Command) -> Outcome {
    let Output { status, stdout, stderr } =
        command.env_remove("PGHACTL_CONFIG").stdin(std::process::Stdio::null()).output().unwrap();
    Outcome {
        code: status.code().unwrap(),
        out: String::from_utf8(stdout).unwrap(),
        err: String::from_utf8(stderr).unwrap(),
    }
}

#[test]
fn released_exit_codes() {
    let home = Home::new("released-exit-codes", &[agent(calm).0]);
    let cases = [
        ("success", home.run(&["list"])),
        ("no agent responds", home.run(&["list", "--agent", &nobody()])),
        ("request rejected", home.run(&["pause"])),
        ("invalid command line", home.run(&["list", "--no-such-flag"])),
        ("invalid configuration", Home::new("released-no-agents", &[]).run(&["list"])),
    ];
    pgha_interface::check("pghactl-exit-codes", cases.map(|(case, outcome)| format!("{} {case}", outcome.code)));
}

/// YAML and TSV use the same column names. `why` passes on `GET /pgha` and `GET /cluster`, whose optional keys have their own list.
#[test]
fn released_json_keys() {
    let unreachable = nobody();
    let (address, _) = agent(move |line| {
        let body = match line {
            "GET /cluster" => serde_json::json!({"scope": "main", "members": [{
                "name": "db2", "role": "replica", "state": "streaming", "api_url": format!("http://{unreachable}/patroni"),
                "host": "10.0.0.2", "port": 5432, "timeline": 2, "tags": {"nosync": true},
                "receive_lsn": "0/5", "receive_lag": 0, "replay_lsn": "0/5", "replay_lag": 0,
                "pending_restart": true, "pending_restart_reason": {"port": {"old_value": "1", "new_value": "2"}},
                "scheduled_restart": {"schedule": "2026-01-01T10:00:00+00:00"},
            }]}),
            "GET /pgha" => serde_json::json!({
                "name": "db1", "reason": "", "code": "leading", "since": "2026-01-01T10:00:00+00:00", "watchdog": "armed",
                "takeover": {"epoch": 2, "at": "2026-01-01T10:00:00+00:00", "steps": [["leading", 1]]},
            }),
            "GET /pgha/requests" => serde_json::from_str(REQUESTS).unwrap(),
            "GET /history" => serde_json::json!([[1, 5, "promoted", "2026-01-01T10:00:00+00:00", "db1"]]),
            other => return calm(other),
        };
        (200, body.to_string())
    });
    let home = Home::new("released-json-keys", &[address]);
    let mut entries = Vec::new();
    for command in [&["list"][..], &["history"], &["history", "--timing"], &["history", "--requests"], &["why"]] {
        let outcome = home.run(&[command, &["--format", "json"]].concat());
        assert!(outcome.out.starts_with('['), "{command:?}: {outcome:?}");
        let keys = pgha_interface::json_keys(&serde_json::from_str(&outcome.out).unwrap());
        // Deeper keys are data (tags, parameters) or part of a REST response.
        let columns = keys.iter().filter(|key| key.matches('.').count() == 1);
        entries.extend(columns.map(|key| format!("{} {key}", command.join(" "))));
    }
    pgha_interface::check("pghactl-json", entries);
}

#[test]
fn list_names_the_agents_that_are_silent() {
    let (up, _) = agent(calm);
    let down = nobody();
    let home = Home::new("list", &[down.clone(), up]);
    let outcome = home.run(&["list"]);
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(outcome.out.starts_with("+ Cluster: main (42) "), "{outcome:?}");
    assert!(
        outcome
            .out
            .contains("| db2    | 10.0.0.2 | Sync Standby | running |  3 |         0/5 |   0 |        0/5 |   0 |"),
        "{outcome:?}"
    );
    assert!(outcome.err.contains(&format!("{down}: connection refused")), "{outcome:?}");
}

#[test]
fn list_believes_the_agent_that_heard_from_zookeeper_last() {
    let (stale, _) = agent(|line| match line {
        "GET /cluster" => (200, cluster("db2")),
        "GET /patroni" => (200, STATUS.replace(":7,", ":6,")),
        _ => (404, String::new()),
    });
    let (fresh, _) = agent(calm);
    let home = Home::new("stale", &[stale, fresh]);
    let outcome = home.run(&["list", "--format", "tsv"]);
    assert!(outcome.out.contains("main\tdb1\t10.0.0.1\tLeader\t"), "{outcome:?}");
}

#[test]
fn list_warns_if_no_agent_reaches_zookeeper() {
    let (cut_off, _) = agent(|line| match line {
        "GET /patroni" => (200, STATUS.replace(r#""dcs_last_seen":7,"#, "")),
        other => calm(other),
    });
    let outcome = Home::new("no-zookeeper", std::slice::from_ref(&cut_off)).run(&["list"]);
    assert!(outcome.code == 0 && outcome.err.contains("this is the last known state"), "{outcome:?}");
    assert_eq!(Home::new("some-zookeeper", &[cut_off, agent(calm).0]).run(&["list"]).err, "");
}

#[test]
fn nobody_answers() {
    let first = nobody();
    let second = std::iter::repeat_with(nobody).find(|it| *it != first).unwrap();
    let home = Home::new("nobody", &[first, second]);
    for arguments in [&["list"][..], &["config", "show"], &["why"], &["version"], &["pause"]] {
        let outcome = home.run(arguments);
        assert_eq!(outcome.code, 1, "{arguments:?}: {outcome:?}");
        assert_eq!(outcome.err.matches("connection refused").count(), 2, "{outcome:?}");
    }
}

#[test]
fn another_clusters_agents_are_refused() {
    let (other, _) = agent(|line| match line {
        "GET /cluster" => (200, cluster("db1").replace("\"main\"", "\"test\"")),
        other => calm(other),
    });
    let outcome = Home::new("other", &[other]).run(&["list"]);
    assert_eq!(outcome.code, 1, "{outcome:?}");
    assert!(outcome.err.contains("belongs to cluster `test`"), "{outcome:?}");
}

#[test]
fn mistakes_in_usage_exit_with_2() {
    let home = Home::new("usage", &[nobody()]);
    for arguments in [
        &["lst"][..],
        &["failover"],
        &["switchover", "--candidate", "a/b"],
        &["config", "set", "pause"],
        &["list", "--format", "xml"],
        &["--agent", "db1", "list"],
        &["restart"],
        &["restart", "db1", "--cluster"],
        &["restart", "--cluster", "--role", "replica"],
        &["restart", "db1", "--settle", "1s"],
    ] {
        let outcome = home.run(arguments);
        assert_eq!(outcome.code, 2, "{arguments:?}: {outcome:?}");
    }
    let missing = run(Command::new(env!("CARGO_BIN_EXE_pghactl")).args(["--config", "/nonexistent/x.toml", "list"]));
    assert_eq!(missing.code, 2, "{missing:?}");
    assert!(missing.err.contains("/nonexistent/x.toml") && missing.err.contains("--agent"), "{missing:?}");

    fs::write(home.0.join("pghactl.toml"), "agents = []\nagent = 1\n").unwrap();
    let mistyped = home.run(&["list"]);
    assert_eq!(mistyped.code, 2, "{mistyped:?}");
    assert!(mistyped.err.contains("unknown field `agent`"), "{mistyped:?}");
}

#[test]
fn without_a_password_nothing_is_sent() {
    let (up, seen) = agent(calm);
    let home = Home::new("password", &[up]);
    fs::remove_file(home.0.join("secrets.toml")).unwrap();
    let outcome = home.run(&["switchover", "--yes"]);
    assert_eq!(outcome.code, 2, "{outcome:?}");
    assert!(outcome.err.contains("secrets.toml: no such file"), "{outcome:?}");
    assert!(seen.lock().unwrap().is_empty());

    fs::write(home.0.join("secrets.toml"), "rest_username = \"admin\"\nrest_password = 5\n").unwrap();
    let outcome = home.run(&["pause"]);
    assert_eq!(outcome.code, 2, "{outcome:?}");
    assert!(outcome.err.contains("expected a string") && !outcome.err.contains("admin"), "{outcome:?}");
}

#[test]
fn a_scheduled_switchover_is_dropped_without_a_question() {
    let (up, seen) = agent(|line| match line {
        "DELETE /switchover" => (200, "scheduled switchover deleted".to_owned()),
        line => calm(line),
    });
    let home = Home::new("cancel", &[up]);
    let outcome = home.run(&["switchover", "--cancel"]);
    assert_eq!((outcome.code, outcome.out.as_str()), (0, "scheduled switchover deleted\n"), "{outcome:?}");
    let sent = seen.lock().unwrap().iter().find(|request| request.starts_with("DELETE")).cloned().unwrap();
    assert!(sent.contains("authorization: Basic "), "{sent}");
    let outcome = home.run(&["switchover", "--cancel", "--candidate", "db2"]);
    assert_eq!(outcome.code, 2, "{outcome:?}");
}

#[test]
fn a_switchover_shows_before_and_after() {
    let done = Arc::new(Mutex::new(false));
    let (up, seen) = agent(move |line| {
        let mut done = done.lock().unwrap();
        match line {
            "POST /switchover" => {
                *done = true;
                (200, "Successfully switched over to \"db2\"".to_owned())
            }
            "GET /cluster" if *done => (200, cluster("db2")),
            other => calm(other),
        }
    });
    let home = Home::new("switchover", &[up]);
    let outcome = home.run(&["switchover", "--candidate", "db2", "--yes"]);
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let (before, after) = outcome.out.split_once("Successfully switched over to \"db2\"\n").unwrap();
    assert!(before.contains("| db1    | 10.0.0.1 | Leader "), "{before}");
    assert!(after.contains("| db2    | 10.0.0.2 | Leader "), "{after}");
    let requests = seen.lock().unwrap();
    let request = requests.iter().find(|request| request.starts_with("POST")).unwrap();
    assert!(request.ends_with(r#"{"leader":"db1","candidate":"db2"}"#), "{request}");
    assert!(request.contains("authorization: Basic YWRtaW46c2VjcmV0"), "{request}");
}

#[test]
fn a_refusal_is_a_failure() {
    let (up, _) = agent(|line| match line {
        "POST /switchover" | "POST /failover" => (412, "switchover is not possible: no candidate".to_owned()),
        other => calm(other),
    });
    let home = Home::new("refusal", &[up]);
    for arguments in [&["switchover", "--yes"][..], &["failover", "--candidate", "db2", "--yes"]] {
        let outcome = home.run(arguments);
        assert_eq!(outcome.code, 1, "{outcome:?}");
        assert!(outcome.err.contains("412: switchover is not possible: no candidate"), "{outcome:?}");
    }
}

const NOT_DRAINED: &str = "the pooler was not drained in time: pid 4711 is in a transaction";

fn last_post(seen: &Seen) -> String {
    seen.lock().unwrap().iter().rfind(|request| request.starts_with("POST")).unwrap().clone()
}

#[test]
fn a_long_transaction_is_named_and_only_force_overrides_it() {
    let (up, seen) = agent(|line| match line {
        "POST /switchover" => (412, format!("not done: {NOT_DRAINED}")),
        other => calm(other),
    });
    let home = Home::new("long-transaction", &[up]);
    let outcome = home.run(&["switchover", "--yes"]);
    assert_eq!(outcome.code, 1, "{outcome:?}");
    assert!(outcome.err.contains(&format!("the switchover was refused: {NOT_DRAINED}\n")), "{outcome:?}");
    assert!(outcome.err.contains("add --force"), "{outcome:?}");
    assert!(last_post(&seen).ends_with(r#"{"leader":"db1"}"#));
    // As in patronictl, --force also skips the prompt.
    home.run(&["switchover", "--force"]);
    assert!(last_post(&seen).ends_with(r#"{"leader":"db1","force":true}"#));
}

/// One that serves without ZooKeeper: by its own word, or by that of a member that has promised it not to lead.
#[test]
fn nobody_is_made_leader_beside_a_primary() {
    let own = r#""name":"db1","code":"failsafe","lease_ms":4000"#;
    let promised = r#""name":"db3","code":"promised","lease_ms":null,"promised":["db1",2500]"#;
    for (case, (leader, status)) in [("nobody", own), ("db3", own), ("nobody", promised)].into_iter().enumerate() {
        let (up, seen) = agent(move |line| match line {
            "GET /cluster" => (200, cluster(leader)),
            "GET /pgha" => {
                let rest = r#""reason":"I am played","since":"2026-01-01T10:00:00+00:00","epoch":7,"watchdog":"off""#;
                (200, format!("{{{status},{rest}}}"))
            }
            other => calm(other),
        });
        let home = Home::new(&format!("beside-{case}"), &[up]);
        let outcome = home.run(&["failover", "--candidate", "db2", "--yes"]);
        assert_eq!(outcome.code, 1, "{outcome:?}");
        assert!(outcome.err.contains("`systemctl stop pgha-agent` on db1"), "{outcome:?}");
        assert!(seen.lock().unwrap().iter().all(|request| request.starts_with("GET")));
    }
}

#[test]
fn what_makes_no_sense_is_not_asked_for() {
    let (up, seen) = agent(calm);
    let home = Home::new("sense", &[up]);
    for (arguments, code, words) in [
        (&["switchover", "--candidate", "db1", "--yes"][..], 1, "is already the primary"),
        (&["switchover", "--candidate", "db9", "--yes"], 1, "its members are: db1, db2"),
        (&["switchover"], 2, "--yes"),
        (&["reinit", "db1", "--yes"], 1, "`pghactl switchover` first"),
        (&["restart", "db2"], 1, "has no valid agent address"),
        (&["config", "set", "synchronous_node_count=0"], 1, "expected an integer of at least 1"),
        (&["config", "set", "sycnhronous_mode=on"], 1, "did you mean `synchronous_mode`?"),
    ] {
        let outcome = home.run(arguments);
        assert_eq!(outcome.code, code, "{outcome:?}");
        assert!(outcome.err.contains(words), "{outcome:?}");
    }
    let changes = seen.lock().unwrap().iter().filter(|request| !request.starts_with("GET")).count();
    assert_eq!(changes, 0);
}

#[test]
fn every_refusal_has_a_line() {
    let (up, _) = agent(|line| match line {
        "PATCH /config" => (400, "a: unknown parameter\nb: `x` is not a boolean".to_owned()),
        other => calm(other),
    });
    let home = Home::new("refusals", &[up]);
    let outcome = home.run(&["config", "set", "postgresql.parameters.a=1", "postgresql.parameters.b=x"]);
    assert_eq!(outcome.code, 1, "{outcome:?}");
    assert!(
        outcome.err.contains("nothing was changed:\n  a: unknown parameter\n  b: `x` is not a boolean\n"),
        "{outcome:?}"
    );
}

#[test]
fn settings_are_changed_once() {
    let (up, seen) = agent(|line| match line {
        "PATCH /config" => (200, r#"{"ttl":30,"synchronous_mode":true,"check_timeline":2,"pause":true}"#.to_owned()),
        other => calm(other),
    });
    let home = Home::new("config", &[up]);
    // What is not there is not removed.
    let outcome = home.run(&["config", "set", "check_timeline=2", "ttl=30", "slots.a=null"]);
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(outcome.out, "check_timeline: unset -> 2\n");
    assert!(outcome.err.contains("worth a word"), "{outcome:?}");

    let unchanged = home.run(&["config", "set", "ttl=30"]);
    assert!(unchanged.out.contains("nothing was changed"), "{unchanged:?}");
    let resumed = home.run(&["resume"]);
    assert_eq!(resumed.out, "The cluster is not paused; nothing was changed.\n");
    let paused = home.run(&["pause"]);
    assert_eq!(paused.code, 0, "{paused:?}");
    assert!(paused.out.contains("The cluster is paused"), "{paused:?}");

    let requests = seen.lock().unwrap();
    let bodies: Vec<&str> = requests
        .iter()
        .filter(|request| request.starts_with("PATCH"))
        .filter_map(|request| request.split("\r\n\r\n").nth(1))
        .collect();
    assert_eq!(bodies, [r#"{"check_timeline":2,"ttl":30}"#, r#"{"pause":true}"#]);
}

#[test]
fn history_names_the_operator_whom_a_request_has_named() {
    let (new, seen) = agent(|line| match line {
        "GET /history" => (200, "[]".to_owned()),
        "GET /pgha/requests" => (200, REQUESTS.to_owned()),
        other => calm(other),
    });
    // An agent of 1.0.0 has no such list.
    let history = Home::new("requests", &[agent(calm).0, new.clone()]).run(&["history"]);
    let row =
        "| 2026-01-01T09:59:59Z | ada@db2  | password from 10.0.0.2 | db2    | ok     | switchover candidate=db1 |";
    assert!(history.code == 0 && history.out.contains(row), "{history:?}");

    let home = Home::new("operator", &[new]);
    let mut pause = Command::new(env!("CARGO_BIN_EXE_pghactl"));
    pause.arg("--config").arg(home.0.join("pghactl.toml")).arg("pause");
    run(pause.envs([("USER", "root"), ("SUDO_USER", "ops"), ("PGHA_OPERATOR", "ada@desk\r\n")]));
    let seen = seen.lock().unwrap().concat();
    assert!(seen.contains("\r\npgha-operator: ada@desk via ops@"), "{seen}");
}

#[test]
fn why_and_history_and_version() {
    let (up, _) = agent(|line| match line {
        "GET /pgha" => (
            200,
            r#"{"name":"db1","version":"0.9.1","reason":"I am the primary","code":"leading",
                "since":"2026-01-01T10:00:00+00:00","epoch":7,"lease_ms":4000,"watchdog":"armed"}"#
                .to_owned(),
        ),
        "GET /history" => {
            (200, r#"[[1,83886080,"no recovery target specified","2026-01-01T10:00:00+00:00","db1"]]"#.to_owned())
        }
        other => calm(other),
    });
    let home = Home::new("why", &[up]);
    let why = home.run(&["why"]);
    assert_eq!(why.code, 0, "{why:?}");
    assert!(why.out.starts_with("Cluster "), "{why:?}");
    assert!(why.out.contains("\n\ndb1: I am the primary (leading, for ") && !why.out.contains("watchdog"), "{why:?}");
    let verbose = home.run(&["why", "--verbose"]);
    assert!(verbose.out.contains("epoch: 7\n    lease expires in: 4s\n    watchdog: armed\n"), "{verbose:?}");
    let history = home.run(&["history"]);
    assert!(history.out.contains("|  1 | 83886080 | no recovery target specified |"), "{history:?}");
    let version = home.run(&["version"]);
    assert!(version.out.ends_with("db1: pgha-agent 0.9.1, PostgreSQL 15.8\n"), "{version:?}");
}

#[test]
fn why_tells_of_silent_members_and_speaks_json() {
    let (agents, trio) = Trio::start();
    let (down, gone) = (nobody(), nobody());
    trio.lock().unwrap().addresses[1].clone_from(&down);
    let spelled_otherwise = agents[2].replace("127.0.0.1", "localhost");
    let home = Home::new("silent", &[agents[0].clone(), spelled_otherwise, gone.clone()]);
    let why = home.run(&["why"]);
    assert_eq!(why.code, 0, "{why:?}");
    let expected = "db2: agent unreachable (last known: sync_standby, streaming, lag 0 MiB)\ndb3: I am";
    assert!(why.out.contains(expected), "{why:?}");
    for address in [&down, &gone] {
        assert!(why.err.contains(&format!("{address}: connection refused")), "{why:?}");
    }

    let json = home.run(&["why", "--format", "json"]);
    assert_eq!((json.code, json.out.lines().count()), (0, 1), "{json:?}");
    let all: Vec<serde_json::Value> = serde_json::from_str(&json.out).unwrap();
    let names: Vec<Option<&str>> = all.iter().map(|it| it["name"].as_str()).collect();
    assert_eq!(names, [Some("db1"), Some("db2"), Some("db3"), None]);
    assert_eq!((&all[0]["code"], &all[0]["can_lead"]), (&"played".into(), &true.into()));
    assert_eq!((&all[1]["agent"], &all[1]["last_known"]["role"]), (&down.into(), &"sync_standby".into()));
    assert!(all[3]["unanswered"].as_str().unwrap().contains("connection refused"), "{all:?}");

    let one = home.run(&["why", "db2", "--format", "json"]);
    assert_eq!(one.code, 1, "{one:?}");
    assert!(one.out.starts_with('[') && one.err.contains("no agent responded"), "{one:?}");
}

#[test]
fn help_is_complete() {
    let outcome = run(Command::new(env!("CARGO_BIN_EXE_pghactl")).arg("--help"));
    assert_eq!(outcome.code, 0);
    for word in ["switchover", "reinit", "Exit status:", "/etc/pgha/pghactl.toml", "PGHACTL_CONFIG", "Examples:"] {
        assert!(outcome.out.contains(word), "{word} is missing:\n{}", outcome.out);
    }
}

#[test]
fn only_the_commands_that_query_agents_show_the_global_flags() {
    for (command, is_shown) in [("list", true), ("config set", true), ("completions", false), ("man", false)] {
        let mut program = Command::new(env!("CARGO_BIN_EXE_pghactl"));
        let outcome = run(program.args(["-c", "none"]).args(command.split(' ')).args(["-a", "none:1", "--help"]));
        let shown = ["-c, --config", "-a, --agent"].map(|flag| outcome.out.contains(flag));
        assert_eq!((outcome.code, shown), (0, [is_shown; 2]), "{outcome:?}");
    }
}

#[test]
fn a_reader_that_leaves_is_no_failure_to_report() {
    let (up, _) = agent(calm);
    let home = Home::new("pipe", &[up]);
    let mut child = Command::new(env!("CARGO_BIN_EXE_pghactl"))
        .arg("--config")
        .arg(home.0.join("pghactl.toml"))
        .arg("list")
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let outcome = child.wait_with_output().unwrap();
    assert_eq!(String::from_utf8_lossy(&outcome.stderr), "");
}

/// Three members, each with an agent: db1 leads, db2 is synchronous, and the settings of all wait for a restart.
#[derive(Default)]
struct Trio {
    addresses: Vec<String>,
    primary: usize,
    starts: [u32; 3],
    pending: [bool; 3],
    /// It comes back from a restart and is not streaming.
    lame: Option<usize>,
    /// It has a long transaction, and refuses to stop.
    busy: Option<usize>,
    /// It is the reserve standby of a major upgrade.
    reserve: Option<usize>,
    /// What was asked for, in order.
    asked: Vec<String>,
}

impl Trio {
    fn start() -> (Vec<String>, Arc<Mutex<Self>>) {
        let trio = Arc::new(Mutex::new(Self { pending: [true; 3], ..Self::default() }));
        let play = |at: usize| {
            let trio = Arc::clone(&trio);
            agent(move |line| trio.lock().unwrap().answer(at, line)).0
        };
        let addresses: Vec<String> = (0..3).map(play).collect();
        trio.lock().unwrap().addresses.clone_from(&addresses);
        (addresses, trio)
    }

    fn streams(&self, at: usize) -> bool {
        at != self.primary && self.reserve != Some(at) && !(self.lame == Some(at) && self.starts[at] > 0)
    }

    fn answer(&mut self, at: usize, line: &str) -> (u16, String) {
        let state = |at: usize| if self.streams(at) { "streaming" } else { "running" };
        match line {
            "GET /cluster" => {
                let member = |at: usize| {
                    let first_standby = usize::from(self.primary == 0);
                    let (role, lag) = match at {
                        at if at == self.primary => ("leader", ""),
                        at if at == first_standby => ("sync_standby", r#","receive_lag":0,"replay_lag":0,"lag":0"#),
                        _ => ("replica", r#","receive_lag":0,"replay_lag":0,"lag":0"#),
                    };
                    format!(
                        r#"{{"name":"db{}","role":"{role}","state":"{}","api_url":"http://{}/patroni"{lag}}}"#,
                        at + 1,
                        state(at),
                        self.addresses[at]
                    )
                };
                let members: Vec<String> = (0..3).map(member).collect();
                (200, format!(r#"{{"members":[{}],"scope":"main"}}"#, members.join(",")))
            }
            "GET /patroni" => (
                200,
                format!(
                    r#"{{"state":"running","role":"replica","dcs_last_seen":7,"postmaster_start_time":"start {}",
                        "replication_state":"{}","pending_restart":{}}}"#,
                    self.starts[at],
                    state(at),
                    self.pending[at]
                ),
            ),
            "GET /pgha" => (
                200,
                format!(
                    r#"{{"name":"db{}","reason":"I am played","code":"{}","since":"2026-01-01T10:00:00+00:00",
                        "epoch":7,"lease_ms":null,"watchdog":"off","can_lead":true}}"#,
                    at + 1,
                    if self.reserve == Some(at) { "upgrade_reserve" } else { "played" }
                ),
            ),
            "POST /restart" if self.busy == Some(at) => (503, format!("restart failed: {NOT_DRAINED}")),
            "POST /switchover" if self.busy == Some(at) => {
                self.asked.push(format!("refused switchover at db{}", at + 1));
                (412, format!("not done: {NOT_DRAINED}"))
            }
            "POST /restart" => {
                self.asked.push(format!("restart db{}", at + 1));
                self.restart(at);
                (200, "restarted successfully".to_owned())
            }
            "POST /switchover" => {
                self.asked.push(format!("switchover at db{}", at + 1));
                self.restart(self.primary);
                self.primary = 1;
                (200, "Successfully switched over to \"db2\"".to_owned())
            }
            other => calm(other),
        }
    }

    fn restart(&mut self, at: usize) {
        self.starts[at] += 1;
        self.pending[at] = false;
    }
}

#[test]
fn the_reserve_standby_is_not_waited_for() {
    let (agents, trio) = Trio::start();
    trio.lock().unwrap().reserve = Some(2);
    let outcome = Home::new("reserve", &agents).run(&["wait", "--settle", "10ms", "--timeout", "1s"]);
    assert_eq!(outcome.code, 0, "{outcome:?}");
}

#[test]
fn a_cluster_is_restarted_one_by_one_and_the_lead_moves() {
    let (agents, trio) = Trio::start();
    let home = Home::new("rolling", &agents);
    let restart = ["restart", "--cluster", "--pending", "--settle", "100ms", "--yes"];
    let outcome = home.run(&restart);
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(trio.lock().unwrap().asked, ["restart db3", "restart db2", "switchover at db1"]);
    for line in
        ["s  db3: restarting (standby)", "s  db3: streaming", "s  db1: switching over to db2", "\ndb2: restarted, "]
    {
        assert!(outcome.out.contains(line), "{line} is missing: {}", outcome.out);
    }
    let last = outcome.out.lines().last().unwrap();
    assert!(last.starts_with("db1: switched over to db2 and restarted, streaming after "), "{last}");

    let again = home.run(&restart);
    assert_eq!(
        (again.code, again.out.as_str()),
        (0, "No member has a pending restart; nothing was done.\n"),
        "{again:?}"
    );
    let all = home.run(&["restart", "--cluster", "--settle", "100ms"]);
    assert_eq!(all.code, 2, "{all:?}");
    assert!(all.err.contains("--yes"), "{all:?}");
    assert_eq!(trio.lock().unwrap().asked.len(), 3);
}

#[test]
fn a_rolling_restart_stops_at_the_first_bad_sign() {
    let (agents, trio) = Trio::start();
    trio.lock().unwrap().lame = Some(2);
    let home = Home::new("lame", &agents);
    let restart = ["restart", "--cluster", "--timeout", "1s", "--settle", "100ms", "--yes"];
    let outcome = home.run(&restart);
    assert_eq!(outcome.code, 1, "{outcome:?}");
    assert_eq!(trio.lock().unwrap().asked, ["restart db3"]);
    for words in [
        "stopped: db3 is not streaming (running): I am played",
        "not confirmed: db3 (restarted)",
        "remaining: db1, db2\n",
    ] {
        assert!(outcome.err.contains(words), "{words} is missing: {}", outcome.err);
    }

    let refused = home.run(&restart);
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(
        refused.err.contains("nothing was restarted") && refused.err.contains("db3 is not streaming"),
        "{refused:?}"
    );
    assert_eq!(trio.lock().unwrap().asked.len(), 1);
}

#[test]
fn a_rolling_restart_stops_at_a_long_transaction_and_can_be_continued() {
    let (agents, trio) = Trio::start();
    let home = Home::new("rolling-long-transaction", &agents);
    for (busy, what, remaining) in
        [(1, "db2 was not restarted", "db1, db2"), (0, "the switchover from db1 to db2 was refused", "db1")]
    {
        trio.lock().unwrap().busy = Some(busy);
        let outcome = home.run(&["restart", "--cluster", "--pending", "--settle", "100ms", "--yes"]);
        assert_eq!(outcome.code, 1, "{outcome:?}");
        for words in [&format!("stopped: {what}: {NOT_DRAINED}"), "add --force", &format!("remaining: {remaining}\n")] {
            assert!(outcome.err.contains(words), "{words} is missing: {}", outcome.err);
        }
        assert!(!outcome.err.contains("not confirmed"), "{outcome:?}");
    }
    assert_eq!(trio.lock().unwrap().asked, ["restart db3", "restart db2", "refused switchover at db1"]);
}

#[test]
fn a_rolling_restart_is_refused_where_a_member_is_away() {
    let (agents, trio) = Trio::start();
    let home = Home::new("away", &[agents.clone(), vec![nobody()]].concat());
    let restart = ["restart", "--cluster", "--pending", "--settle", "100ms", "--yes"];
    let refused = home.run(&restart);
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(refused.err.contains("a member is missing: 127.0.0.1:"), "{refused:?}");
    assert!(trio.lock().unwrap().asked.is_empty());
    // A person who names those that are there knows about the others.
    let named = agents.iter().flat_map(|agent| ["--agent", agent.as_str()]);
    let arguments: Vec<&str> = named.chain(restart).collect();
    let outcome = home.run(&arguments);
    assert_eq!(outcome.code, 0, "{outcome:?}");
}

#[test]
fn a_rolling_restart_that_is_interrupted_says_what_is_done() {
    let (agents, trio) = Trio::start();
    let home = Home::new("interrupted", &agents);
    let mut child = Command::new(env!("CARGO_BIN_EXE_pghactl"))
        .arg("--config")
        .arg(home.0.join("pghactl.toml"))
        .args(["restart", "--cluster", "--settle", "3s", "--yes"])
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = std::io::BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.by_ref().any(|line| line.ends_with("db3: streaming")));
    let sent = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(sent.success());
    let last = lines.last().unwrap();
    let Output { status, stderr, .. } = child.wait_with_output().unwrap();
    let err = String::from_utf8(stderr).unwrap();
    assert_eq!(status.code(), Some(1), "{last}{err}");
    assert!(last.starts_with("db3: restarted, streaming after "), "{last}");
    assert!(err.contains("stopped: interrupted\n  remaining: db1, db2\n"), "{err}");
    assert_eq!(trio.lock().unwrap().asked, ["restart db3"]);
}

#[test]
fn nothing_was_discarded_only_if_all_wal_is_analyzed() {
    let discarded = |unanalyzed: &'static str, others: &[String]| {
        let (address, _) = agent(move |line| match line {
            "GET /pgha/discarded" => (200, "[]".to_owned()),
            "GET /pgha/unanalyzed" => (200, unanalyzed.to_owned()),
            _ => calm(line),
        });
        let view = cluster("db1").replacen(r#""host""#, &format!(r#""api_url":"http://{address}/patroni","host""#), 1);
        let (configured, _) = agent(move |line| if line == "GET /cluster" { (200, view.clone()) } else { calm(line) });
        let outcome = Home::new("discarded", &[&[configured], others].concat()).run(&["discarded"]);
        assert_eq!(outcome.code, 0, "{outcome:?}");
        outcome.out
    };
    assert_eq!(discarded("[]", &[]), "nothing was discarded\n");
    assert_eq!(discarded("[]", &[nobody()]), "no discarded transactions on db1; the others did not respond\n");
    for (unanalyzed, expected) in [
        (r#"[{"quarantine":"/q/1","state":"unsaved"}]"#, "db1: the diverged WAL is not completely saved in /q/1"),
        (r#"[{"quarantine":"/q/1","state":"pending"}]"#, "db1: the WAL in /q/1 is not analyzed yet"),
        (r#"[{"quarantine":"/q/1","state":"failed","error":"EIO"}]"#, "db1: cannot analyze all WAL of /q/1: EIO"),
        (r#"[{"quarantine":"/q/1","state":"no_fork_point"}]"#, "db1: the unarchived WAL in /q/1"),
    ] {
        let out = discarded(unanalyzed, &[]);
        assert!(out.starts_with(expected) && !out.contains("nothing"), "{out}");
    }
}

#[test]
fn stopping_the_primary_warns_of_a_rewind() {
    let rewinding = |line: &str| {
        let (status, body) = calm(line);
        (status, body.replace(r#""sync_standby","state":"running""#, r#""replica","state":"creating replica""#))
    };
    for (address, warns) in [(agent(calm).0, false), (agent(rewinding).0, true)] {
        let home = Home::new("rewind-warning", &[address]);
        for command in [&["switchover"][..], &["failover", "--candidate", "db2"]] {
            let outcome = home.run(command);
            assert_eq!(outcome.err.contains("db2 is being rewound or cloned"), warns, "{outcome:?}");
        }
    }
}
