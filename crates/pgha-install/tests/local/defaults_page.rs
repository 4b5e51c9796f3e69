//! Generates the tables and values of `docs/reference/defaults.md`.

use pgha_core::postgres::parameters::defaults::{
    DEFAULTS, FORMER, MEMBER_TIMEOUT, ParameterDefault, Source, slot_wal_keep_size,
};
use pgha_install::roles::HAPROXY_DEFAULTS;
use pgha_interface::{check_page, table};

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn parameters() -> String {
    let row = |ParameterDefault { name, value, stock, source, reason }: &ParameterDefault| {
        let stored = if *source == Source::Agent { "no" } else { "yes" };
        let stock = if stock.starts_with("the ") { (*stock).to_owned() } else { code(stock) };
        [code(name), code(value), stock, stored.to_owned(), (*reason).to_owned()]
    };
    let rows = DEFAULTS.iter().filter(|default| default.value != default.stock).map(row);
    table(["Parameter", "pgha", "Stock", "Stored", "Reason"], rows)
}

fn former() -> String {
    let now = |replacement: Option<&str>| replacement.map_or_else(|| "removed".to_owned(), code);
    let rows = FORMER.iter().map(|it| [code(it.name), code(it.value), now(it.replacement)]);
    table(["Parameter", "Former value", "Now"], rows)
}

fn haproxy() -> String {
    let rows = HAPROXY_DEFAULTS.iter().map(|(directive, reason)| [code(directive), (*reason).to_owned()]);
    table(["Directive", "Reason"], rows)
}

#[test]
fn released_defaults() {
    let parts = [
        ("parameters", parameters()),
        ("former", former()),
        ("haproxy", haproxy()),
        ("member-timeout", code(MEMBER_TIMEOUT)),
        ("slot-wal", code(&slot_wal_keep_size(0))),
    ];
    check_page("defaults", parts);
}
