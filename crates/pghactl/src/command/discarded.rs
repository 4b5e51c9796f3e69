//! `discarded`: the transactions that former primaries lost when they rejoined.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use pgha_client::Client;
use pgha_core::wire::rest::{AnalysisState, Discarded, Unanalyzed};

use crate::agents::{agents_of, ask_each};
use crate::cli;
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl discarded`.
pub(super) async fn discarded(settings: &Settings, arguments: &cli::Discarded) -> Result<(), Failure> {
    let (agents, mut unanswered) = agents_of(settings, arguments.member.as_ref()).await?;
    let names: BTreeMap<&str, &str> = agents.iter().map(|(name, agent)| (agent.address(), name.as_str())).collect();
    let clients: Vec<Client> = agents.values().cloned().collect();
    // In this order, a directory whose analysis ends between the requests is in both lists rather than in neither.
    let answers =
        ask_each(&clients, |agent| async move { Ok((agent.unanalyzed().await?, agent.discarded().await?)) }).await;
    let (mut answered, mut told) = (Vec::new(), false);
    for (agent, answer) in answers {
        match answer {
            Ok((mut unanalyzed, list)) => {
                let name = names.get(agent.as_str()).copied().unwrap_or(&agent);
                answered.push(name.to_owned());
                for it in list.0.iter().filter(|it| it.committed + it.unfinished > 0) {
                    told = true;
                    screen::say(&describe(name, it, arguments.transactions))?;
                }
                unanalyzed.0.retain(|it| {
                    matches!(it.state, AnalysisState::Failed { .. })
                        || list.0.iter().all(|listed| listed.quarantine != it.quarantine)
                });
                for it in &unanalyzed.0 {
                    told = true;
                    screen::say(&describe_unanalyzed(name, it))?;
                }
            }
            Err(error) if unanswered.contains(&error) => {}
            Err(error) => unanswered.push(error),
        }
    }
    if answered.is_empty() {
        return Err(Failure::NoAnswer(unanswered));
    }
    if !told && unanswered.is_empty() {
        screen::say("nothing was discarded")?;
    } else if !told {
        screen::say(&format!("no discarded transactions on {}; the others did not respond", answered.join(", ")))?;
    }
    for agent in unanswered {
        screen::warn(&agent.to_string())?;
    }
    Ok(())
}

fn describe(name: &str, discarded: &Discarded, one_by_one: bool) -> String {
    let Discarded { quarantine, kept, timeline, from, committed, unfinished, tables, transactions, .. } = discarded;
    let kept = if *kept { format!("WAL saved in {quarantine}") } else { "WAL deleted to free space".to_owned() };
    let mut text = format!(
        "{name}: {committed} committed and {unfinished} unfinished transactions, timeline {timeline} from {from}\n    \
         {kept}"
    );
    for (table, rows) in tables {
        let _infallible = write!(text, "\n    {table}: {}", rows_of(*rows));
    }
    if one_by_one {
        for it in transactions {
            let tables: Vec<String> =
                it.tables.iter().map(|(table, rows)| format!("{table} {}", rows_of(*rows))).collect();
            let _infallible = write!(text, "\n    {}  transaction {}: {}", it.at, it.xid, tables.join(", "));
        }
        let left = committed.saturating_sub(transactions.len() as u64);
        if left > 0 {
            let _infallible = write!(text, "\n    and {left} more: read the WAL with pg_waldump");
        }
    }
    text
}

fn describe_unanalyzed(name: &str, Unanalyzed { quarantine, state }: &Unanalyzed) -> String {
    match state {
        AnalysisState::Unsaved => format!(
            "{name}: the diverged WAL is not completely saved in {quarantine}\n    \
             unless the member is still rejoining, `journalctl -u pgha-agent` on it has the cause"
        ),
        AnalysisState::Pending => format!(
            "{name}: the WAL in {quarantine} is not analyzed yet\n    \
             it may contain discarded transactions; run this again after the member has rejoined"
        ),
        AnalysisState::Failed { error } => format!(
            "{name}: cannot analyze all WAL of {quarantine}: {error}\n    \
             it may contain discarded transactions; read it with pg_waldump before you delete it"
        ),
        AnalysisState::NoForkPoint => format!(
            "{name}: the unarchived WAL in {quarantine} has no known fork point, and is not analyzed\n    \
             read it with pg_waldump before you delete it"
        ),
    }
}

fn rows_of(rows: u64) -> String {
    if rows == 1 { "1 row".to_owned() } else { format!("{rows} rows") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_discarded_is_told_by_table_and_one_by_one() {
        let discarded = Discarded::parse(
            br#"{"quarantine":"/q/000000030000000000000019","timeline":3,"from":419407840,"last":419407900,"committed":3,
                "unfinished":1,"tables":{"app.public.t":4},"transactions":[
                {"xid":727,"at":"2026-11-25 18:57:49.6 UTC","tables":{"app.public.t":1}},
                {"xid":728,"at":"2026-11-25 18:57:49.7 UTC","tables":{"app.public.t":3}}]}"#,
        )
        .unwrap();
        let short = "db1: 3 committed and 1 unfinished transactions, timeline 3 from 0/18FFA7E0\n    \
                     WAL saved in /q/000000030000000000000019\n    app.public.t: 4 rows";
        assert_eq!(describe("db1", &discarded, false), short);
        let gone = Discarded { kept: false, ..discarded.clone() };
        assert!(describe("db1", &gone, false).contains("\n    WAL deleted to free space\n"));
        assert_eq!(
            describe("db1", &discarded, true),
            format!(
                "{short}\n    2026-11-25 18:57:49.6 UTC  transaction 727: app.public.t 1 row\n    \
                 2026-11-25 18:57:49.7 UTC  transaction 728: app.public.t 3 rows\n    \
                 and 1 more: read the WAL with pg_waldump"
            )
        );
    }
}
