//! `schema`: prints the JSON Schema of the inventory.

use std::io::{self, Write as _};

/// Generated from `inventory/schema.rs` by the test `released_json_schema_matches_the_parser`.
const JSON_SCHEMA: &str = include_str!("../inventory/inventory.schema.json");

pub(crate) fn run() -> io::Result<()> {
    io::stdout().write_all(JSON_SCHEMA.as_bytes())
}
