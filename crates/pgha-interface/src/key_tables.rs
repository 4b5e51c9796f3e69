//! The reference of a TOML file, from the doc comments in its JSON Schema.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

use crate::page::{quoted, table};
use crate::schema::{inlined, join};

/// One table for each section, named by its dotted path, or `keys` for the top level.
///
/// A doc comment can end with `Default: TEXT.` for a default that serde does not know.
pub fn key_tables<T: JsonSchema>() -> Vec<(String, String)> {
    let mut tables = Vec::new();
    add_section("", inlined::<T>(SchemaSettings::default().for_deserialize()).as_value(), &mut tables);
    tables
}

/// Returns `false` for what is only a row of its parent: a plain value, or a section like an earlier one.
fn add_section(path: &str, schema: &Value, tables: &mut Vec<(String, String)>) -> bool {
    let mut rows = Vec::new();
    for choice in choices(schema) {
        for (key, property) in choice["properties"].as_object().into_iter().flatten() {
            if let Some(variant) = property["const"].as_str() {
                rows.push([format!("`{key} = \"{variant}\"`"), String::new(), description(choice)]);
            } else if !add_section(&join(path, key), property, tables) {
                let is_required = choice["required"].as_array().is_some_and(|keys| keys.iter().any(|it| it == key));
                rows.push(row(key, property, is_required));
            }
        }
    }
    if rows.is_empty() {
        return false;
    }
    let text = table(["Key", "Default", "Meaning"], rows);
    let is_new = tables.iter().all(|(_, earlier)| *earlier != text);
    if is_new {
        let name = if path.is_empty() { "keys" } else { path };
        tables.push((name.to_owned(), text));
    }
    is_new
}

fn row(key: &str, property: &Value, is_required: bool) -> [String; 3] {
    let text = description(property);
    let (mut meaning, default) = match (text.rsplit_once(" Default: "), &property["default"]) {
        (Some((meaning, default)), _) => (meaning.to_owned(), default.trim_end_matches('.').to_owned()),
        _ if is_required => (text.clone(), "required".to_owned()),
        (_, value @ (Value::Bool(_) | Value::Number(_) | Value::String(_))) => (text.clone(), format!("`{value}`")),
        _ => (text.clone(), String::new()),
    };
    let mut values: Vec<String> = Vec::new();
    for choice in choices(property) {
        let listed = choice["enum"].as_array().into_iter().flatten().chain([&choice["const"]]);
        values.extend(listed.filter(|value| !value.is_null()).map(Value::to_string));
    }
    if values.iter().any(|value| !meaning.contains(value.as_str())) {
        meaning += &format!(" Values: {}.", quoted(&values));
    }
    [format!("`{key}`"), default, meaning]
}

fn description(schema: &Value) -> String {
    schema["description"].as_str().unwrap_or_default().replace('\n', " ")
}

/// The schema, its alternatives, and the schemas of its elements.
fn choices(schema: &Value) -> Vec<&Value> {
    if !schema.is_object() {
        return Vec::new();
    }
    let alternatives = ["oneOf", "anyOf", "allOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    let nested = alternatives.chain([&schema["items"], &schema["additionalProperties"]]).flat_map(choices);
    std::iter::once(schema).chain(nested).collect()
}
