//! What LDAP rules need on a member: the bind password, and the settings of the LDAP client library.
//!
//! PostgreSQL logs the matching line of `pg_hba.conf` for a failed login, and backups contain that file. The line therefore has
//! only `@FILE`, which PostgreSQL replaces with the option from a file outside the data directory.

use pgha_core::postgres::hba::{fields, option};
use pgha_inventory::model::Cluster;

use crate::credentials::secrets::{LDAP_BIND, Secrets};
use crate::resource::{File, MARK};
use crate::roles::blueprint::Blueprint;

pub(in crate::roles) const BIND_FILE: &str = "/etc/pgha/ldap-bind.conf";
pub(in crate::roles) const LDAP_CA_FILE: &str = "/etc/pgha/tls/ldap-ca.crt";
pub(super) const BIND_OPTION: &str = "ldapbindpasswd";
/// Without a timeout, an unreachable server outlasts `authentication_timeout`, and the next one is never tried.
const CONNECT_SECONDS: u32 = 3;

/// Whether a rule binds as a service account and has no password of its own.
pub(super) fn needs_password(line: &str) -> bool {
    let has_file = fields(line).iter().skip(3).flatten().any(|token| token.text.starts_with("@/"));
    option(line, "ldapbinddn").is_some() && option(line, BIND_OPTION).is_none() && !has_file
}

/// The bind password, if the secrets file has it and a rule needs it.
pub(super) fn password<'a>(cluster: &Cluster, secrets: &'a Secrets) -> Option<&'a str> {
    let password = secrets.get(LDAP_BIND);
    (!password.is_empty() && cluster.hba.iter().any(|line| needs_password(line))).then_some(password)
}

/// The paths and files for a member.
pub(in crate::roles) fn files(blueprint: &Blueprint) -> Vec<(&'static str, File)> {
    let mut files = Vec::new();
    if let Some(password) = password(&blueprint.cluster, &blueprint.secrets) {
        let text = format!("# {MARK}: changes made here are undone by its next run.\n{}\n", bind_option(password));
        files.push((BIND_FILE, File::public(BIND_FILE, text).without_diff().owned(0o640, "root", "postgres")));
    }
    if let Some(ca) = &blueprint.cluster.authentication.ldap_ca {
        files.push((LDAP_CA_FILE, File::public(LDAP_CA_FILE, &ca.pem).without_diff()));
    }
    files
}

/// Each backend reads this file from its home directory at its first LDAP login. Unlike a variable in the unit, it needs no
/// restart, and unlike `/etc/ldap/ldap.conf`, it affects no other user.
pub(in crate::roles) fn library_settings(blueprint: &Blueprint, home: &str) -> Option<File> {
    let has_ca = blueprint.cluster.authentication.ldap_ca.is_some();
    let tls = if has_ca { format!("TLS_CACERT {LDAP_CA_FILE}\nTLS_REQCERT demand\n") } else { String::new() };
    let text = format!("# {MARK}. Put your own settings into .ldaprc.\nNETWORK_TIMEOUT {CONNECT_SECONDS}\n{tls}");
    (has_ca || password(&blueprint.cluster, &blueprint.secrets).is_some())
        .then(|| File::public(format!("{home}/ldaprc"), text))
}

fn bind_option(password: &str) -> String {
    format!("{BIND_OPTION}=\"{}\"", password.replace('"', "\"\""))
}

/// The password in [`BIND_FILE`].
pub(in crate::roles) fn read_secrets(text: &str) -> Vec<(&'static str, String)> {
    let tokens = text.lines().flat_map(fields).flatten();
    let passwords = tokens.filter_map(|it| Some(it.text.strip_prefix(BIND_OPTION)?.strip_prefix('=')?.to_owned()));
    passwords.map(|password| (LDAP_BIND, password)).collect()
}
