//! Lines of `pg_hba.conf`: which of them Postgres would refuse, and why.
//!
//! One such line keeps Postgres from starting, and a running one from taking any change of the file. The rules are those of
//! `next_token`, `parse_hba_line` and `parse_hba_auth_opt` in `hba.c` of PostgreSQL 15. Not checked is what needs a host:
//! files that are named with `@`, names that are to be resolved, and LDAP beyond the form of its URL.

use std::net::IpAddr;

use crate::diagnostics::suggestion::nearest;
use crate::postgres::parameters::did_you_mean;

/// Why Postgres would refuse a line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HbaError {
    /// The line ends in a backslash, and the next line would be part of it.
    #[error("the line ends in `\\`, which would join it with the next line")]
    Continued,
    /// A word is longer than Postgres reads.
    #[error("`{0}…` exceeds PostgreSQL's limit of 255 bytes")]
    TooLong(String),
    /// The line ends too early.
    #[error("the line ends before the {0}")]
    Missing(&'static str),
    /// A list where one word must stand.
    #[error("more than one {0}: expected exactly one")]
    Several(&'static str),
    /// An unknown first word.
    #[error("`{word}` is not a connection type: expected {}{}", TYPES.join(", "), did_you_mean(nearest(word, TYPES)))]
    Type {
        /// The word.
        word: String,
    },
    /// A name with the length of a network behind it.
    #[error("`{0}` is a host name with a mask: expected an address before `/`, or the name alone")]
    MaskOfName(String),
    /// A length that the network cannot have.
    #[error("`{0}` has no valid mask: expected 0 to 32 after `/`, or 0 to 128 for IPv6")]
    Mask(String),
    /// A mask of its own that is no address.
    #[error("`{0}` is not a mask: expected one like 255.255.255.0, or a network like 10.0.0.0/8 before it")]
    NoMask(String),
    /// One is IPv4, the other IPv6.
    #[error("the address and the netmask do not match: one is IPv4, the other IPv6")]
    Kinds,
    /// An unknown method.
    #[error(
        "`{word}` is not an authentication method: expected one of {}{}",
        METHODS.join(", "),
        did_you_mean(nearest(word, METHODS))
    )]
    Method {
        /// The word.
        word: String,
    },
    /// A method that only some operating systems have.
    #[error("the method `{0}` is not supported on Linux")]
    Unsupported(String),
    /// A method that this connection type does not have.
    #[error("the method `{method}` works only on lines of type {types}")]
    MethodOfType {
        /// The method.
        method: &'static str,
        /// Where it works.
        types: &'static str,
    },
    /// Something after the method that is no option.
    #[error("`{0}` is not an option: expected name=value")]
    NotAnOption(String),
    /// An unknown option.
    #[error("`{name}` is not an authentication option{}", did_you_mean(nearest(name, OPTIONS.map(|(name, _)| name))))]
    Option {
        /// The name.
        name: String,
    },
    /// An option that does not go with the method.
    #[error("the option `{option}` is valid only for the methods {methods}")]
    OptionOfMethod {
        /// The option.
        option: String,
        /// With what it goes.
        methods: String,
    },
    /// An option that does not go with the type.
    #[error("the option `{0}` is valid only on hostssl lines")]
    OptionOfType(String),
    /// A value that an option cannot have.
    #[error("{option}={value}: expected {expected}")]
    Value {
        /// The option.
        option: String,
        /// Its value.
        value: String,
        /// What it could be.
        expected: &'static str,
    },
    /// Options that are missing or exclude each other.
    #[error("{0}")]
    Options(&'static str),
}

const TYPES: [&str; 6] = ["local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"];

const METHODS: [&str; 12] =
    ["trust", "reject", "scram-sha-256", "md5", "password", "gss", "ident", "peer", "ldap", "radius", "cert", "pam"];

/// Each option and the methods that it goes with; none: all of them, on lines of type `hostssl`.
const OPTIONS: [(&str, &[&str]); 25] = [
    ("map", &["ident", "peer", "gss", "cert"]),
    ("clientcert", &[]),
    ("clientname", &[]),
    ("pamservice", &["pam"]),
    ("pam_use_hostname", &["pam"]),
    ("ldapurl", &["ldap"]),
    ("ldaptls", &["ldap"]),
    ("ldapscheme", &["ldap"]),
    ("ldapserver", &["ldap"]),
    ("ldapport", &["ldap"]),
    ("ldapbinddn", &["ldap"]),
    ("ldapbindpasswd", &["ldap"]),
    ("ldapsearchattribute", &["ldap"]),
    ("ldapsearchfilter", &["ldap"]),
    ("ldapbasedn", &["ldap"]),
    ("ldapprefix", &["ldap"]),
    ("ldapsuffix", &["ldap"]),
    ("krb_realm", &["gss"]),
    ("include_realm", &["gss"]),
    ("compat_realm", &["sspi"]),
    ("upn_username", &["sspi"]),
    ("radiusservers", &["radius"]),
    ("radiusports", &["radius"]),
    ("radiussecrets", &["radius"]),
    ("radiusidentifiers", &["radius"]),
];

/// A word, and whether it was quoted: a quoted keyword is a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The word without its quotes.
    pub text: String,
    quoted: bool,
}

impl Token {
    /// Whether it is this word, unquoted.
    pub fn is_keyword(&self, word: &str) -> bool {
        !self.quoted && self.text == word
    }
}

/// Checks one line. Blank lines and comments are lines, too.
pub fn check(line: &str) -> Result<(), HbaError> {
    if line.trim_end_matches(['\r', '\n']).ends_with('\\') {
        return Err(HbaError::Continued);
    }
    let fields = fields(line)?;
    let mut fields = fields.iter();
    let Some(first) = fields.next() else { return Ok(()) };
    let kind = one(first, "connection type")?.text.as_str();
    if !TYPES.contains(&kind) {
        return Err(HbaError::Type { word: kind.to_owned() });
    }
    fields.next().ok_or(HbaError::Missing("databases"))?;
    fields.next().ok_or(HbaError::Missing("users"))?;
    if kind != "local" {
        let address = one(fields.next().ok_or(HbaError::Missing("address"))?, "address")?;
        if needs_mask(address)? {
            let mask = one(fields.next().ok_or(HbaError::Missing("netmask"))?, "mask")?;
            let family = numeric(&mask.text).ok_or_else(|| HbaError::NoMask(mask.text.clone()))?;
            if Some(family) != numeric(&address.text) {
                return Err(HbaError::Kinds);
            }
        }
    }
    let method = one(fields.next().ok_or(HbaError::Missing("authentication method"))?, "authentication method")?;
    let method = check_method(kind, &method.text)?;
    let options: Vec<(&str, &str)> = fields
        .flatten()
        .map(|token| token.text.split_once('=').ok_or_else(|| HbaError::NotAnOption(token.text.clone())))
        .collect::<Result<_, _>>()?;
    for (name, value) in &options {
        check_option(kind, method, name, value)?;
    }
    check_together(method, &options)
}

fn one<'a>(field: &'a [Token], what: &'static str) -> Result<&'a Token, HbaError> {
    match field {
        [token] => Ok(token),
        _ => Err(HbaError::Several(what)),
    }
}

/// The fields of a line, each a list of words.
pub fn fields(line: &str) -> Result<Vec<Vec<Token>>, HbaError> {
    let mut rest = line.chars().peekable();
    let mut fields = Vec::new();
    while rest.peek().is_some() {
        let mut field = Vec::new();
        while let Some((token, more)) = next_token(&mut rest)? {
            field.push(token);
            if !more {
                break;
            }
        }
        if !field.is_empty() {
            fields.push(field);
        }
    }
    Ok(fields)
}

/// The next word, and whether a comma follows it, which makes the one after it part of the same field.
fn next_token(rest: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Result<Option<(Token, bool)>, HbaError> {
    let blank = |char: char| matches!(char, ' ' | '\t' | '\r');
    while rest.next_if(|char| blank(*char) || *char == ',').is_some() {}
    let mut token = Token { text: String::new(), quoted: false };
    let (mut in_quote, mut was_quote, mut saw_quote, mut comma) = (false, false, false, false);
    while let Some(char) = rest.next_if(|char| in_quote || !blank(*char)) {
        match char {
            '#' if !in_quote => {
                rest.by_ref().for_each(drop);
                break;
            }
            ',' if !in_quote => {
                comma = true;
                break;
            }
            _ => {}
        }
        if char != '"' || was_quote {
            token.text.push(char);
        }
        // Two quotes in quotes are one.
        was_quote = in_quote && char == '"' && !was_quote;
        if char == '"' {
            in_quote = !in_quote;
            saw_quote = true;
            token.quoted |= token.text.is_empty();
        }
        if token.text.len() > 255 {
            return Err(HbaError::TooLong(token.text.chars().take(20).collect()));
        }
    }
    Ok((saw_quote || !token.text.is_empty()).then_some((token, comma)))
}

/// The family of an address in digits, in each form that `inet_aton` takes.
fn numeric(text: &str) -> Option<Family> {
    match text.parse::<IpAddr>() {
        Ok(IpAddr::V4(_)) => return Some(Family::V4),
        Ok(IpAddr::V6(_)) => return Some(Family::V6),
        Err(_) => {}
    }
    let parts: Vec<&str> = text.split('.').collect();
    let number = |part: &str| {
        let radix = if part.starts_with("0x") || part.starts_with("0X") { 16 } else { 8 };
        let digits = part.get(2..).filter(|_| radix == 16).unwrap_or(part);
        if radix == 8 && !part.starts_with('0') { part.parse().ok() } else { u32::from_str_radix(digits, radix).ok() }
    };
    let plain = parts.iter().all(|part| part.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    let (last, begin) = parts.split_last()?;
    let room = 32_u32.checked_sub(8 * u32::try_from(begin.len()).ok()?).filter(|room| *room > 0)?;
    let begins = begin.iter().all(|part| number(part).is_some_and(|number| number < 256));
    let ends = number(last).is_some_and(|number| u64::from(number) < 1 << room);
    (plain && begins && ends).then_some(Family::V4)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Family {
    V4,
    V6,
}

/// Whether a mask must follow in a field of its own.
fn needs_mask(address: &Token) -> Result<bool, HbaError> {
    if ["all", "samehost", "samenet"].iter().any(|word| address.is_keyword(word)) {
        return Ok(false);
    }
    let (host, mask) = match address.text.split_once('/') {
        Some((host, mask)) => (host, Some(mask)),
        None => (address.text.as_str(), None),
    };
    match (numeric(host), mask) {
        (None, None) => Ok(false),
        (None, Some(_)) => Err(HbaError::MaskOfName(address.text.clone())),
        (Some(_), None) => Ok(true),
        (Some(family), Some(bits)) => {
            let most = if family == Family::V4 { 32 } else { 128 };
            match bits.parse::<u8>() {
                Ok(bits) if bits <= most => Ok(false),
                _ => Err(HbaError::Mask(address.text.clone())),
            }
        }
    }
}

fn check_method(kind: &str, method: &str) -> Result<&'static str, HbaError> {
    if ["sspi", "bsd"].contains(&method) {
        return Err(HbaError::Unsupported(method.to_owned()));
    }
    let known = METHODS.iter().find(|known| **known == method);
    let method = *known.ok_or_else(|| HbaError::Method { word: method.to_owned() })?;
    match (method, kind) {
        // Postgres takes it for `peer`.
        ("ident", "local") => Ok("peer"),
        ("gss", "local") => Err(HbaError::MethodOfType { method, types: "host" }),
        ("peer", "local") | ("cert", "hostssl") => Ok(method),
        ("peer", _) => Err(HbaError::MethodOfType { method, types: "local" }),
        ("cert", _) => Err(HbaError::MethodOfType { method, types: "hostssl" }),
        _ => Ok(method),
    }
}

fn check_option(kind: &str, method: &str, name: &str, value: &str) -> Result<(), HbaError> {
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

/// C's `atoi`, as far as it matters whether that is 0.
fn leading_number(text: &str) -> u64 {
    let text = text.trim_start().trim_start_matches(['+', '-']);
    let digits = text.split(|char: char| !char.is_ascii_digit()).next().unwrap_or_default();
    digits.trim_start_matches('0').chars().next().map_or(0, |_| 1)
}

fn check_together(method: &str, options: &[(&str, &str)]) -> Result<(), HbaError> {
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Lines that Postgres 15 takes; a test of pgha-agent asks it about the same lines.
    const GOOD: &str = include_str!("hba/taken.conf");
    /// Lines that it refuses.
    const BAD: &str = include_str!("hba/refused.conf");

    #[test]
    fn what_postgres_takes_is_taken() {
        for line in GOOD.lines() {
            assert_eq!(check(line), Ok(()), "{line}");
        }
    }

    #[test]
    fn what_postgres_refuses_is_refused() {
        for line in BAD.lines().filter(|line| !line.is_empty()) {
            assert!(check(line).is_err(), "{line}");
        }
    }

    #[test]
    fn the_error_says_what_was_expected() {
        for (line, expected) in [
            ("hots all all all trust", "`hots` is not a connection type: expected local, host"),
            ("host all all 10.0.0.0/8 scram-sha256", "did you mean `scram-sha-256`?"),
            ("host all all 10.0.0.0 scram-sha-256", "`scram-sha-256` is not a mask"),
            ("host all all 10.0.0.0", "the line ends before the netmask"),
            ("local all all md5 \\", "the line ends in `\\`"),
            ("host all all all md5 map=x", "the option `map` is valid only for the methods ident, peer, gss, cert"),
        ] {
            let error = check(line).unwrap_err().to_string();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }

    #[test]
    fn words_are_split_as_by_postgres() {
        let texts = |line: &str| -> Vec<Vec<String>> {
            let fields = fields(line).unwrap();
            fields.into_iter().map(|field| field.into_iter().map(|token| token.text).collect()).collect()
        };
        assert_eq!(texts("host a, b,c \"d,e\" f # g"), [vec!["host"], vec!["a", "b", "c"], vec!["d,e"], vec!["f"]]);
        assert_eq!(texts(r#""a""b" ,x"#), [vec![r#"a"b"#], vec!["x"]]);
        assert_eq!(texts("\"\" \t#"), [vec![""]]);
        assert!(fields(&"x".repeat(256)).is_err() && fields(&"x".repeat(255)).is_ok());
    }

    #[test]
    fn addresses_have_all_forms_of_inet_aton() {
        for text in ["10.0.0.1", "10.1", "0x7f.1", "010.0.0.1", "4294967295", "::1", "fe80::1"] {
            assert!(numeric(text).is_some(), "{text}");
        }
        for text in ["256.1.1.1", "10.0.0.256", "4294967296", "1.2.3.4.5", "db1", "", "1..2", "1.+2"] {
            assert!(numeric(text).is_none(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn no_line_is_too_odd(line in "\\PC*") {
            let _ = check(&line);
        }

        #[test]
        fn every_method_word_and_list_is_read(
            databases in prop::collection::vec("[a-z]{1,5}", 1..4), bits in 0..=32_u8, method in prop::sample::select(METHODS.to_vec()),
        ) {
            let line = format!("host {} all 10.0.0.0/{bits} {method}", databases.join(","));
            let needs_more = ["peer", "cert", "ldap", "radius"].contains(&method);
            prop_assert_eq!(check(&line).is_err(), needs_more, "{}", line);
        }
    }
}
