//! Tests with real servers: writes persist, and the session moves to a serving server after the loss of any link, process or host.

#![expect(clippy::unwrap_used, clippy::expect_used, clippy::print_stderr, reason = "a test that cannot go on fails")]

mod ensemble;

use std::time::{Duration, Instant};

use pgha_zookeeper::{Access, Answer, Client, Error, Lifetime, Link, Query, Refusal, ServerState, Step};
use tokio::task::JoinHandle;

use ensemble::{Ensemble, PATIENCE, Speech, is_possible};

/// The limit for connecting, and for noticing and replacing a lost server.
const SOON: Duration = Duration::from_secs(30);

fn create(path: &str, lifetime: Lifetime) -> Step {
    Step::Create { path: path.to_owned(), data: b"1".to_vec(), lifetime, access: Access::Anyone }
}

fn set(path: &str, data: &[u8], version: Option<i32>) -> Step {
    Step::Set { path: path.to_owned(), data: data.to_vec(), version }
}

async fn well(client: &Client) -> Link {
    let found = tokio::time::timeout(SOON, client.links().next()).await;
    found.ok().flatten().expect("no server within half a minute")
}

/// Reads, and retries if the session moves away from a slow server.
async fn read(client: &Client, queries: &[Query]) -> Vec<Answer> {
    loop {
        match well(client).await.read(queries).await {
            Err(Error::Lost) => {}
            read => return read.unwrap(),
        }
    }
}

/// The index of the server that carries the session.
fn place(client: &Client) -> Option<usize> {
    client.servers().iter().position(|server| server.connected)
}

/// A client of all three servers whose session is on `server`.
async fn on(ensemble: &Ensemble, server: usize) -> Client {
    for other in (0..3).filter(|other| *other != server) {
        ensemble.cut_client(other, true);
    }
    let client = ensemble.client();
    well(&client).await;
    assert_eq!(place(&client), Some(server));
    for other in 0..3 {
        ensemble.cut_client(other, false);
    }
    ensemble.leader(&client).await;
    client
}

/// Creates a znode. A server's first writes are slow, so the session may move meanwhile.
async fn make(client: &Client, path: &str, lifetime: Lifetime) {
    loop {
        match well(client).await.write(&[create(path, lifetime)]).await {
            Err(Error::Lost) => {}
            Ok(()) | Err(Error::RefusedStep { refusal: Refusal::NodeExists, .. }) => return,
            Err(error) => panic!("{error}"),
        }
    }
}

/// Retries a write until it succeeds, and returns the elapsed time.
async fn write_through(client: &Client, path: &str, data: &[u8]) -> Duration {
    let begun = Instant::now();
    let steps = [set(path, data, None)];
    loop {
        let link = well(client).await;
        tokio::select! {
            done = link.write(&steps) => match done {
                Ok(()) => return begun.elapsed(),
                Err(Error::Lost) => {}
                Err(error) => panic!("{error}"),
            },
            () = link.gone() => {}
        }
    }
}

/// Has each server accept a session from another one and serve a write. Java loads that code at its first use, which can take
/// longer than the client waits for a server.
async fn warm_up(ensemble: &Ensemble, path: &str) {
    let client = on(ensemble, 2).await;
    for server in 0..3 {
        (0..3).for_each(|other| ensemble.cut_client(other, other != server));
        write_through(&client, path, b"warm").await;
    }
    (0..3).for_each(|server| ensemble.cut_client(server, false));
}

/// Starts a write without awaiting its response.
fn write_late(link: &Link, path: &str) -> JoinHandle<Result<(), Error>> {
    let (link, steps) = (link.clone(), [set(path, b"late", None)]);
    tokio::spawn(async move { link.write(&steps).await })
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_written_is_read_and_changes_are_told() {
    if !is_possible() {
        return;
    }
    for speech in [Speech::Plain, Speech::Tls] {
        write_and_read(&Ensemble::speaking(speech).await).await;
    }
}

async fn write_and_read(ensemble: &Ensemble) {
    let client = ensemble.patient_client("client");
    let link = well(&client).await;
    assert_eq!(link.session_timeout(), Duration::from_secs(12));

    let (stat, watch) = link.watch("/a").await.unwrap();
    assert_eq!(stat, None);
    link.write(&[create("/a", Lifetime::Persistent), create("/a/b", Lifetime::Ephemeral)]).await.unwrap();
    tokio::time::timeout(SOON, watch.fired()).await.expect("nobody tells that the znode was made");

    let (stat, watch) = link.watch("/a").await.unwrap();
    let stat = stat.unwrap();
    assert_eq!((stat.version, stat.owner), (0, 0));
    let check = Step::Check { path: "/a".to_owned(), version: 0 };
    link.write(&[check.clone(), set("/a", b"22", Some(0))]).await.unwrap();
    tokio::time::timeout(SOON, watch.fired()).await.expect("nobody tells of the change");
    let refused = link.write(&[set("/a/b", b"3", None), check.clone(), set("/a", b"3", None)]).await;
    assert_eq!(refused, Err(Error::RefusedStep { step: 1, refusal: Refusal::BadVersion }), "all or nothing");
    let refused = link.write(&[create("/a", Lifetime::Persistent)]).await;
    assert_eq!(refused, Err(Error::RefusedStep { step: 0, refusal: Refusal::NodeExists }));
    let refused = link.write(&[Step::Delete { path: "/c".to_owned() }]).await;
    assert_eq!(refused, Err(Error::RefusedStep { step: 0, refusal: Refusal::NoNode }));

    let queries = [Query::Data("/a".to_owned()), Query::Data("/c".to_owned()), Query::Children("/a".to_owned())];
    let answers = read(&client, &queries).await;
    let [Answer::Data(data, changed), Answer::Refused(Refusal::NoNode), Answer::Children(names)] = &answers[..] else {
        panic!("{answers:?}")
    };
    assert_eq!((&data[..], changed.version, &names[..]), (&b"22"[..], 1, &["b".to_owned()][..]));
    assert!(changed.modified > stat.modified, "transactions are numbered in their order");
    let [Answer::Data(data, stat)] = &read(&client, &[Query::Data("/a/b".to_owned())]).await[..] else {
        panic!("no data")
    };
    assert_eq!((&data[..], stat.owner), (&b"1"[..], link.session()), "the refused transaction left it alone");
    // Large values span many packets. Three servers write them to disk, which can time out on a busy machine.
    let large = vec![7; 900_000];
    write_through(&client, "/a", &large).await;
    assert!(matches!(&read(&client, &queries[..1]).await[..], [Answer::Data(data, _)] if *data == large));

    well(&client).await.end_session().await.unwrap();
    let other = ensemble.client();
    let link = well(&other).await;
    link.sync().await.unwrap();
    let answers = link.read(&[Query::Data("/a/b".to_owned())]).await.unwrap();
    assert_eq!(answers, [Answer::Refused(Refusal::NoNode)], "it lasts as long as the session");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_znode_is_left_to_those_with_the_same_name() {
    if !is_possible() {
        return;
    }
    let ensemble = Ensemble::start().await;
    let [one, same, other] = ["agent", "agent", "other"].map(|name| ensemble.patient_client(name));
    let (one, same, other) = (well(&one).await, well(&same).await, well(&other).await);
    let own = Step::Create {
        path: "/own".to_owned(),
        data: Vec::new(),
        lifetime: Lifetime::Persistent,
        access: Access::SameSubject,
    };
    one.write(&[own, create("/open", Lifetime::Persistent)]).await.unwrap();
    one.close("/open").await.unwrap();
    one.close("/none").await.unwrap();
    for path in ["/own", "/open"] {
        other.sync().await.unwrap();
        same.sync().await.unwrap();
        let refused = Err(Error::RefusedStep { step: 0, refusal: Refusal::NoAuth });
        assert_eq!(other.write(&[set(path, b"2", None)]).await, refused);
        assert_eq!(other.write(&[create(&format!("{path}/below"), Lifetime::Persistent)]).await, refused);
        let read = other.read(&[Query::Data(path.to_owned())]).await.unwrap();
        assert_eq!(read, [Answer::Refused(Refusal::NoAuth)]);
        same.write(&[set(path, b"2", None)]).await.unwrap();
        same.close(path).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_outlives_any_server() {
    if !is_possible() {
        return;
    }
    let mut ensemble = Ensemble::start().await;
    let client = ensemble.client();
    make(&client, "/e", Lifetime::Ephemeral).await;
    let link = well(&client).await;
    let lost = place(&client).unwrap();
    ensemble.kill(lost);
    let took = write_through(&client, "/e", b"2").await;
    eprintln!("server {lost} killed: written after {took:?}");
    assert!(link.is_gone());
    let link = well(&client).await;
    let [Answer::Data(_, stat)] = &link.read(&[Query::Data("/e".to_owned())]).await.unwrap()[..] else {
        panic!("no data")
    };
    assert_eq!(stat.owner, link.session(), "it is the same session");
    // Another client sees the session disappear.
    let other = ensemble.client();
    assert_ne!(well(&other).await.session(), link.session());
}

/// The session leaves a frozen server after the timeout, and that server never applies the pending write.
#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_server_is_left_and_does_nothing_more_for_the_session() {
    if !is_possible() {
        return;
    }
    let ensemble = Ensemble::start().await;
    let client = ensemble.client();
    let leader = ensemble.leader(&client).await;
    let server = (leader + 1) % 3;
    make(&client, "/f", Lifetime::Persistent).await;
    let client = on(&ensemble, server).await;
    let link = well(&client).await;
    ensemble.freeze(server);
    let late = write_late(&link, "/f");
    let took = write_through(&client, "/f", b"2").await;
    eprintln!("follower frozen: written after {took:?}");
    assert!(took < PATIENCE * 2, "{took:?}");
    ensemble.thaw(server);
    assert_eq!(late.await.unwrap(), Err(Error::Lost));
    tokio::time::sleep(Duration::from_secs(1)).await;
    let read = well(&client).await.read(&[Query::Data("/f".to_owned())]).await.unwrap();
    assert!(matches!(&read[..], [Answer::Data(data, _)] if data == b"2"), "{read:?}");
}

/// A late response reaches its caller even after the session has moved.
#[tokio::test(flavor = "multi_thread")]
async fn an_answer_through_a_link_that_was_left_is_given() {
    if !is_possible() {
        return;
    }
    let ensemble = Ensemble::start().await;
    make(&ensemble.client(), "/g", Lifetime::Persistent).await;
    let client = on(&ensemble, 0).await;
    let link = well(&client).await;
    ensemble.hold_answers(0, true);
    let late = write_late(&link, "/g");
    link.gone().await;
    assert_ne!(place(&client), Some(0));
    ensemble.hold_answers(0, false);
    assert_eq!(late.await.unwrap(), Ok(()));
}

/// Whichever link between two hosts is cut, a client on either of them recovers quickly: both if its server loses the
/// leader, and if the client loses its server.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: cargo xtask test --long slow"]
async fn no_single_link_holds_a_client_up() {
    if !is_possible() {
        return;
    }
    let ensemble = Ensemble::start().await;
    let client = ensemble.client();
    make(&client, "/h", Lifetime::Persistent).await;
    warm_up(&ensemble, "/h").await;
    let mut worst = Duration::ZERO;
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        for (host, far) in [(one, other), (other, one)] {
            for server in [host, far] {
                let client = on(&ensemble, server).await;
                let session = well(&client).await.session();
                let leader = ensemble.leader(&client).await;
                ensemble.cut_peers(one, other, true);
                ensemble.cut_client(far, true);
                let took = write_through(&client, "/h", b"2").await;
                eprintln!(
                    "client beside {host} on {server}, {leader} leads, {one} and {other} cut: written after {took:?}, on {:?}",
                    place(&client)
                );
                worst = worst.max(took);
                // Writes stay fast after the isolated server has noticed the partition.
                tokio::time::sleep(Duration::from_secs(3)).await;
                let took = write_through(&client, "/h", b"2").await;
                worst = worst.max(took);
                assert_eq!(well(&client).await.session(), session);
                ensemble.cut_peers(one, other, false);
                ensemble.cut_client(far, false);
                ensemble.leader(&client).await;
            }
        }
    }
    // One response timeout, and one failed attempt on another server.
    assert!(worst < PATIENCE * 2, "{worst:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_known_who_serves_and_who_leads() {
    if !is_possible() {
        return;
    }
    let mut ensemble = Ensemble::start().await;
    let client = ensemble.client();
    well(&client).await;
    let leader = ensemble.leader(&client).await;
    let (killed, left) = ((leader + 1) % 3, (leader + 2) % 3);
    assert!(client.servers().iter().all(|server| server.took.is_some()));
    ensemble.kill(killed);
    let shows = async |server: usize, state: fn(&ServerState) -> bool| {
        let begun = Instant::now();
        while !state(&client.servers()[server].state) {
            assert!(begun.elapsed() < SOON, "{:?}", client.servers());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    shows(killed, |state| matches!(state, ServerState::Unreachable(_))).await;
    shows(left, |state| matches!(state, ServerState::Serves(Some(_)))).await;
    ensemble.kill(leader);
    shows(left, |state| *state == ServerState::Idle).await;
}
