//! Follows the messages that a session sends, and waits before any of them leave its send buffer.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use crate::wait::Terminated;
use crate::{client, postgres, replication, slot};

/// PostgreSQL sends a buffer that is full without asking (`PQ_SEND_BUFFER_SIZE`).
const BUFFER: usize = 8192;
/// The type and the length of a message.
const HEADER: usize = 5;

static BUFFERED: AtomicUsize = AtomicUsize::new(0);
/// The buffer has more than the authentication and the reason for a termination.
static HAS_ANSWER: AtomicBool = AtomicBool::new(false);
/// The transaction has called a function that decodes WAL.
static DECODES: AtomicBool = AtomicBool::new(false);
/// The buffer ends with the report that no transaction is open.
static IS_IDLE: AtomicBool = AtomicBool::new(false);
/// The buffer has an answer that must never be sent.
static IS_CLOSED: AtomicBool = AtomicBool::new(false);

pub(crate) fn decodes() {
    if !client::is_agent() && admits(slot::await_listed) {
        DECODES.store(true, Relaxed);
    }
}

/// Whether a message may be added to the buffer.
pub(crate) fn admits_message(kind: u8, body: &[u8]) -> bool {
    let is_farewell = is_farewell(kind, body);
    if is_farewell {
        postgres::note_exit();
    }
    let is_answer = !is_farewell && kind != b'R';
    if is_answer && postgres::is_walsender() && !admits(slot::await_listed) {
        return false;
    }
    let length = HEADER + body.len();
    IS_IDLE.store(false, Relaxed);
    if BUFFERED.load(Relaxed) + length > BUFFER {
        // The beginning of a long message is sent at once.
        HAS_ANSWER.fetch_or(is_answer, Relaxed);
        if !(admits_flush() && postgres::flush()) {
            return false;
        }
    }
    BUFFERED.store(BUFFERED.load(Relaxed) + length, Relaxed);
    HAS_ANSWER.store(HAS_ANSWER.load(Relaxed) || is_answer, Relaxed);
    IS_IDLE.store(kind == b'Z' && body == b"I", Relaxed);
    !IS_CLOSED.load(Relaxed)
}

/// Whether the buffer may be sent.
pub(crate) fn admits_flush() -> bool {
    let is_admitted = admits(|| if HAS_ANSWER.load(Relaxed) { await_answer() } else { Ok(()) });
    BUFFERED.store(0, Relaxed);
    HAS_ANSWER.store(false, Relaxed);
    if IS_IDLE.swap(false, Relaxed) {
        DECODES.store(false, Relaxed);
    }
    is_admitted
}

/// Whether a logical walsender may send a change, or a keepalive, whose position the consumer would confirm.
pub(crate) fn admits_change() -> bool {
    admits(|| slot::await_listed().and_then(|()| replication::await_decoded()))
}

fn admits(wait: impl FnOnce() -> Result<(), Terminated>) -> bool {
    if !IS_CLOSED.load(Relaxed) && !postgres::is_in_recovery() && wait().is_err() {
        IS_CLOSED.store(true, Relaxed);
        postgres::lose_client();
    }
    !IS_CLOSED.load(Relaxed)
}

fn await_answer() -> Result<(), Terminated> {
    slot::await_created()?;
    // The snapshot of a new slot shows commits that are only in the WAL. A walsender must write none: it outlives the shutdown checkpoint.
    let is_walsender = postgres::is_walsender();
    if DECODES.load(Relaxed) || is_walsender && !client::is_exempt() {
        replication::await_flushed()?;
    }
    if is_walsender { Ok(()) } else { client::await_answer() }
}

/// Whether this is the last message of a process that exits: a fatal error, or the warning of a shutdown.
fn is_farewell(kind: u8, body: &[u8]) -> bool {
    let mut fields = body.split(|byte| *byte == 0);
    match kind {
        b'E' => fields.any(|field| matches!(field, b"VFATAL" | b"VPANIC")),
        b'N' => fields.any(|field| matches!(field, b"C57P01" | b"C57P02")),
        _ => false,
    }
}
