//! The lists of preloaded libraries. They add up across the levels of the configuration, so that no level unloads another's.

use std::collections::BTreeMap;

use super::start::{LIBRARIES, libraries};

/// The parameters that list libraries.
pub const PARAMETERS: [&str; 3] = [LIBRARIES, "session_preload_libraries", "local_preload_libraries"];

/// Applies a setting of a higher level to `settings`, whose names are in lower case.
pub fn apply(settings: &mut BTreeMap<String, String>, name: &str, value: &str) {
    let name = name.to_ascii_lowercase();
    let lower_level = settings.get(&name).filter(|_| PARAMETERS.contains(&name.as_str()));
    let value = lower_level.map_or_else(|| value.to_owned(), |lower| combined(lower, value));
    settings.insert(name, value);
}

/// The result of settings that are ordered from the lowest level to the highest.
pub fn layered<'a>(all: impl IntoIterator<Item = (&'a String, &'a String)>) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    for (name, value) in all {
        apply(&mut settings, name, value);
    }
    settings
}

/// `higher`, after the libraries that only `lower` has. If there are none, its text stays, because a change needs a restart.
pub fn combined(lower: &str, higher: &str) -> String {
    let (mut names, own) = (libraries(lower), libraries(higher));
    names.retain(|name| !own.contains(name));
    if names.is_empty() {
        return higher.to_owned();
    }
    names.extend(own);
    list(names)
}

/// The value that loads these libraries in an order that they accept.
pub fn list(mut names: Vec<String>) -> String {
    names.sort_by_key(|name| match name.trim_start_matches("$libdir/") {
        "citus" => 0,
        // They build on `pg_stat_statements` or `pgaudit`.
        "pg_stat_kcache" | "pg_stat_monitor" | "pgauditlogtofile" | "pgsentinel" => 2,
        _ => 1,
    });
    let quoted = |name: String| if name.contains(',') { format!("\"{name}\"") } else { name };
    names.into_iter().map(quoted).collect::<Vec<_>>().join(",")
}

/// The file that an entry of the list `parameter` means, relative to `$libdir` unless it has a directory (`load_libraries`).
pub fn file(parameter: &str, library: &str) -> String {
    let is_restricted = parameter == "local_preload_libraries" && !library.contains('/');
    if is_restricted { format!("plugins/{library}") } else { library.trim_start_matches("$libdir/").to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_level_unloads_a_library_and_the_order_is_valid() {
        for (lower, higher, expected) in [
            ("pgaudit", "auto_explain", "pgaudit,auto_explain"),
            ("pgaudit", "", "pgaudit"),
            ("a,b", "b, a", "b, a"),
            ("pg_stat_statements", "citus, \"a,b\"", "citus,pg_stat_statements,\"a,b\""),
            ("pg_stat_statements,pg_stat_kcache", "pg_stat_statements", "pg_stat_statements,pg_stat_kcache"),
        ] {
            assert_eq!(combined(lower, higher), expected);
            assert_eq!(combined(lower, expected), expected);
        }
    }

    #[test]
    fn other_parameters_are_overridden() {
        let mut settings = BTreeMap::new();
        for name in ["search_path", "Session_Preload_Libraries"] {
            apply(&mut settings, name, "a");
            apply(&mut settings, name, "b");
        }
        assert_eq!([&settings["search_path"], &settings["session_preload_libraries"]], ["b", "a,b"]);
    }
}
