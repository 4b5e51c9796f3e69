//! Logs DDL without its constants. `log_statement = ddl` would log passwords, and the data of other statements in the same string.

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::log::Line;
use crate::postgres::{self, Statement};
use crate::sql::Sql;

/// The client's statement in which a `DO` block has last begun.
static BLOCK: AtomicU64 = AtomicU64::new(0);
/// What was logged last, of the client's own texts and of those in a block.
static LOGGED: [AtomicU64; 2] = [AtomicU64::new(0), AtomicU64::new(0)];

/// Logs all DDL of a text when the first of it is about to run, because a statement's place in its text differs between versions.
///
/// What functions run is left out: they can drop a temporary table in each call.
// Its buffer must not enlarge the stack frame of each nested `CALL`.
#[inline(never)]
pub(crate) fn log(statement: Statement<'_>) {
    let current = postgres::statement_id();
    if statement.tag == c"DO" {
        BLOCK.store(current, Relaxed);
    }
    let is_in_function = statement.is_nested && BLOCK.load(Relaxed) != current;
    let tag = Sql { text: statement.tag.to_bytes(), has_escapes: false };
    if is_in_function || !tag.is_ddl() || !postgres::logs_ddl() {
        return;
    }
    let (sql, mut identity) = (statement.sql(), DefaultHasher::new());
    identity.write_u64(current);
    identity.write(if statement.is_nested { sql.text } else { b"" });
    if LOGGED[usize::from(statement.is_nested)].swap(identity.finish(), Relaxed) == identity.finish() {
        return;
    }
    for sql in sql.statements().filter(|sql| sql.is_ddl()) {
        postgres::log_ddl(Line::new(|out| sql.write_without_constants(out)).text());
    }
}
