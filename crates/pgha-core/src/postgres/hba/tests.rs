//! Tests of the `pg_hba.conf` checks.

use proptest::prelude::*;

use super::address::numeric;
use super::keywords::METHODS;
use super::*;

/// Lines that PostgreSQL 15 accepts; a test of pgha-agent checks them against a real server.
const GOOD: &str = include_str!("taken.conf");
/// Lines that it rejects.
const BAD: &str = include_str!("refused.conf");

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
