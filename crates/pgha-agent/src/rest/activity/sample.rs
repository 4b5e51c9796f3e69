//! Reads `pg_stat_activity`, `pg_locks` and `pg_stat_statements`, with queries that a walsender can run, too.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pgha_core::wire::rest::{Activity, Session, Statement};
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// How many characters of a statement are read.
const STATEMENT_LENGTH: usize = 1000;

/// The result of `sessions.sql`.
#[derive(Deserialize)]
struct Sample {
    activity: Activity,
    queues: Vec<Queue>,
    /// That of `pg_stat_statements`, quoted.
    schema: Option<String>,
}

/// The sessions that wait for one lock in one mode.
#[derive(Deserialize)]
struct Queue {
    waiters: Vec<i32>,
    blockers: Vec<i32>,
}

/// Fails only if the sessions cannot be read.
pub(super) async fn take(connection: &mut Connection) -> Result<Activity, QueryError> {
    let Sample { mut activity, queues, schema } = json(connection, include_str!("sessions.sql")).await?;
    add_blockers(&mut activity.sessions, queues);
    let statements = match schema {
        Some(schema) => statements(connection, &schema).await.map_err(|error| error.to_string()),
        None => Err("run CREATE EXTENSION pg_stat_statements in the database postgres of the primary".to_owned()),
    };
    match statements {
        Ok(statements) => activity.statements = statements,
        Err(why) => activity.warnings.push(format!("no statement statistics: {why}")),
    }
    activity.sessions.iter_mut().for_each(|session| hide_password(&mut session.query));
    activity.statements.iter_mut().for_each(|statement| hide_password(&mut statement.query));
    Ok(activity)
}

/// The agent's own are not tracked. Those of pgha's other roles, and of slot synchronization, are left out here.
async fn statements(connection: &mut Connection, schema: &str) -> Result<Vec<Statement>, QueryError> {
    let sql = format!(
        "SELECT coalesce(json_agg(s ORDER BY total_ms DESC), '[]') FROM ( \
           SELECT queryid::text AS id, rolname AS \"user\", datname AS database, sum(calls) AS calls, sum(rows) AS rows, \
                  sum(total_exec_time) AS total_ms, coalesce(min(left(query, {STATEMENT_LENGTH})), '') AS query \
             FROM {schema}.pg_stat_statements(true) JOIN pg_roles r ON r.oid = userid JOIN pg_database d ON d.oid = dbid \
            WHERE calls > 0 AND rolname !~ '^pgha_(exporter|pooler|rewind)' \
              AND NOT (rolreplication AND NOT rolsuper AND datname = 'postgres') \
            GROUP BY queryid, rolname, datname) AS s"
    );
    json(connection, &sql).await
}

/// Runs a query that returns one JSON value. It travels as bytes, because each session's query is in its database's encoding.
async fn json<T: DeserializeOwned>(connection: &mut Connection, query: &str) -> Result<T, QueryError> {
    let sql = format!(
        "SET client_encoding = SQL_ASCII; SELECT replace(encode(textsend(({query})::text), 'base64'), chr(10), '')"
    );
    let unexpected = || QueryError::Unexpected("the sample");
    let bytes = STANDARD.decode(connection.text(&sql).await?.unwrap_or_default()).map_err(|_| unexpected())?;
    serde_json::from_str(&String::from_utf8_lossy(&bytes)).map_err(|_| unexpected())
}

fn add_blockers(sessions: &mut Vec<Session>, queues: Vec<Queue>) {
    if queues.iter().any(|queue| queue.blockers.contains(&0)) {
        let (state, query) = ("prepared transaction".to_owned(), "-- see pg_prepared_xacts".to_owned());
        sessions.insert(0, Session { state, query, ..Session::default() });
    }
    let positions: BTreeMap<i32, usize> = sessions.iter().map(|session| session.pid).zip(0..).collect();
    for Queue { waiters, mut blockers } in queues {
        blockers.retain(|pid| positions.contains_key(pid));
        blockers.sort_by_key(|pid| positions.get(pid));
        blockers.dedup();
        for waiter in waiters {
            if let Some(session) = positions.get(&waiter).and_then(|position| sessions.get_mut(*position)) {
                let others = blockers.iter().filter(|pid| **pid != waiter);
                session.blocked_by = others.take(Session::BLOCKERS).copied().collect();
            }
        }
    }
}

/// Cuts a query where a password may follow, as in `ALTER ROLE`, a user mapping or a connection string.
fn hide_password(query: &mut String) {
    let lowercase = query.to_ascii_lowercase();
    let has_value = |end: &usize| {
        let rest = lowercase[*end..].trim_start();
        ["'", "e'", "u&'", "$", "=", "/*", "--"].iter().any(|start| rest.starts_with(start))
    };
    if let Some(end) = lowercase.match_indices("password").map(|(start, word)| start + word.len()).find(has_value) {
        query.replace_range(end.., " (hidden)");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_ends_before_a_password() {
        for (query, shown) in [
            ("ALTER ROLE é PASSWORD\n'secret' LOGIN", "ALTER ROLE é PASSWORD (hidden)"),
            ("create role password password $$secret$$", "create role password password (hidden)"),
            ("SELECT dblink('password=secret', '')", "SELECT dblink('password (hidden)"),
            ("SELECT password FROM accounts", "SELECT password FROM accounts"),
        ] {
            let mut query = query.to_owned();
            hide_password(&mut query);
            assert_eq!(query, shown);
        }
    }
}
