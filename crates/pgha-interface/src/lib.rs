//! Guards the names that a release has offered against accidents: a removal needs a changelog entry.
//!
//! `released/` holds one sorted list per kind of name. Each list has one test, named `released_*`, which derives the current
//! entries from the code and passes them to [`check`]. To update the lists: `PGHA_BLESS=1 cargo test --workspace released_`.
//!
//! The same tests render the generated parts of `docs/reference/` and pass them to [`check_page`], and the same command
//! updates those.

#![expect(clippy::missing_panics_doc, reason = "only tests call this crate, and a panic is how they fail")]

mod command_help;
mod command_line;
mod key_tables;
mod list;
mod metric_help;
mod page;
mod schema;
mod source;

pub use command_help::command_help;
pub use command_line::command_line;
pub use key_tables::key_tables;
pub use list::check;
pub use metric_help::metric_help;
pub use page::{check_page, table};
pub use schema::{input_keys, json_keys, output_keys};
pub use source::string_literals;
