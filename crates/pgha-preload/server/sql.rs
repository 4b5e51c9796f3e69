//! Splits SQL into statements and removes their constants, by PostgreSQL's lexical rules (scan.l). It allocates nothing.

use std::io::{self, Write};

/// The first words of the statements that change the schema or privileges, or empty a table.
const DDL: [&str; 10] =
    ["alter", "comment", "create", "drop", "grant", "import", "reassign", "revoke", "security", "truncate"];

/// One or more statements.
#[derive(Clone, Copy)]
pub(crate) struct Sql<'a> {
    pub(crate) text: &'a [u8],
    /// Whether a backslash escapes in every string: `standard_conforming_strings` is off.
    pub(crate) has_escapes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Also a comment, which can quote data.
    Space,
    Constant,
    Other,
}

impl<'a> Sql<'a> {
    pub(crate) fn statements(self) -> impl Iterator<Item = Self> {
        let mut rest = self;
        std::iter::from_fn(move || {
            let length = rest.tokens().map(|(_, token)| token).take_while(|it| *it != b";").map(<[u8]>::len).sum();
            let (text, after) = rest.text.split_at(length);
            rest.text = after.get(1..).unwrap_or_default();
            (!text.is_empty() || !after.is_empty()).then_some(Self { text, ..self })
        })
    }

    /// Whether this statement is DDL. Applications create temporary objects too often for that to count.
    pub(crate) fn is_ddl(self) -> bool {
        let words = || self.tokens().filter(|(kind, _)| *kind == Kind::Other).map(|(_, word)| word);
        let is = |word: &[u8], names: &[&str]| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()));
        let first = words().next().unwrap_or_default();
        let mut modifiers = words().skip(1).skip_while(|word| is(word, &["or", "replace", "global", "local"]));
        let is_temporary = is(first, &["create"])
            && (modifiers.next().is_some_and(|word| is(word, &["temp", "temporary"]))
                || modifiers.take(4).any(|word| is(word, &["pg_temp"])));
        is(first, &DDL) && !is_temporary
    }

    /// Writes it on one line, without comments, and with `?` for each string and number.
    pub(crate) fn write_without_constants(self, out: &mut impl Write) -> io::Result<()> {
        let (mut previous, mut has_space) = (Kind::Space, false);
        let (mut recent, mut sets_custom) = ([&b""[..]; 2], false);
        for (kind, token) in self.tokens() {
            if kind == Kind::Space {
                has_space = previous != Kind::Space;
                continue;
            }
            // The parts of one string follow each other.
            if (previous, kind) != (Kind::Constant, Kind::Constant) {
                out.write_all(if has_space { b" " } else { b"" })?;
                out.write_all(if kind == Kind::Constant { b"?" } else { token })?;
            }
            // Applications keep secrets in parameters of their own, whose values need no quotes.
            if sets_custom && (token == b"=" || token.eq_ignore_ascii_case(b"to")) {
                return out.write_all(b" ?");
            }
            let is_quoted_name = recent[1].eq_ignore_ascii_case(b"set") && token.contains(&b'.');
            sets_custom |= is_quoted_name || recent[0].eq_ignore_ascii_case(b"set") && token == b".";
            (previous, has_space, recent) = (kind, false, [recent[1], token]);
        }
        Ok(())
    }

    /// They cover the text. One that is not terminated extends to its end.
    fn tokens(self) -> impl Iterator<Item = (Kind, &'a [u8])> {
        let (mut rest, mut has_escapes) = (self.text, self.has_escapes);
        std::iter::from_fn(move || {
            let (kind, length) = match rest {
                [] => return None,
                [..=b' ', ..] => (Kind::Space, 1),
                [b'-', b'-', ..] => (Kind::Space, run(rest, |byte| !matches!(byte, b'\n' | b'\r'))),
                [b'/', b'*', ..] => (Kind::Space, comment(rest)),
                [b'e' | b'E', b'\'', ..] => {
                    // It holds for the parts that continue this string, too.
                    has_escapes = true;
                    (Kind::Constant, 1)
                }
                [b'\'', ..] => (Kind::Constant, quoted(rest, has_escapes)),
                [b'"', ..] => (Kind::Other, quoted(rest, false)),
                [b'$', ..] => dollar_quoted(rest).map_or((Kind::Other, 1), |length| (Kind::Constant, length)),
                [b'0'..=b'9', ..] => (Kind::Constant, run(rest, |byte| is_in_word(byte) || byte == b'.')),
                _ => (Kind::Other, run(rest, |byte| is_in_word(byte) || byte == b'$').max(1)),
            };
            if kind == Kind::Other {
                has_escapes = self.has_escapes;
            }
            let (token, after) = rest.split_at(length);
            rest = after;
            Some((kind, token))
        })
    }
}

/// Whether a text can contain a password. It looks at words, also in strings, because those can be SQL too.
pub(crate) fn mentions_password(text: &[u8]) -> bool {
    let ends_with = |word: &[u8], end: &str| {
        word.len().checked_sub(end.len()).is_some_and(|start| word[start..].eq_ignore_ascii_case(end.as_bytes()))
    };
    let pairs = [("", "password"), ("user", "mapping"), ("create", "subscription"), ("alter", "subscription")];
    let mut previous: &[u8] = b"";
    text.split(|byte| !is_in_word(*byte)).filter(|word| !word.is_empty()).any(|word| {
        let before = std::mem::replace(&mut previous, word);
        pairs.iter().any(|(first, second)| ends_with(word, second) && ends_with(before, first))
    })
}

fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// How many bytes at the start pass the test.
fn run(text: &[u8], passes: impl Fn(u8) -> bool) -> usize {
    text.iter().take_while(|byte| passes(**byte)).count()
}

/// The length of the comment at the start. Comments nest.
fn comment(text: &[u8]) -> usize {
    let (mut at, mut depth) = (2, 1_usize);
    while depth > 0 && at < text.len() {
        (at, depth) = match text[at..] {
            [b'/', b'*', ..] => (at + 2, depth + 1),
            [b'*', b'/', ..] => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    at
}

/// The length up to the second quote. A doubled quote thus begins another token of the same kind.
fn quoted(text: &[u8], has_escapes: bool) -> usize {
    let mut at = 1;
    while at < text.len() && text[at] != text[0] {
        at += if has_escapes && text[at] == b'\\' { 2 } else { 1 };
    }
    text.len().min(at + 1)
}

/// The length of the dollar-quoted string at the start; `None` for a parameter such as `$1`.
fn dollar_quoted(text: &[u8]) -> Option<usize> {
    let (tag, body) = text.split_at_checked(run(&text[1..], is_in_word) + 2)?;
    let is_tag = tag.ends_with(b"$") && !tag[1].is_ascii_digit();
    is_tag.then(|| body.windows(tag.len()).position(|it| it == tag).map_or(text.len(), |end| end + 2 * tag.len()))
}
