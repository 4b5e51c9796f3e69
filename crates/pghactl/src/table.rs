//! Rows for people and for programs: a bordered table, tab-separated values, JSON or YAML.

use clap::ValueEnum;
use comfy_table::presets::ASCII_FULL_CONDENSED;
use comfy_table::{CellAlignment, LineStyle};
use serde::Serialize;
use serde_json::Value;
use serde_saphyr::{FlowMap, ser_options};

/// How rows are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// A table with borders
    Pretty,
    /// Tab-separated values
    Tsv,
    /// A JSON array
    Json,
    /// A YAML sequence
    #[value(alias = "yml")]
    Yaml,
}

/// A column.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Column {
    /// Its name for programs.
    pub(crate) name: &'static str,
    /// Its heading in a bordered table.
    pub(crate) heading: &'static str,
    /// Numbers stand at the right.
    pub(crate) right: bool,
}

/// A column of text.
pub(crate) const fn left(name: &'static str) -> Column {
    Column { name, heading: name, right: false }
}

/// A column of numbers.
pub(crate) const fn right(name: &'static str) -> Column {
    Column { name, heading: name, right: true }
}

/// Rows, the same for all formats. `Value::Null` is an empty place.
#[derive(Debug, Clone)]
pub(crate) struct Table {
    /// Stands in the upper border.
    pub(crate) title: Option<String>,
    pub(crate) columns: Vec<Column>,
    pub(crate) rows: Vec<Vec<Value>>,
    /// Programs are not shown empty places.
    pub(crate) skip_empty: bool,
    /// Columns at the left that only programs are shown, because the title says the same.
    pub(crate) hidden: usize,
}

impl Table {
    /// The rows as text, without a line break at the end.
    pub(crate) fn render(&self, format: Format) -> String {
        match format {
            Format::Pretty => self.pretty(true),
            Format::Tsv => self.tsv(),
            Format::Json => self.objects().to_string(),
            Format::Yaml => yaml(&sorted(self.objects())),
        }
    }

    /// The bordered table; a place with several parts takes several lines if `tall`.
    pub(crate) fn pretty(&self, tall: bool) -> String {
        const RULE: LineStyle = LineStyle::new('+', '-', '+', '+');
        let columns = self.columns.get(self.hidden..).unwrap_or_default();
        let cells = |row: &Vec<Value>| row.iter().skip(self.hidden).map(|value| shown(value, tall)).collect();
        let rows: Vec<Vec<String>> = self.rows.iter().map(cells).collect();
        let style = ASCII_FULL_CONDENSED.header_separator(RULE);
        let has_tall_row = rows.iter().flatten().any(|text| text.contains('\n'));
        let mut table = comfy_table::Table::new();
        table.load_style(if has_tall_row { style.row_separator(RULE) } else { style });
        table.set_header(columns.iter().map(|column| column.heading)).add_rows(rows);
        for (drawn, _) in table.column_iter_mut().zip(columns).filter(|(_, column)| column.right) {
            drawn.set_cell_alignment(CellAlignment::Right);
        }
        // The title replaces the start of the upper border, which is ASCII.
        let mut text = table.to_string();
        let room = text.lines().next().unwrap_or_default().len().saturating_sub(2);
        let title: String = self.title.as_deref().unwrap_or_default().chars().take(room).collect();
        let end = 1 + title.chars().count();
        text.replace_range(1..end, &title);
        text
    }

    fn tsv(&self) -> String {
        let names: Vec<String> = self.columns.iter().map(|column| column.name.to_owned()).collect();
        let rows = self.rows.iter().map(|row| {
            let places = row.iter().map(|value| shown(value, false));
            places.collect::<Vec<_>>()
        });
        let lines = std::iter::once(names).chain(rows).map(|row| {
            let clean = row.iter().map(|text| text.replace(['\t', '\n'], " "));
            clean.collect::<Vec<_>>().join("\t")
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn objects(&self) -> Value {
        let object = |row: &Vec<Value>| {
            let places = self.columns.iter().zip(row);
            let kept = places.filter(|(_, value)| !(self.skip_empty && value.is_null()));
            let entries = kept.map(|(column, value)| {
                let value = if value.is_null() { Value::from("") } else { value.clone() };
                (column.name.to_owned(), value)
            });
            Value::Object(entries.collect())
        };
        self.rows.iter().map(object).collect()
    }
}

/// A value in a table: an object as YAML, over several lines if `tall`.
fn shown(value: &Value, tall: bool) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Object(_) if tall => yaml(&sorted(value.clone())),
        Value::Object(_) => yaml(&FlowMap(sorted(value.clone()))),
        other => other.to_string(),
    }
}

/// With the keys in alphabetical order, as `patronictl` prints them.
fn sorted(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

/// Every JSON value can be written as YAML.
fn yaml(value: &impl Serialize) -> String {
    let text = serde_saphyr::to_string_with_options(value, ser_options! { prefer_block_scalars: false });
    text.unwrap_or_default().trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn history() -> Table {
        Table {
            title: None,
            columns: vec![right("TL"), right("LSN"), left("Reason"), left("Timestamp"), left("New Leader")],
            rows: vec![
                vec![
                    json!(1),
                    json!(25_623_960),
                    json!("no recovery target specified"),
                    json!("2019-09-23T16:57:57+02:00"),
                    json!("postgres-1"),
                ],
                vec![json!(10), json!(256_239_600), json!("x"), Value::Null, Value::Null],
            ],
            skip_empty: false,
            hidden: 0,
        }
    }

    #[test]
    fn tables_have_borders() {
        let expected = "\
+----+-----------+------------------------------+---------------------------+------------+
| TL |       LSN | Reason                       | Timestamp                 | New Leader |
+----+-----------+------------------------------+---------------------------+------------+
|  1 |  25623960 | no recovery target specified | 2019-09-23T16:57:57+02:00 | postgres-1 |
| 10 | 256239600 | x                            |                           |            |
+----+-----------+------------------------------+---------------------------+------------+";
        assert_eq!(history().render(Format::Pretty), expected);
    }

    #[test]
    fn programs_get_every_place() {
        assert_eq!(
            history().render(Format::Tsv),
            "TL\tLSN\tReason\tTimestamp\tNew Leader\n\
             1\t25623960\tno recovery target specified\t2019-09-23T16:57:57+02:00\tpostgres-1\n\
             10\t256239600\tx\t\t"
        );
        assert_eq!(
            history().render(Format::Json),
            concat!(
                r#"[{"TL":1,"LSN":25623960,"Reason":"no recovery target specified","#,
                r#""Timestamp":"2019-09-23T16:57:57+02:00","New Leader":"postgres-1"},"#,
                r#"{"TL":10,"LSN":256239600,"Reason":"x","Timestamp":"","New Leader":""}]"#
            )
        );
        assert_eq!(
            history().render(Format::Yaml),
            "- LSN: 25623960\n  New Leader: postgres-1\n  Reason: no recovery target specified\n  TL: 1\n  \
             Timestamp: \"2019-09-23T16:57:57+02:00\"\n\
             - LSN: 256239600\n  New Leader: \"\"\n  Reason: x\n  TL: 10\n  Timestamp: \"\""
        );
    }

    #[test]
    fn a_title_is_cut_to_its_place() {
        let mut table = Table {
            title: Some(" A title ".to_owned()),
            columns: vec![left("X")],
            rows: Vec::new(),
            skip_empty: false,
            hidden: 0,
        };
        assert_eq!(table.pretty(true), "+ A +\n| X |\n+---+\n+---+");
        table.columns = vec![left("Longer than it")];
        assert!(table.pretty(true).starts_with("+ A title -------+\n"));
    }

    #[test]
    fn yaml_is_quoted_where_it_must_be() {
        for (text, expected) in [
            ("db1", "db1"),
            ("on", "\"on\""),
            ("5", "\"5\""),
            ("a: b", "\"a: b\""),
            ("", "\"\""),
            ("a\nb", "\"a\\nb\""),
            ("1:30", "\"1:30\""),
        ] {
            assert_eq!(yaml(&text), expected);
        }
    }
}
