//! Writes metrics in the Prometheus text format.

use std::fmt::{Display, Write as _};

use pgha_core::config::Config;

/// A text to which metrics are appended, each with the labels `scope` and `name`.
pub(super) struct Exposition {
    labels: String,
    text: String,
}

impl Exposition {
    pub(super) fn new(config: &Config) -> Self {
        Self { labels: format!("scope=\"{}\",name=\"{}\"", config.cluster, config.name), text: String::new() }
    }

    /// A gauge, which has no sample if `value` is `None`.
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: Option<impl Display>) {
        self.header(name, help, "gauge");
        if let Some(value) = value {
            let _ = writeln!(self.text, "{name}{{{}}} {value}", self.labels);
        }
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.header(name, help, "counter");
        let _ = writeln!(self.text, "{name}{{{}}} {value}", self.labels);
    }

    /// A gauge with one sample for each value of `label`. Those values must need no escaping.
    pub(super) fn gauges(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        samples: impl IntoIterator<Item = (impl Display, impl Display)>,
    ) {
        self.header(name, help, "gauge");
        self.samples(name, label, samples);
    }

    /// Like [`Self::gauges`], for a counter.
    pub(super) fn counters(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        samples: impl IntoIterator<Item = (impl Display, u64)>,
    ) {
        self.header(name, help, "counter");
        self.samples(name, label, samples);
    }

    fn samples(&mut self, name: &str, label: &str, samples: impl IntoIterator<Item = (impl Display, impl Display)>) {
        for (key, value) in samples {
            let key = key.to_string().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            let _ = writeln!(self.text, "{name}{{{},{label}=\"{key}\"}} {value}", self.labels);
        }
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }

    fn header(&mut self, name: &str, help: &str, kind: &str) {
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_value_is_escaped() {
        let mut out = Exposition { labels: "name=\"db1\"".to_owned(), text: String::new() };
        out.samples("size", "volume", [("/a\"b\\c\nd", 1)]);
        assert_eq!(out.into_text().trim_end(), r#"size{name="db1",volume="/a\"b\\c\nd"} 1"#);
    }
}
