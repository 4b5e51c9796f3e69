//! Resets a session of a transaction pool after each transaction, as `DISCARD ALL` would, but without its round trip.
//!
//! What the pooler tracks for each client stays: it sets parameters in a transaction of its own, and shares prepared statements.

use std::ffi::CString;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8};

use crate::environment::{POOLED_QUERY, POOLED_STATEMENTS};
use crate::{postgres, shared};

/// Further parameters would be reset, and the change reported to the pooler.
const MOST_PARAMETERS: usize = 16;

/// What the pooler tracks.
struct Tracked {
    /// Each with whether a change was reported to the pooler, which otherwise assumes the default.
    parameters: Vec<(CString, AtomicBool)>,
    statements: bool,
}

/// Set by the session's first query, which no client of the pool can precede or undo.
static TRACKED: OnceLock<Tracked> = OnceLock::new();
/// The number of `ReadyForQuery` messages, up to that of the first query.
static READY: AtomicU8 = AtomicU8::new(0);
/// The session may have state that only a transaction can remove.
static NEEDS_TRANSACTION: AtomicBool = AtomicBool::new(false);
static IS_RESETTING: AtomicBool = AtomicBool::new(false);
/// The unnamed statement was parsed before the last reset. Only PostgreSQL's main loop can drop it.
static UNNAMED_IS_FOREIGN: AtomicBool = AtomicBool::new(false);

/// A utility statement is about to run, possibly inside a function.
pub(crate) fn utility(tag: &[u8]) {
    NEEDS_TRANSACTION.fetch_or(matches!(tag, b"LISTEN" | b"PREPARE"), Relaxed);
}

/// A transaction that has written is about to commit.
pub(crate) fn commits() {
    NEEDS_TRANSACTION.fetch_or(postgres::has_temporary_schema(), Relaxed);
}

/// A message for the client is about to be buffered.
pub(crate) fn message(kind: u8, body: &[u8]) {
    let Some(tracked) = TRACKED.get() else { return recognize(kind) };
    match kind {
        // `ParseComplete` and `BindComplete`.
        b'1' if postgres::follow_unnamed_statement() => UNNAMED_IS_FOREIGN.store(false, Relaxed),
        b'1' if tracked.statements => shared::parsed(),
        b'2' if UNNAMED_IS_FOREIGN.load(Relaxed) && postgres::binds_unnamed_statement() => {
            postgres::fail_without_unnamed_statement();
        }
        b'2' if tracked.statements && !postgres::binds_unnamed_statement() => shared::bound(),
        b'S' => {
            for (name, is_changed) in &tracked.parameters {
                is_changed.fetch_or(body.starts_with(name.as_bytes_with_nul()), Relaxed);
            }
        }
        // The client's transaction is over, so this error is not for it.
        b'E' if IS_RESETTING.swap(false, Relaxed) => postgres::exit("pgha cannot reset this pooled session"),
        b'E' if tracked.statements => shared::failed(body),
        b'Z' if shared::is_broken() => {
            postgres::exit("pgha ends this pooled session, because a shared prepared statement no longer works")
        }
        b'Z' if body == b"I" => reset(tracked),
        _ => {}
    }
}

/// Any message of the first query will do, so the session is reset even if that query fails.
fn recognize(kind: u8) {
    match (READY.load(Relaxed), kind) {
        (ready @ 0..2, b'Z') => READY.store(ready + 1, Relaxed),
        (1, _) if !postgres::is_walsender() => {
            if let Some(tracked) = postgres::with_query(parse)
                && TRACKED.get_or_init(|| tracked).statements
            {
                postgres::intercept_analysis(shared::analyzed);
            }
        }
        _ => {}
    }
}

fn parse(query: &str) -> Option<Tracked> {
    let names = query.strip_prefix(POOLED_QUERY)?.split(' ');
    let statements = names.clone().any(|name| name == POOLED_STATEMENTS);
    let parameters = names.filter_map(|name| CString::new(name).ok()).map(|name| (name, AtomicBool::new(false)));
    Some(Tracked { parameters: parameters.collect(), statements })
}

fn reset(tracked: &Tracked) {
    IS_RESETTING.store(true, Relaxed);
    postgres::without_cancel(|| {
        let mut kept = [None; MOST_PARAMETERS];
        for (value, (name, is_changed)) in kept.iter_mut().zip(&tracked.parameters) {
            *value = is_changed.load(Relaxed).then(|| postgres::copy_setting(name)).flatten();
        }
        postgres::discard_in_memory(!tracked.statements);
        if NEEDS_TRANSACTION.load(Relaxed) {
            postgres::discard_in_transaction(tracked.statements);
            NEEDS_TRANSACTION.store(false, Relaxed);
        }
        for (value, (name, _)) in kept.into_iter().zip(&tracked.parameters) {
            if let Some(value) = value {
                postgres::restore_setting(name, value);
            }
        }
        postgres::report_settings();
    });
    UNNAMED_IS_FOREIGN.store(true, Relaxed);
    IS_RESETTING.store(false, Relaxed);
}
