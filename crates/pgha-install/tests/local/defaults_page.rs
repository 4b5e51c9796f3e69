//! Generates `docs/reference/defaults.md`. `PGHA_BLESS=1` rewrites the page.

use pgha_core::postgres::parameters::defaults::{
    DEFAULTS, FORMER, MEMBER_TIMEOUT, ParameterDefault, Source, slot_wal_keep_size,
};
use pgha_install::roles::HAPROXY_DEFAULTS;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/defaults.md");

fn parameters() -> String {
    let row = |ParameterDefault { name, value, stock, source, reason }: &ParameterDefault| {
        let stored = if *source == Source::Agent { "no" } else { "yes" };
        let stock = if stock.starts_with("the ") { (*stock).to_owned() } else { format!("`{stock}`") };
        format!("| `{name}` | `{value}` | {stock} | {stored} | {reason} |\n")
    };
    DEFAULTS.iter().filter(|default| default.value != default.stock).map(row).collect()
}

fn former() -> String {
    let now =
        |replacement: Option<&str>| replacement.map_or_else(|| "removed".to_owned(), |value| format!("`{value}`"));
    FORMER.iter().map(|it| format!("| `{}` | `{}` | {} |\n", it.name, it.value, now(it.replacement))).collect()
}

fn haproxy() -> String {
    HAPROXY_DEFAULTS.iter().map(|(directive, reason)| format!("| `{directive}` | {reason} |\n")).collect()
}

#[test]
fn the_page_is_up_to_date() {
    let page = include_str!("defaults_page.md.in")
        .replace("{parameters}\n", &parameters())
        .replace("{former}\n", &former())
        .replace("{haproxy}\n", &haproxy())
        .replace("{member_timeout}", MEMBER_TIMEOUT)
        .replace("{slot_wal}", &slot_wal_keep_size(0));
    if std::env::var_os("PGHA_BLESS").is_some() {
        std::fs::write(PAGE, &page).unwrap();
    }
    assert_eq!(std::fs::read_to_string(PAGE).unwrap_or_default(), page, "run this test with PGHA_BLESS=1");
}
