//! Keys and enumerated values of TOML and JSON documents.
//!
//! Entries are paths: `a.b` is a key, `a[]` an array element, `a.*` any key of a map, `a=x` an enumerated value, and
//! `a{kind=x}.b` a key of one variant of a tagged enum.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde_json::Value;

/// Lists the keys of a JSON value.
pub fn json_keys(value: &Value) -> Vec<String> {
    fn walk(path: &str, value: &Value) -> Vec<String> {
        match value {
            Value::Array(elements) => elements.iter().flat_map(|element| walk(&format!("{path}[]"), element)).collect(),
            Value::Object(object) => {
                let children = object.iter().map(|(key, value)| (join(path, key), value));
                children.flat_map(|(path, value)| walk(&path, value).into_iter().chain([path])).collect()
            }
            _ => Vec::new(),
        }
    }
    walk("", value)
}

/// Lists the keys and enumerated values of a document that pgha reads. A JSON Schema has no aliases.
pub fn input_keys<T: JsonSchema>() -> Vec<String> {
    keys::<T>(SchemaSettings::default().for_deserialize())
}

/// The same for a document that pgha writes.
pub fn output_keys<T: JsonSchema>() -> Vec<String> {
    keys::<T>(SchemaSettings::default().for_serialize())
}

fn keys<T: JsonSchema>(settings: SchemaSettings) -> Vec<String> {
    entries("", inlined::<T>(settings).as_value())
}

pub(crate) fn inlined<T: JsonSchema>(settings: SchemaSettings) -> Schema {
    settings.with(|settings| settings.inline_subschemas = true).into_generator().into_root_schema_for::<T>()
}

fn entries(path: &str, schema: &Value) -> Vec<String> {
    if !schema.is_object() {
        return Vec::new();
    }
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let values = list("enum").chain([&schema["const"]]).filter_map(Value::as_str);
    let mut found: Vec<String> = values.map(|value| format!("{path}={value}")).collect();
    found.extend(["oneOf", "anyOf", "allOf"].into_iter().flat_map(list).flat_map(|choice| entries(path, choice)));
    found.extend(entries(&format!("{path}[]"), &schema["items"]));
    found.extend(entries(&join(path, "*"), &schema["additionalProperties"]));

    let properties = schema["properties"].as_object().into_iter().flatten();
    let (tags, fields): (Vec<_>, Vec<_>) = properties.partition(|(_, property)| property["const"].is_string());
    let mut variant = path.to_owned();
    for (tag, property) in tags {
        let name = property["const"].as_str().unwrap_or_default();
        found.push(format!("{}={name}", join(path, tag)));
        variant += &format!("{{{tag}={name}}}");
    }
    for (key, property) in fields {
        let key = join(&variant, key);
        found.extend(entries(&key, property));
        found.push(key);
    }
    found
}

pub(crate) fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}
