//! The prepared statements that a pooler shares between its clients.
//!
//! A client that prepares the same bytes later gets the existing statement. A reset discards its plan, but not its raw parse tree
//! and parameter types. So it must fail if a new `Parse` would give others. The pooler would never prepare it again, so that also
//! ends the session.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, PoisonError};

use crate::postgres::{self, Query, Source};

/// PgBouncer names a shared statement with this and a number.
const PREFIX: &[u8] = b"PGBOUNCER_";

/// What a `Parse` has fixed.
#[derive(Clone, Copy)]
struct Parsed {
    /// PostgreSQL reuses the address of a closed statement.
    text: Digest,
    syntax: Syntax,
    /// Only where [`postgres::guard_parameter_types`] cannot see the declared types.
    casts: Option<Digest>,
}

/// The settings that decide what a text means, as far as they affect it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Syntax {
    has_escapes: bool,
    encoding: Option<postgres::Encoding>,
}

impl Syntax {
    fn of(text: &[u8]) -> Self {
        Self {
            has_escapes: text.contains(&b'\\') && postgres::has_escapes(),
            encoding: (!text.is_ascii() && postgres::converts_text()).then(postgres::client_encoding),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Digest(u64);

impl Digest {
    fn of(parts: impl IntoIterator<Item: Hash>) -> Self {
        let mut hasher = DefaultHasher::new();
        parts.into_iter().for_each(|part| part.hash(&mut hasher));
        Self(hasher.finish())
    }
}

/// By the address of the text. Most statements need no entry.
static STATEMENTS: Mutex<BTreeMap<usize, Parsed>> = Mutex::new(BTreeMap::new());
/// The casts in the client's current message, or 0.
static CASTS: AtomicU64 = AtomicU64::new(0);
static IS_BROKEN: AtomicBool = AtomicBool::new(false);

fn with_statements<T>(work: impl FnOnce(&mut BTreeMap<usize, Parsed>) -> T) -> T {
    work(&mut STATEMENTS.lock().unwrap_or_else(PoisonError::into_inner))
}

fn find(source: Source<'_>) -> Option<Parsed> {
    with_statements(|all| all.get(&source.address()).copied()).filter(|it| it.text == Digest::of([source.text()]))
}

/// A parameter whose type no longer fits gets a cast, or another operator.
fn casts(query: Query) -> Option<Digest> {
    query.with_tree(|tree| {
        const FIELDS: [&[u8]; 4] = [b"opno ", b"opnos ", b"funcresulttype ", b"coerceformat "];
        Digest::of(tree.split(|byte| *byte == b':').filter(|field| FIELDS.iter().any(|name| field.starts_with(name))))
    })
}

/// PostgreSQL has analyzed a statement, for the first time or again.
pub(crate) fn analyzed(source: Source<'_>, query: Query) {
    if let Some(before) = find(source).and_then(|parsed| parsed.casts) {
        if casts(query) != Some(before) {
            postgres::fail_statement(postgres::OTHER_PARAMETER_TYPE);
        }
    } else if source.is_current() {
        let is_unguarded = postgres::converts_text() && source.text().contains(&b'$');
        CASTS.store(if is_unguarded { casts(query).map_or(0, |it| it.0) } else { 0 }, Relaxed);
    }
}

/// After the `Parse` of a named statement.
pub(crate) fn parsed() {
    postgres::guard_parameter_types(PREFIX);
    let casts = Some(Digest(CASTS.swap(0, Relaxed))).filter(|casts| casts.0 != 0);
    postgres::with_newest_statement(|source| {
        let text = source.text();
        if casts.is_some() || text.contains(&b'\\') || !text.is_ascii() {
            let parsed = Parsed { text: Digest::of([text]), syntax: Syntax::of(text), casts };
            with_statements(|all| all.insert(source.address(), parsed));
        } else {
            with_statements(|all| all.remove(&source.address()));
        }
    });
}

/// After the `Bind` of a named statement.
pub(crate) fn bound() {
    postgres::with_current_statement(|source| {
        if find(source).is_some_and(|parsed| parsed.syntax != Syntax::of(source.text())) {
            postgres::fail_statement(c"cached plan must not change client_encoding or standard_conforming_strings");
        }
    });
}

/// Notes an error that says that a statement no longer fits, or that it was deallocated without the pooler's knowledge.
pub(crate) fn failed(error: &[u8]) {
    let field = |code: u8| error.split(|byte| *byte == 0).find_map(|it| it.strip_prefix(&[code]));
    let is_stale = match field(b'R').unwrap_or_default() {
        // The latter two: the type of a parameter was dropped.
        b"RevalidateCachedQuery" | b"getTypeInputInfo" | b"getTypeBinaryInputInfo" => true,
        b"FetchPreparedStatement" => error.windows(PREFIX.len()).any(|it| it == PREFIX),
        _ => false,
    };
    IS_BROKEN.fetch_or(is_stale, Relaxed);
    // An analysis with outdated parameter types can fail before `analyzed` sees it. Its errors have a position.
    if field(b'P').is_some() && field(b'C').is_some_and(|state| state.starts_with(b"42")) {
        let is_unguarded = |parsed: &Parsed| parsed.casts.is_some();
        // A `Describe` does not show its statement.
        let mut is_affected = with_statements(|all| all.values().any(is_unguarded));
        postgres::with_current_statement(|source| is_affected = find(source).as_ref().is_some_and(is_unguarded));
        IS_BROKEN.fetch_or(is_affected, Relaxed);
    }
}

pub(crate) fn is_broken() -> bool {
    IS_BROKEN.load(Relaxed)
}
