//! Removes secrets from what a report collects: the known ones wherever they are, and others by their place in a document.

use std::cmp::Reverse;

use pgha_core::postgres::parameters::secret::{HIDDEN, may_be_secret};
use serde_json::Value;

/// What precedes a credential in a connection string or a line of `pg_hba.conf`.
const CREDENTIAL_KEYS: [&str; 3] = ["password=", "passwd=", "secrets="];

/// The known secrets in each notation, the longest first.
pub(super) struct Redactor(Vec<String>);

impl Redactor {
    pub(super) fn new<'a>(secrets: impl Iterator<Item = &'a str>) -> Self {
        // A journal has JSON within JSON.
        let escaped = |text: &String| Some(text.replace('\\', r"\\").replace('"', r#"\""#));
        let notations = |secret: &str| std::iter::successors(Some(secret.to_owned()), escaped).take(3);
        let mut all: Vec<String> = secrets.filter(|secret| !secret.is_empty()).flat_map(notations).collect();
        all.sort_by_key(|secret| Reverse(secret.len()));
        all.dedup();
        Self(all)
    }

    pub(super) fn text(&self, mut text: String) -> String {
        for secret in &self.0 {
            if text.contains(secret) {
                text = text.replace(secret, HIDDEN);
            }
        }
        text
    }
}

/// A configuration file without its comments, which can hold anything. `None` if it is not TOML.
pub(super) fn configuration(text: &str) -> Option<String> {
    let mut document: Value = toml::from_str(text).ok()?;
    hide(&mut document, true);
    toml::to_string(&document).ok()
}

/// A line of the decision journal, which has the cluster settings of its time.
pub(super) fn journal_line(mut line: Value) -> String {
    hide(&mut line, false);
    line.to_string()
}

/// A line of a log, which ends where a credential begins: after a failed login, PostgreSQL quotes the line of `pg_hba.conf`.
pub(super) fn log_line(mut line: String) -> String {
    let lower = line.to_ascii_lowercase();
    if let Some(end) = CREDENTIAL_KEYS.into_iter().filter_map(|key| Some(lower.find(key)? + key.len())).min() {
        line.replace_range(end.., HIDDEN);
    }
    line
}

/// `is_written`: operators write this document, so its keys tell what they hold.
fn hide(value: &mut Value, is_written: bool) {
    let is_secret =
        |key: &str| key.starts_with("on_") || ["command", "conninfo", "password"].iter().any(|it| key.ends_with(it));
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| hide(item, is_written)),
        Value::Object(fields) => {
            for (key, field) in fields {
                match field {
                    Value::Object(parameters) if key == "parameters" || is_written && key == "settings" => {
                        let secret = parameters.iter_mut().filter(|(name, _)| may_be_secret(name));
                        secret.for_each(|(_, value)| *value = HIDDEN.into());
                    }
                    Value::String(text) if is_written && is_secret(key) => HIDDEN.clone_into(text),
                    field => hide(field, is_written),
                }
            }
        }
        Value::String(text) => match serde_json::from_str::<Value>(text).ok().filter(Value::is_object) {
            Some(znode) => {
                let mut hidden = znode.clone();
                hide(&mut hidden, true);
                if hidden != znode {
                    *text = hidden.to_string();
                }
            }
            None if has_credential(text) => HIDDEN.clone_into(text),
            None => {}
        },
        _ => {}
    }
}

/// As a connection string, a line of `pg_hba.conf` or a URL can.
fn has_credential(text: &str) -> bool {
    let text = text.to_ascii_lowercase().replace(" =", "=");
    let mut authorities = text.split("://").skip(1).filter_map(|rest| rest.split('/').next());
    CREDENTIAL_KEYS.iter().any(|key| text.contains(key)) || authorities.any(|it| it.contains('@'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_configuration_keeps_all_but_its_secrets() {
        let inventory = r#"
            # The password is needle.
            hooks = { on_start = "notify --token needle", timeout = "5s" }
            roles = [{ name = "app", password = false, settings = { "app.key" = "needle", work_mem = "1MB" } }]
            [postgres]
            hba = ["host all all all ldap ldapbindpasswd=needle", "host all all all reject"]
            repository.url = "https://me:needle@mirror/apt"
            parameters = { app.key = "needle", ssl_passphrase_command = "echo needle", shared_buffers = "8GB" }"#;
        let text = configuration(inventory).unwrap();
        assert!(!text.contains("needle"), "{text}");
        assert!(["5s", "1MB", "8GB", "all reject", "password = false"].iter().all(|it| text.contains(it)), "{text}");
    }

    #[test]
    fn a_log_line_ends_where_a_credential_begins() {
        let start = "DETAIL:  Connection matched pg_hba.conf line 9: \"host all all all radius radiussecrets=";
        assert_eq!(log_line(format!("{start}needle radiusservers=a\"")), format!("{start}{HIDDEN}"));
        let failed = "FATAL:  password authentication failed";
        assert_eq!(log_line(failed.to_owned()), failed);
    }

    #[test]
    fn a_journal_line_keeps_all_but_its_secrets() {
        let secret = r#"a"b\needle"#;
        let line = |key: &str, tag: &str| {
            let config = json!({"postgresql": {"parameters": {"app.key": key, "work_mem": "1MB"}}}).to_string();
            let (member, sync) = (json!({"tag": tag}).to_string(), r#"{"leader": "db1"}"#);
            json!({"znodes": [config, member, sync], "text": tag, "settings": {"parameters": {"app.key": key}, "ttl": 5}})
        };
        let redacted = Redactor::new(["", "needle", secret].into_iter()).text(journal_line(line("other", secret)));
        assert_eq!(redacted, line(HIDDEN, HIDDEN).to_string());
    }
}
