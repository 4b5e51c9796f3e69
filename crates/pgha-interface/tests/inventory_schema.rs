//! The JSON Schema that `pgha-install schema` prints matches the types of the inventory's parser.

use std::{env, fs};

use pgha_core::postgres::version::PgVersion;
use pgha_interface::{Schema, json_schema};
use serde_json::json;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../pgha-install/src/inventory/inventory.schema.json");

#[test]
fn released_json_schema_matches_the_parser() {
    let types = Schema::input(&["pgha-install/src", "pgha-core/src"]);
    let derived = json_schema(&types, "pgha-install/src/inventory/schema.rs", "Inventory");
    let mut schema = json!({ "$schema": "http://json-schema.org/draft-07/schema#", "title": "pgha inventory" });
    schema.as_object_mut().unwrap().extend(derived.as_object().unwrap().clone());
    // The parser takes any number, so that validation can explain which versions are supported.
    schema["properties"]["cluster"]["properties"]["postgres"]["enum"] = json!(PgVersion::ALL);
    let text = format!("{schema:#}\n");
    if env::var_os("PGHA_BLESS").is_some() {
        fs::write(FILE, &text).unwrap();
    }
    let is_current = fs::read_to_string(FILE).unwrap() == text;
    assert!(is_current, "{FILE} is out of date: run `PGHA_BLESS=1 cargo test --workspace released_`");
}
