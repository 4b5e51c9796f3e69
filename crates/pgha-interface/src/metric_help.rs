//! The reference of the metrics, from their `# HELP` lines.

use std::collections::BTreeMap;

use crate::page::quoted;

/// The parts `pgha` and `patroni` (the metrics with that prefix), and `labels` (the values of the `enumerated` ones).
///
/// `exposition` is in the Prometheus text format, and has a sample of every metric.
pub fn metric_help(exposition: &str, enumerated: &[&str]) -> [(&'static str, String); 3] {
    let mut helps = BTreeMap::<&str, &str>::new();
    let mut label_of = BTreeMap::<&str, String>::new();
    let mut values = BTreeMap::<&str, Vec<String>>::new();
    for line in exposition.lines() {
        if let Some(text) = line.strip_prefix("# HELP ") {
            helps.extend(text.split_once(' '));
        } else if let Some((name, rest)) = line.split_once('{') {
            // Every sample starts with `scope` and `name`, and has at most one more label.
            let Some((label, value)) = rest.split(',').nth(2).and_then(|it| it.split_once("=\"")) else { continue };
            label_of.insert(name, format!("{{{label}}}"));
            values.entry(label).or_default().extend(value.split('"').next().map(str::to_owned));
        }
    }
    let list = |prefix: &str| {
        let mut text = String::new();
        for (name, help) in helps.iter().filter(|(name, _)| name.starts_with(prefix)) {
            text += &format!("- `{name}{}`: {help}\n", label_of.get(name).map_or("", String::as_str));
        }
        text
    };
    let mut labels = String::new();
    for (label, mut values) in values.into_iter().filter(|(label, _)| enumerated.contains(label)) {
        values.sort();
        values.dedup();
        labels += &format!("- `{label}`: {}\n", quoted(&values));
    }
    [("pgha", list("pgha_")), ("patroni", list("patroni_")), ("labels", labels)]
}
