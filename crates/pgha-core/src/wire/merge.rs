//! The merge behind `PATCH /config`: Patroni's `patch_config`, which differs from RFC 7396 (JSON Merge Patch) in one
//! case.

use serde_json::{Map, Value};

/// Merges `patch` into `target`: objects key by key, `null` removes a key, anything else replaces it.
///
/// The order of keys that stay is kept; new ones follow. An object under a key that held none is taken as it is, with each
/// `null` in it, which the RFC would leave out: as the first slots, `{"slots": {"a": null}}` makes a physical slot.
pub fn merge_patch(target: &mut Map<String, Value>, patch: &Map<String, Value>) {
    for (key, change) in patch {
        match change {
            Value::Null => {
                target.shift_remove(key);
            }
            change => match (target.get_mut(key), change) {
                (Some(Value::Object(inner)), Value::Object(changes)) => merge_patch(inner, changes),
                _ => drop(target.insert(key.clone(), change.clone())),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_first_object_keeps_its_nulls() {
        for (target, patch) in [
            (json!({}), json!({"slots":{"a":null}})),
            (json!({"slots":1}), json!({"slots":{"a":null}})),
            (json!({"slots":null}), json!({"slots":{"a":null}})),
        ] {
            let mut merged = target.as_object().unwrap().clone();
            merge_patch(&mut merged, patch.as_object().unwrap());
            assert_eq!(Value::Object(merged), patch, "{target}");
        }
    }

    /// The examples of RFC 7396, appendix A, in which both sides are objects.
    #[test]
    fn follows_the_rfc() {
        for (target, patch, expected) in [
            (json!({"a":"b"}), json!({"a":"c"}), json!({"a":"c"})),
            (json!({"a":"b"}), json!({"b":"c"}), json!({"a":"b","b":"c"})),
            (json!({"a":"b"}), json!({"a":null}), json!({})),
            (json!({"a":"b","b":"c"}), json!({"a":null}), json!({"b":"c"})),
            (json!({"a":["b"]}), json!({"a":"c"}), json!({"a":"c"})),
            (json!({"a":"c"}), json!({"a":["b"]}), json!({"a":["b"]})),
            (json!({"a":{"b":"c"}}), json!({"a":{"b":"d","c":null}}), json!({"a":{"b":"d"}})),
            (json!({"a":[{"b":"c"}]}), json!({"a":[1]}), json!({"a":[1]})),
            (json!({"e":null}), json!({"a":1}), json!({"e":null,"a":1})),
            (json!({"a":1}), json!({"a":{"b":2}}), json!({"a":{"b":2}})),
        ] {
            let mut merged = target.as_object().unwrap().clone();
            merge_patch(&mut merged, patch.as_object().unwrap());
            assert_eq!(Value::Object(merged), expected, "{target} and {patch}");
        }
    }
}
