//! The samples for `pghactl top`, each under the fault that it must explain.

use pgha_client::{Client, read_only};
use pgha_core::wire::rest::{Activity, Session};
use tokio_postgres::SimpleQueryMessage;

use super::exhaustion::take_all;
use super::pooler::{application, pooled_cluster};
use super::topology::await_answer;
use super::{SOON, make_worms, two_members, two_members_with};
use crate::balancer;
use crate::world::{self, World};

async fn await_sample(world: &mut World, name: &str, is_wanted: impl Fn(&Activity) -> bool) -> Activity {
    let mut sample;
    wait_while!(
        {
            sample = world.member(name).client().activity().await;
            !sample.as_ref().is_ok_and(&is_wanted)
        },
        SOON,
        "{name}: {sample:?}\n{}",
        world.logs()
    );
    sample.unwrap()
}

/// Runs statements, and returns the pid of their backend.
async fn run(client: &tokio_postgres::Client, sql: &str) -> i32 {
    let answer = client.simple_query(&format!("SELECT pg_backend_pid(); {sql}")).await.unwrap();
    let pid = answer.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0)?.parse().ok(),
        _ => None,
    });
    pid.unwrap()
}

/// Sends a statement that does not end.
fn begin(client: tokio_postgres::Client, sql: &'static str) {
    tokio::spawn(async move { client.batch_execute(sql).await });
}

fn with_query<'a>(activity: &'a Activity, query: &str) -> Vec<&'a Session> {
    activity.sessions.iter().filter(|session| session.query.contains(query)).collect()
}

fn blocked(activity: &Activity) -> usize {
    activity.sessions.iter().filter(|session| !session.blocked_by.is_empty()).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn who_blocks_whom_is_answered_although_the_waiters_hold_every_connection() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    make_worms(&mut world, &primary, 1).await;
    let mut clients = take_all(&mut world, &primary).await;
    let forgotten = clients.pop().unwrap();
    let root = run(&forgotten, "BEGIN; TABLE worms; CREATE ROLE intern PASSWORD 'secret'").await;
    begin(clients.pop().unwrap(), "ALTER TABLE worms ADD length int");
    await_sample(&mut world, &primary, |it| blocked(it) == 1).await;
    let readers = clients.len();
    for client in clients {
        begin(client, "SELECT count(*) FROM worms");
    }
    let _late = take_all(&mut world, &primary).await;

    let activity = await_sample(&mut world, &primary, |it| blocked(it) == readers + 1).await;
    let (first, migration) = (&activity.sessions[0], with_query(&activity, "ALTER TABLE")[0]);
    assert_eq!((first.pid, first.state.as_str()), (root, "idle in transaction"));
    assert!(first.query.ends_with("PASSWORD (hidden)"), "{first:?}");
    assert_eq!(migration.blocked_by, [root]);
    for reader in with_query(&activity, "count(*)") {
        assert_eq!(reader.blocked_by, [migration.pid]);
        assert_eq!(reader.wait.as_deref(), Some("Lock:relation"));
    }
    let of_roles = activity.sessions.iter().filter(|session| session.user.is_some());
    assert_eq!(of_roles.count(), readers + 2, "it lists pgha's own sessions: {activity:?}");
    assert_eq!(world.member(&primary).probe("/primary").await, Some(200), "{}", world.logs());

    let anonymous = Client::new(world.member(&primary).client().address()).unwrap();
    let reader = anonymous.clone().with_credentials(read_only::USER, &read_only::password("rest"));
    for client in [anonymous, reader] {
        assert_eq!(client.activity().await.unwrap_err().status(), Some(401));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn why_it_is_slow_is_answered_while_commits_wait_for_a_frozen_standby() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    world.configure(&primary, serde_json::json!({"synchronous_mode_strict": true})).await;
    make_worms(&mut world, &primary, 1).await;
    let client = world.member(&primary).connect().await.unwrap();
    client.batch_execute("CREATE DATABASE latin ENCODING LATIN1 LOCALE 'C' TEMPLATE template0").await.unwrap();
    begin(world.member(&primary).connect_to("latin").await.unwrap(), "SELECT 'é', pg_sleep(600)");
    world.member(&standby).freeze_postgres();
    begin(client, "INSERT INTO worms DEFAULT VALUES");

    let waits = |activity: &Activity, query, wait| {
        with_query(activity, query).iter().any(|session| session.wait.as_deref() == Some(wait))
    };
    let is_explained = |it: &Activity| waits(it, "INSERT", "IPC:SyncRep") && waits(it, "pg_sleep", "Timeout:PgSleep");
    await_sample(&mut world, &primary, is_explained).await;
    assert_eq!(world.member(&standby).client().activity().await.unwrap_err().status(), Some(503));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_costliest_statement_of_each_member_comes_first() {
    if !world::is_possible() {
        return;
    }
    let preload = "shared_preload_libraries = \"pg_stat_statements\"\n\"pg_stat_statements.track_utility\" = \"off\"\n\
                   shared_buffers";
    let (mut world, primary, standby) = two_members_with(|text| text.replace("shared_buffers", preload)).await;
    for (name, other) in [(&primary, "SELECT $1"), (&standby, "VALUES ($1)")] {
        await_sample(&mut world, name, |it| it.warnings.is_empty()).await;
        let client = world.member(name).connect().await.unwrap();
        client.batch_execute("SELECT pg_stat_statements_reset()").await.unwrap();
        for sql in [other.replace("$1", "1").as_str(), "SELECT pg_sleep(0.5)", "SELECT pg_sleep(0.6)"] {
            client.batch_execute(sql).await.unwrap();
        }
        let activity = world.member(name).client().activity().await.unwrap();
        assert_eq!(activity.is_primary, *name == primary);
        let [first, rest @ ..] = activity.statements.as_slice() else { panic!("{activity:?}") };
        assert_eq!((first.query.as_str(), first.calls), ("SELECT pg_sleep($1)", 2));
        let rest: Vec<_> = rest.iter().map(|it| it.query.as_str()).filter(|it| !it.contains("_reset")).collect();
        assert_eq!(rest, [other], "it lists pgha's own statements");
    }
    let exporter = "SELECT pg_has_role('pgha_exporter', 'pg_monitor', 'USAGE')::text";
    await_answer(&mut world, &standby, exporter, "true").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pooled_session_has_the_address_of_its_client() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    for (name, port) in [(&primary, balancer.write_port), (&standby, balancer.read_port)] {
        // An earlier client leaves its server connection to the next one.
        let earlier = application(port).await;
        run(&earlier, "").await;
        let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let address = stream.local_addr().unwrap().to_string();
        let mut login = tokio_postgres::Config::new();
        login.user("app").password(balancer::PASSWORD).dbname("postgres");
        let (client, connection) = login.connect_raw(stream, tokio_postgres::NoTls).await.unwrap();
        tokio::spawn(connection);
        let pid = run(&client, "BEGIN").await;
        let has_client = |it: &Session| it.pid == pid && it.pooler.as_deref() == Some("lb");
        // HAProxy gives readers to the primary until the standby has passed its check.
        let name = if world.member(name).processes().contains(&pid) { name } else { &primary };
        let activity = await_sample(&mut world, name, |it| it.sessions.iter().any(has_client)).await;
        assert_eq!(activity.sessions.iter().find(|it| it.pid == pid).unwrap().client, Some(address));
    }
    balancer.freeze_read_pooler();
    let activity = world.member(&primary).client().activity().await.unwrap();
    assert!(activity.warnings.iter().any(|it| it.contains("clients of a pooler on lb")), "{activity:?}");
}
