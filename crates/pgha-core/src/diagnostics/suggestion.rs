//! Finds the name that somebody most likely meant.

/// The name that is nearest to `given`, unless none is near: one letter in three may be wrong.
pub fn nearest<'a>(given: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let given = given.to_ascii_lowercase();
    let limit = (given.chars().count() / 3).clamp(1, 4);
    let measured = names.into_iter().map(|name| (distance(&given, &name.to_ascii_lowercase()), name));
    measured.filter(|(distance, _)| *distance <= limit).min().map(|(_, name)| name)
}

/// How many letters must be added, left out, replaced or swapped with their neighbour (the distance of optimal string
/// alignment).
fn distance(one: &str, other: &str) -> usize {
    let (one, other): (Vec<char>, Vec<char>) = (one.chars().collect(), other.chars().collect());
    let mut before_last: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=other.len()).collect();
    for (row, letter) in one.iter().enumerate() {
        let mut current = vec![row + 1];
        for (column, wanted) in other.iter().enumerate() {
            let cell = |row: &[usize], column: usize| row.get(column).copied().unwrap_or(usize::MAX / 2);
            let replaced = cell(&last, column) + usize::from(letter != wanted);
            let mut least = replaced.min(cell(&last, column + 1) + 1).min(cell(&current, column) + 1);
            let swapped =
                row > 0 && column > 0 && one.get(row - 1) == Some(wanted) && other.get(column - 1) == Some(letter);
            if swapped {
                least = least.min(cell(&before_last, column - 1) + 1);
            }
            current.push(least);
        }
        before_last = std::mem::replace(&mut last, current);
    }
    last.last().copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn typing_errors_are_small() {
        for (one, other, expected) in [
            ("max_conections", "max_connections", 1),
            ("sycnhronous", "synchronous", 1),
            ("", "ab", 2),
            ("ab", "ba", 1),
        ] {
            assert_eq!(distance(one, other), expected, "{one} and {other}");
        }
    }

    #[test]
    fn a_name_that_is_like_none_has_no_nearest() {
        let names = ["max_connections", "work_mem", "jit"];
        assert_eq!(nearest("Max_Conections", names), Some("max_connections"));
        assert_eq!(nearest("jitt", names), Some("jit"));
        assert_eq!(nearest("zeta", names), None);
        assert_eq!(nearest("", names), None);
    }

    proptest! {
        #[test]
        fn distance_is_symmetric(one in "[a-c]{0,6}", other in "[a-c]{0,6}") {
            prop_assert_eq!(distance(&one, &other), distance(&other, &one));
            prop_assert_eq!(distance(&one, &other) == 0, one == other);
        }
    }
}
