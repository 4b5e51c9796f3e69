//! One insert client: writes row after row, and reconnects after errors.

use std::sync::Arc;

use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_postgres::{Statement, error::SqlState, types::Type};

use super::{clients::should_stop, ledger::Ledger, settings::Settings};
use crate::{Result, sql::Connected};

const INSERT: &str = "insert into pgha_workload (run, writer, seq) values ($1, $2, $3)";

/// Writes until told to stop; every attempt ends in the ledger.
pub(super) async fn write(
    mut settings: Settings,
    run: String,
    number: i32,
    ledger: Arc<Ledger>,
    mut stop: watch::Receiver<bool>,
) {
    let mut session: Option<(Connected, Option<Statement>)> = None;
    let mut seq: i64 = 0;
    while !should_stop(&mut stop) {
        let Some((connected, insert)) = &session else {
            let attempt = settings.server.deadline(settings.connect_timeout, connect(&settings)).await;
            match attempt {
                Ok(fresh) => session = Some(fresh),
                Err(error) => {
                    ledger.unconnected(error.to_string());
                    settings.rotate();
                    // Ends early when told to stop.
                    let _ = timeout(settings.retry_pause, stop.changed()).await;
                }
            }
            continue;
        };
        seq += 1;
        let key = (number, seq);
        let client = &connected.client;
        let execute = async {
            match insert {
                Some(insert) => client.execute(insert, &[&run, &number, &seq]).await,
                None => {
                    client.execute_typed(INSERT, &[(&run, Type::TEXT), (&number, Type::INT4), (&seq, Type::INT8)]).await
                }
            }
        };
        let result = timeout(settings.statement_timeout, execute).await;
        match result {
            Ok(Ok(_)) => {
                ledger.acknowledge(key);
                if let Some(think_time) = settings.think_time {
                    sleep(think_time).await;
                }
                continue;
            }
            Ok(Err(error)) => {
                let why = settings.server.failed(&error).to_string();
                if error.code().is_some_and(is_refusal) {
                    ledger.refuse(key, why);
                } else {
                    ledger.doubt(key, why);
                }
            }
            Err(_) => ledger.doubt(key, format!("no answer within {:?}", settings.statement_timeout)),
        }
        // After any failure a new connection may reach another server.
        session = None;
        settings.rotate();
    }
}

async fn connect(settings: &Settings) -> Result<(Connected, Option<Statement>)> {
    let connected = settings.server.connect().await?;
    if !settings.prepare {
        return Ok((connected, None));
    }
    let insert = connected.client.prepare(INSERT).await.map_err(|error| settings.server.failed(&error))?;
    Ok((connected, Some(insert)))
}

/// Answers that come before anything could be committed. A session that is ended from outside is not one of them: its
/// commit may have happened already.
pub(super) fn is_refusal(code: &SqlState) -> bool {
    [SqlState::READ_ONLY_SQL_TRANSACTION, SqlState::CANNOT_CONNECT_NOW, SqlState::TOO_MANY_CONNECTIONS].contains(code)
}
