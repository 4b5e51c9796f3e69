//! Finds the common syntax errors in a regular expression of `pg_hba.conf`.

/// What is wrong with this regular expression, as far as its brackets and parentheses show.
pub(super) fn syntax_error(pattern: &str) -> Option<&'static str> {
    // Directors and embedded options can change the syntax of the rest.
    if pattern.starts_with("***") || pattern.contains("(?") {
        return None;
    }
    if pattern.starts_with(['*', '+', '?']) {
        return Some("it starts with a quantifier; `.*` matches any text");
    }
    let mut chars = pattern.chars().peekable();
    let mut depth = 0_usize;
    while let Some(char) = chars.next() {
        match char {
            '\\' if chars.next().is_none() => return Some("it ends in a backslash"),
            '(' => depth += 1,
            ')' if depth == 0 => return Some("a `)` has no `(`"),
            ')' => depth -= 1,
            '[' if !skip_bracket_expression(&mut chars) => return Some("a `[` is not closed"),
            _ => {}
        }
    }
    (depth > 0).then_some("a `(` is not closed")
}

/// Skips the rest of a bracket expression, and returns whether it is closed.
fn skip_bracket_expression(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) -> bool {
    // A leading `]` is an ordinary character.
    chars.next_if_eq(&'^');
    chars.next_if_eq(&']');
    while let Some(char) = chars.next() {
        match char {
            ']' => return true,
            '\\' => drop(chars.next()),
            // A class such as `[:alpha:]`.
            '[' if chars.next_if(|next| matches!(next, ':' | '.' | '=')).is_some() => drop(chars.find(|it| *it == ']')),
            _ => {}
        }
    }
    false
}
