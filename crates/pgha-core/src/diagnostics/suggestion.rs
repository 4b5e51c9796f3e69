//! Suggests the name that was probably meant instead of a misspelled one.

/// The name with the smallest edit distance to `given`, if about one character in three or fewer differs. Swapped
/// neighbors count as one edit.
pub fn nearest<'a>(given: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let given = given.to_ascii_lowercase();
    let limit = (given.chars().count() / 3).clamp(1, 4);
    let measured = names.into_iter().map(|name| (strsim::osa_distance(&given, &name.to_ascii_lowercase()), name));
    measured.filter(|(distance, _)| *distance <= limit).min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_similar_names_are_suggested() {
        let names = ["max_connections", "work_mem", "jit"];
        assert_eq!(nearest("Max_Conections", names), Some("max_connections"));
        assert_eq!(nearest("jitt", names), Some("jit"));
        assert_eq!(nearest("jti", names), Some("jit"));
        assert_eq!(nearest("zeta", names), None);
        assert_eq!(nearest("", names), None);
    }
}
