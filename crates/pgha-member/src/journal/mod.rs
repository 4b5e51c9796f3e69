//! The journal: a member's observations, decisions and effects as JSON Lines, from which its iterations can be
//! replayed.
//!
//! ```text
//! {"head":{"format":4,"pgha":"0.1.0","at":"…","started":"…","settings":{…},"first_settings":{…}}}
//! {"turn":{"number":17,"at":"…","code":"leading","text":"…","actions":[…],"memory":{…},"observation":{…},"znodes":{…}}}
//! {"course":{"number":17,"steps":[{"at":81250,"came":"done","effect":{"write":{…}}},…]}}
//! ```
//!
//! A `head` starts each file and each run of an agent. A `turn` is one iteration: the inputs of a decision, and the
//! decision. Its `course` follows when the iteration ends: every effect that the [member](crate::member::Member)
//! requested, with its result. Iterations in which only time has passed are omitted ([`Turn::is_news_after`]), so their
//! numbers are missing.
//!
//! A head sets the format of the lines after it. An upgraded agent appends to the newest file, so one file can mix
//! formats.

mod changes;
mod format;
pub mod format1;
mod reader;
mod recorder;
#[cfg(test)]
mod tests;

pub use changes::HEARTBEAT;
pub use format::{Course, FORMAT, Head, Step, Turn};
pub use reader::{JournalError, Line, lines, torn};
pub use recorder::Recorder;
