//! Unlogged tables and sequences, whose contents a switchover loses.

use super::two_members;
use crate::world;

#[tokio::test(flavor = "multi_thread")]
async fn the_primary_names_unlogged_tables_of_all_databases() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let agent = world.member(&primary).client();
    assert_eq!(agent.unlogged().await.unwrap().warning(), None);
    assert_eq!(world.member(&standby).client().unlogged().await.unwrap_err().status(), Some(503));

    let session = world.member(&primary).connect().await.unwrap();
    session.batch_execute("CREATE DATABASE \"a shop\"").await.unwrap();
    let shop = world.member(&primary).connect_to("a shop").await.unwrap();
    let tables = "CREATE UNLOGGED TABLE \"Cart\" AS SELECT 1 AS id; CREATE UNLOGGED TABLE empty (id serial);
                  CREATE TABLE logged AS SELECT 1 AS id; CREATE UNLOGGED SEQUENCE ticket; SELECT nextval('ticket')";
    shop.batch_execute(tables).await.unwrap();
    shop.batch_execute("BEGIN; LOCK \"Cart\"").await.unwrap();
    let unlogged = agent.unlogged().await.unwrap();
    assert_eq!(unlogged.relations, ["\"a shop\".public.\"Cart\"", "\"a shop\".public.ticket"]);

    let many: String = (0..30).map(|n| format!("CREATE UNLOGGED TABLE cache{n} AS SELECT 1 AS id;")).collect();
    session.batch_execute(&many).await.unwrap();
    let warning = agent.unlogged().await.unwrap().warning().unwrap();
    assert!(warning.contains("postgres.public.cache0, ") && warning.ends_with(" and 12 more"), "{warning}");

    shop.batch_execute("DROP SEQUENCE ticket").await.unwrap();
    let blocked = agent.unlogged().await.unwrap();
    assert_eq!((blocked.count, blocked.unchecked_databases), (30, 1));
}
