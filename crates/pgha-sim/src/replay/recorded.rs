//! Compares a value that the current code has computed with its recording, in the fields that the journal contains.
//!
//! During an upgrade, an earlier agent ignores the keys that newer members publish, and its journal has no fields for them.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// No struct has a field of this name.
const UNKNOWN_FIELD: &str = "\0";

/// Whether `today` equals `recorded`, except in struct fields that `written`, the recording's JSON, lacks.
pub(super) fn agrees<T: Serialize + DeserializeOwned>(today: &T, recorded: &T, written: &Value) -> bool {
    let (Ok(today), Ok(recorded)) = (serde_json::to_value(today), serde_json::to_value(recorded)) else { return false };
    agrees_at("", &today, &recorded, written, &|pointer| is_struct::<T>(&today, pointer))
}

fn agrees_at(
    pointer: &str,
    today: &Value,
    recorded: &Value,
    written: &Value,
    is_struct: &dyn Fn(&str) -> bool,
) -> bool {
    let (Some(new), Some(old)) = (today.as_object(), recorded.as_object()) else { return today == recorded };
    new.keys().chain(old.keys()).all(|key| match (new.get(key), old.get(key), written.get(key)) {
        (new, old, _) if new == old => true,
        // An entry that is missing from a map, such as a member, is a difference.
        (_, _, None) => is_struct(pointer),
        (Some(new), Some(old), Some(written)) => {
            let pointer = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
            agrees_at(&pointer, new, old, written, is_struct)
        }
        _ => false,
    })
}

/// JSON has objects for both structs and maps. A struct ignores an unknown key, while a map keeps or rejects it.
fn is_struct<T: Serialize + DeserializeOwned>(whole: &Value, pointer: &str) -> bool {
    let mut probe = whole.clone();
    let Some(object) = probe.pointer_mut(pointer).and_then(Value::as_object_mut) else { return false };
    object.insert(UNKNOWN_FIELD.to_owned(), Value::Bool(true));
    serde_json::from_value::<T>(probe).and_then(serde_json::to_value).is_ok_and(|read| read == *whole)
}

#[cfg(test)]
mod tests {
    use pgha_core::observation::Cluster;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_fields_that_were_not_recorded_may_differ() {
        let cluster = |json: &Value| serde_json::from_value::<Cluster>(json.clone()).unwrap();
        let written = json!({"members": {"db1": {"is_running": true}}});
        for (members, expected) in [
            (json!({"db1": {"is_running": true, "is_closed": true, "logical_slots": ["cdc"]}}), true),
            (json!({"db1": {"is_running": false, "is_closed": true}}), false),
            (json!({"db1": {"is_running": true}, "db2": {}}), false),
            (json!({}), false),
        ] {
            let today = cluster(&json!({"members": members}));
            assert_eq!(agrees(&today, &cluster(&written), &written), expected, "{members}");
        }
    }
}
