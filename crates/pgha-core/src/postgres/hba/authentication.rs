//! Checks the authentication method of a `pg_hba.conf` line, and its options.

use super::error::HbaError;
use super::keywords::{METHODS, OPTIONS};

pub(super) fn check_method(kind: &str, method: &str) -> Result<&'static str, HbaError> {
    if ["sspi", "bsd"].contains(&method) {
        return Err(HbaError::Unsupported(method.to_owned()));
    }
    let known = METHODS.iter().find(|known| **known == method);
    let method = *known.ok_or_else(|| HbaError::Method { word: method.to_owned() })?;
    match (method, kind) {
        // PostgreSQL treats it as `peer`.
        ("ident", "local") => Ok("peer"),
        ("gss", "local") => Err(HbaError::MethodOfType { method, types: "host" }),
        ("peer", "local") | ("cert", "hostssl") => Ok(method),
        ("peer", _) => Err(HbaError::MethodOfType { method, types: "local" }),
        ("cert", _) => Err(HbaError::MethodOfType { method, types: "hostssl" }),
        _ => Ok(method),
    }
}

pub(super) fn check_option(kind: &str, method: &str, name: &str, value: &str) -> Result<(), HbaError> {
    let option = OPTIONS.iter().find(|(option, _)| *option == name);
    let (_, methods) = option.ok_or_else(|| HbaError::Option { name: name.to_owned() })?;
    if methods.is_empty() {
        if kind != "hostssl" {
            return Err(HbaError::OptionOfType(name.to_owned()));
        }
    } else if !methods.contains(&method) {
        return Err(HbaError::OptionOfMethod { option: name.to_owned(), methods: methods.join(", ") });
    }
    let expected = match name {
        "clientcert" if method == "cert" && value != "verify-full" => "verify-full, with the method cert",
        "clientcert" if !["verify-full", "verify-ca"].contains(&value) => "verify-full or verify-ca",
        "clientname" if !["CN", "DN"].contains(&value) => "CN or DN",
        "ldapport" if leading_number(value) == 0 => "a port",
        "radiusports" if value.split(',').any(|port| leading_number(port.trim()) == 0) => "ports, separated by commas",
        "ldapurl" if !["ldap://", "ldaps://"].iter().any(|scheme| value.starts_with(scheme)) => {
            "a URL that begins with ldap:// or ldaps://"
        }
        _ => return Ok(()),
    };
    Err(HbaError::Value { option: name.to_owned(), value: value.to_owned(), expected })
}

pub(super) fn check_together(method: &str, options: &[(&str, &str)]) -> Result<(), HbaError> {
    let value = |name: &str| options.iter().rev().find(|(option, _)| *option == name).map(|(_, value)| *value);
    let has = |name: &str| value(name).is_some();
    match method {
        "ldap" => {
            // ldap://host:port/base?attribute?scope?filter
            let url = value("ldapurl").and_then(|url| url.split_once("://")).map_or("", |(_, rest)| rest);
            let mut parts = url.split_once('/').map_or("", |(_, path)| path).split('?');
            let mut in_url = || parts.next().is_some_and(|part| !part.is_empty());
            let (base, attribute, _, filter) = (in_url(), in_url(), in_url(), in_url());
            let base = base || has("ldapbasedn");
            let (attribute, filter) = (attribute || has("ldapsearchattribute"), filter || has("ldapsearchfilter"));
            let direct = has("ldapprefix") || has("ldapsuffix");
            let search = base || has("ldapbinddn") || has("ldapbindpasswd") || attribute || filter;
            match (direct, base) {
                (true, _) if search => Err(HbaError::Options(
                    "ldapprefix and ldapsuffix cannot be combined with ldapbasedn, ldapbinddn, ldapbindpasswd, ldapsearchattribute, \
                     ldapsearchfilter or a path in ldapurl",
                )),
                (false, false) => Err(HbaError::Options("the method ldap needs ldapbasedn, ldapprefix or ldapsuffix")),
                _ if attribute && filter => {
                    Err(HbaError::Options("ldapsearchattribute and ldapsearchfilter cannot be combined"))
                }
                _ => Ok(()),
            }
        }
        "oauth" if !has("issuer") || !has("scope") => Err(HbaError::Options("the method oauth needs issuer and scope")),
        "oauth" if has("map") && value("delegate_ident_mapping") == Some("1") => {
            Err(HbaError::Options("map and delegate_ident_mapping cannot be combined"))
        }
        "radius" => {
            let entries = |name: &str| {
                let list = value(name).unwrap_or_default();
                if list.trim().is_empty() { 0 } else { list.split(',').count() }
            };
            let servers = entries("radiusservers");
            if servers == 0 || entries("radiussecrets") == 0 {
                return Err(HbaError::Options("the method radius needs radiusservers and radiussecrets"));
            }
            let fits = |name: &str| [0, 1, servers].contains(&entries(name));
            if ["radiussecrets", "radiusports", "radiusidentifiers"].into_iter().all(fits) {
                Ok(())
            } else {
                Err(HbaError::Options(
                    "radiussecrets, radiusports and radiusidentifiers need one entry, or as many as radiusservers",
                ))
            }
        }
        _ => Ok(()),
    }
}

/// C's `atoi`, as far as it matters whether that is 0.
fn leading_number(text: &str) -> u64 {
    let text = text.trim_start().trim_start_matches(['+', '-']);
    let digits = text.split(|char: char| !char.is_ascii_digit()).next().unwrap_or_default();
    digits.trim_start_matches('0').chars().next().map_or(0, |_| 1)
}
