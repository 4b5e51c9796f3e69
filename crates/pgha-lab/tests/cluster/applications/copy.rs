//! `COPY` while one side does not read.

use anyhow::{Result, ensure};
use pgha_lab::quote;

use super::{
    client::{Client, WRITE, psql},
    stall::{self, ROWS, SECONDS},
};

pub(super) fn stalled_reader(client: &Client, server: &str) -> Result<()> {
    let copy = quote(&format!("COPY ({}) TO STDOUT", stall::rows()));
    let output = client.host.exec(&format!("{} --command={copy} | {} | wc --lines", psql(server), stall::reader()))?;
    let rows = output.stdout.trim();
    ensure!(rows == ROWS.to_string() && output.stderr.is_empty(), "{rows} of {ROWS} rows: {}", output.stderr);
    Ok(())
}

/// The backend blocks at the first row, while the client has much more to send.
pub(super) fn blocked_backend(client: &Client) -> Result<()> {
    let statements = format!(
        "CREATE TABLE loaded (id bigint, filler text);
         CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep({SECONDS}); RETURN NEW; END';
         CREATE TRIGGER block BEFORE INSERT ON loaded FOR EACH ROW WHEN (NEW.id = 1) EXECUTE FUNCTION block();
         \\copy loaded FROM PROGRAM 'seq --format=%.0f,{} {ROWS}' (FORMAT csv)
         SELECT count(*) FROM loaded",
        "x".repeat(200)
    );
    let rows = client.sql(WRITE, &statements)?;
    ensure!(rows == ROWS.to_string(), "{rows} of {ROWS} rows");
    Ok(())
}
