//! The line diff of a file, as a plan shows it.

use similar::ChangeTag;
use similar::algorithms::{Capture, lcs};

/// Unchanged lines kept around a change.
const CONTEXT: usize = 1;

/// The removed (`-`) and added (`+`) lines, with context.
pub(crate) fn lines(before: &str, after: &str) -> Vec<String> {
    let marked = mark(before, after);
    let near = |index: usize| {
        let window = index.saturating_sub(CONTEXT)..(index + CONTEXT + 1).min(marked.len());
        marked[window].iter().any(|(sign, _)| *sign != ChangeTag::Equal)
    };
    let mut shown = Vec::new();
    let mut gap = false;
    for (index, (sign, line)) in marked.iter().enumerate() {
        if near(index) {
            if gap && !shown.is_empty() {
                shown.push(" …".to_owned());
            }
            gap = false;
            shown.push(format!("{sign}{line}"));
        } else {
            gap = true;
        }
    }
    shown
}

/// Every line of both texts with its sign.
fn mark<'a>(before: &'a str, after: &'a str) -> Vec<(ChangeTag, &'a str)> {
    // Different end markers keep `similar` from matching a common suffix first, so a repeated line always matches its
    // first occurrence. No real line contains a line break.
    let old: Vec<&str> = before.lines().chain(["\nold"]).collect();
    let new: Vec<&str> = after.lines().chain(["\nnew"]).collect();
    let mut capture = Capture::new();
    let Ok(()) = lcs::diff_deadline_raw(&mut capture, &old, 0..old.len(), &new, 0..new.len(), None);
    let changes = capture.ops().iter().flat_map(|op| op.iter_changes(&old, &new));
    changes.map(|change| (change.tag(), change.value())).filter(|(_, line)| !line.starts_with('\n')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_lines_are_shown_with_their_neighbours() {
        assert_eq!(lines("a\nb\nc\nd\n", "a\nb\nx\nd\n"), [" b", "-c", "+x", " d"]);
        assert_eq!(lines("a\nb\nc\nd\ne\nf\n", "A\nb\nc\nd\ne\nF\n"), ["-a", "+A", " b", " …", " e", "-f", "+F"]);
        assert_eq!(lines("", "a\n"), ["+a"]);
        assert!(lines("a\n", "a\n").is_empty());
    }

    #[test]
    fn a_repeated_line_matches_its_first_occurrence() {
        assert_eq!(lines("a\n}\n", "b\n}\nc\n}\n"), ["-a", "+b", " }", "+c", "+}"]);
    }
}
