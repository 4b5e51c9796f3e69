//! Turns a plain dump into a script in which the routines of `load.sql` get each entry that can run an owner's code.
//!
//! The dump must have no dollar quoting. Then quotation marks alone show whether a line is part of a user's text.

use std::mem::take;

/// The types of the entries that contain expressions, or make the server evaluate those of a table.
/// `REFRESH MATERIALIZED VIEW` confines itself.
const DEFINITIONS: [&str; 21] = [
    "AGGREGATE",
    "CHECK CONSTRAINT",
    "CONSTRAINT",
    "DEFAULT",
    "DOMAIN",
    "FK CONSTRAINT",
    "FOREIGN TABLE",
    "FUNCTION",
    "INDEX",
    "INDEX ATTACH",
    "MATERIALIZED VIEW",
    "POLICY",
    "PROCEDURE",
    "PROPERTY GRAPH",
    "PUBLICATION TABLE",
    "RULE",
    "STATISTICS",
    "TABLE",
    "TABLE ATTACH",
    "TRIGGER",
    "VIEW",
];
const LABELS: [&[u8]; 3] = [b"; Type: ", b"; Schema: ", b"; Owner: "];
pub(super) const OPEN_ROUTINES: &str = "CALL pgha_restore.open_routines();\n";

/// The text is in the database's encoding, so it stays bytes.
#[derive(Default)]
pub(super) struct Script {
    /// The incomplete line. Outside of rows, a quoted line break does not end it.
    line: Vec<u8>,
    quote: Option<u8>,
    place: Place,
    /// That of the current entry.
    owner: Vec<u8>,
}

#[derive(Default, PartialEq, Eq)]
enum Place {
    #[default]
    Statements,
    /// After the heading of a definition, which becomes a string constant.
    Definition(Vec<u8>),
    Rows,
}

impl Script {
    /// Returns the script for the next part of the dump.
    pub(super) fn convert(&mut self, dump: &[u8]) -> Vec<u8> {
        let mut script = Vec::with_capacity(dump.len());
        for part in dump.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if self.place != Place::Rows && !self.line.starts_with(b"--") {
                self.quote = part.iter().fold(self.quote, |quote, &byte| match quote {
                    None => matches!(byte, b'\'' | b'"').then_some(byte),
                    Some(mark) => (mark != byte).then_some(mark),
                });
            }
            if part.ends_with(b"\n") && self.quote.is_none() {
                let mut line = take(&mut self.line);
                self.convert_line(&line, &mut script);
                line.clear();
                self.line = line;
            }
        }
        script
    }

    fn convert_line(&mut self, line: &[u8], script: &mut Vec<u8>) {
        if self.place == Place::Rows {
            script.extend_from_slice(line);
            if line == b"\\.\n" {
                self.place = Place::Statements;
            }
        } else if let Some(heading) = line.strip_prefix(b"-- Name: ").or(line.strip_prefix(b"-- Data for Name: ")) {
            self.end_definition(script);
            self.begin_entry(&heading[..heading.len() - 1], script);
        } else if line.starts_with(b"SET default_table") || line == b"-- PostgreSQL database dump complete\n" {
            // The tablespace and the access method are set for the entries that follow.
            self.end_definition(script);
            script.extend_from_slice(line);
        } else if line.starts_with(b"--") || line.starts_with(b"\\") {
            // `\restrict` would forbid `\gexec`.
        } else if let Place::Definition(call) = &mut self.place {
            escape(line, call);
        } else if line.starts_with(b"COPY ") {
            script.extend(arguments("SELECT pgha_restore.copy", &[&self.owner, line]));
            script.extend_from_slice(b"') \\gexec\n");
            self.place = Place::Rows;
        } else {
            script.extend_from_slice(line);
        }
    }

    fn begin_entry(&mut self, heading: &[u8], script: &mut Vec<u8>) {
        let Some([name, kind, schema, owner]) = fields(heading) else {
            let advice = b": this name hides the object's owner; dump the database from a side copy (--copy HOST)";
            script.extend(arguments("SELECT pgha_restore.fail", &[&[heading, advice.as_slice()].concat()]));
            script.extend_from_slice(b"');\n");
            return;
        };
        owner.clone_into(&mut self.owner);
        if DEFINITIONS.iter().any(|it| it.as_bytes() == kind) {
            self.place = Place::Definition(arguments("CALL pgha_restore.define", &[kind, name, schema, owner, &[]]));
        } else if kind == b"ACL" {
            script.extend_from_slice(OPEN_ROUTINES.as_bytes());
        }
    }

    fn end_definition(&mut self, script: &mut Vec<u8>) {
        if let Place::Definition(call) = take(&mut self.place) {
            script.extend(call);
            script.extend_from_slice(b"');\n");
        }
    }
}

/// The name, type, schema and owner in a heading, unless one of them contains a label.
fn fields(heading: &[u8]) -> Option<[&[u8]; 4]> {
    let [kind, schema, owner] = LABELS.map(|label| {
        let mut starts = (0..heading.len()).filter(|at| heading[*at..].starts_with(label));
        starts.next().filter(|_| starts.next().is_none()).map(|start| start..start + label.len())
    });
    let (kind, schema, owner) = (kind?, schema?, owner?);
    let (name, kind) = (&heading[..kind.start], heading.get(kind.end..schema.start)?);
    Some([name, kind, heading.get(schema.end..owner.start)?, &heading[owner.end..]])
}

/// A call whose last argument is still open.
fn arguments(routine: &str, values: &[&[u8]]) -> Vec<u8> {
    let mut call = format!("{routine}('").into_bytes();
    for (index, value) in values.iter().enumerate() {
        if index > 0 {
            call.extend_from_slice(b"', '");
        }
        escape(value, &mut call);
    }
    call
}

fn escape(text: &[u8], constant: &mut Vec<u8>) {
    for &byte in text {
        constant.push(byte);
        if byte == b'\'' {
            constant.push(byte);
        }
    }
}
