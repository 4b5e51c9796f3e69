//! Scans the installer's sources: operations keep apart, only `roles/` knows the individual roles, one file runs
//! SQL, and a type's methods stay together.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use pgha_install::roles::registry;
use pgha_inventory::Role;

/// The operations that import another one, with the reason.
const NEIGHBORS: &[(&str, &str, &str)] = &[
    ("adopt", "init", "`init --from` writes an inventory as `init` does"),
    ("check", "adopt", "checks the inventory of an adoption as `adopt` would apply it"),
    ("reclaim", "rotate", "replaces a CA whose key is lost"),
    ("report", "logs", "collects the timeline"),
    ("status", "restore", "lists the side copies"),
    ("status", "site", "shows the state of the site"),
];

/// Files whose subject is one role, with the reason. All others must read descriptors.
const SUBJECTS: &[(&str, &str)] = &[
    ("operations/init/layout.rs", "decides which host of a new inventory gets which role"),
    ("operations/adopt/init/differences.rs", "names the services that an adoption in place would replace"),
    ("operations/adopt/source/blockers.rs", "compares the members with the source of an adoption"),
    ("operations/monitoring/scrape.rs", "has a scrape job for each role that exports metrics"),
    ("operations/drill/", "injects faults into the members, and writes through HAProxy"),
    ("operations/recover/", "replaces the ZooKeeper ensemble, and promotes a member"),
    ("operations/adopt/hosts/", "passes the data directories between the source's manager and the agents"),
    ("operations/major/", "upgrades the members and their archive, while the poolers hold clients"),
    ("engine/gates/", "each gate implements the health check of one role"),
    ("engine/verify/balancer.rs", "logs in through HAProxy"),
    ("operations/adopt/setup.rs", "admits the members and the poolers to the source"),
    ("operations/adopt/command.rs", "refuses a running member that the inventory lacks"),
    ("operations/site/balancers.rs", "logs in through HAProxy and PgBouncer"),
    ("engine/verify/virtual_ip.rs", "verifies the address that keepalived holds"),
    ("engine/apply/virtual_ip.rs", "restarts keepalived to move the address"),
    ("engine/verify/pooler.rs", "logs in through PgBouncer"),
    ("engine/pooler_lookup.rs", "creates the roles and the function for PgBouncer's password lookups"),
    ("engine/control.rs", "runs pghactl: pause, switchover, cluster settings"),
    ("engine/restore_command.rs", "runs `pgha-agent restore`, and stops the agent for a restore in place"),
    ("engine/passwords.rs", "changes PostgreSQL's passwords and reloads the agents"),
    ("engine/unlogged.rs", "warns of the unlogged tables that a switchover empties"),
    ("engine/plan/database.rs", "plans PostgreSQL's roles and passwords"),
];

/// The scripts that query PostgreSQL between their other commands, without a round trip to the installer.
const SCRIPTS_WITH_SQL: [&str; 1] = ["facts.sh"];

/// In how many files one type may have inherent methods.
const MAX_FILES_PER_TYPE: usize = 3;

/// Every source file with its code, without comments and tests.
fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut pending, mut sources, mut test_modules) = (vec![root.clone()], Vec::new(), Vec::new());
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let (text, name) = (fs::read_to_string(&path).unwrap(), path.strip_prefix(&root).unwrap());
            let declarations = text.split("#[cfg(test)]\n").skip(1).filter_map(|rest| rest.lines().next());
            let modules = declarations.filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';'));
            test_modules.extend(modules.map(|module| name.with_file_name(module)));
            let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
            let code: Vec<&str> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            sources.push((name.to_str().unwrap().to_owned(), code.join("\n")));
        }
    }
    sources
        .retain(|(name, _)| !test_modules.iter().any(|module| Path::new(name).with_extension("").starts_with(module)));
    sources
}

/// The words and paths of some code, such as `Role::Postgres` and `haproxy.service`.
fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && !"_:.-".contains(c))
}

/// The places at which `code` names a particular role: its variant, its module, one of its units, or one of its packages.
fn role_references(code: &str) -> Vec<String> {
    let cluster =
        pgha_inventory::parse("t", "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]").unwrap();
    let variants = Role::ALL.map(|role| format!("Role::{role:?}"));
    let modules = ["postgres", "zookeeper", "haproxy", "keepalived", "pgbackrest", "pgbouncer"];
    let units: Vec<&str> =
        registry::services().map(|it| it.unit).chain(registry::ALL.iter().map(|it| it.main_unit())).collect();
    let is_reference = |word: &&str| variants.iter().any(|variant| word.ends_with(variant)) || units.contains(word);
    let mut found: Vec<String> = words(code).filter(is_reference).map(str::to_owned).collect();
    for path in code.split("roles::").skip(1).filter_map(|rest| rest.split(';').next()) {
        let mut items = words(path).filter(|word| !word.is_empty());
        let names_module = items.any(|item| modules.iter().any(|module| item.split("::").next() == Some(*module)));
        found.extend(names_module.then(|| format!("roles::{path}")));
    }
    let packages = registry::ALL.iter().flat_map(|role| role.packages(&cluster));
    // `["NAME", ...]` is a record of the facts script, and `("NAME", ...)` a label.
    let is_named = |package: &String| {
        code.match_indices(&format!("\"{package}\""))
            .any(|(at, text)| !(code[..at].ends_with(['[', '(']) && code[at + text.len()..].starts_with(',')))
    };
    found.extend(packages.filter(is_named));
    found
}

#[test]
fn the_scanner_finds_each_way_to_name_a_role() {
    for code in [
        "host.has(Role::Haproxy)",
        "cluster.with(pgha_inventory::Role::Archive)",
        "use crate::roles::postgres::names::AGENT_UNIT;",
        "use crate::roles::{Phase, zookeeper};",
        "facts.runs(\"pgha-agent.service\")",
        "facts.packages.get(\"postgresql-15\")",
        "name == \"haproxy\"",
    ] {
        assert_eq!(role_references(code).len(), 1, "{code}");
    }
    assert_eq!(role_references("use crate::roles::{Phase, registry}; MemberRole::Primary; host.has(*role)"), [""; 0]);
}

#[test]
fn only_subject_files_name_a_particular_role() {
    let mut unused: Vec<&str> = SUBJECTS.iter().map(|(path, _)| *path).collect();
    let mut violations = Vec::new();
    for (name, code) in sources().iter().filter(|(name, _)| !name.starts_with("roles/")) {
        let found = role_references(code);
        if found.is_empty() {
            continue;
        }
        if SUBJECTS.iter().any(|(path, _)| name.starts_with(path)) {
            unused.retain(|path| !name.starts_with(path));
        } else {
            violations.push(format!("{name}: {}", found.join(", ")));
        }
    }
    assert!(violations.is_empty(), "declare this in the role's descriptor instead:\n{}", violations.join("\n"));
    assert!(unused.is_empty(), "remove these from SUBJECTS: {unused:?}");
}

/// The operation of a file or of a path below `operations`.
fn operation(path: &str) -> &str {
    path.split(['/', '.', ':']).next().unwrap()
}

#[test]
fn operations_import_only_their_listed_neighbors() {
    let (sources, mut found) = (sources(), BTreeSet::new());
    for (name, code) in &sources {
        let Some(name) = name.strip_prefix("operations/").filter(|name| *name != "mod.rs") else { continue };
        // From a file directly in `operations/`, `super` leads to the other operations.
        let prefix = if name.contains('/') { "super::super::" } else { "super::" };
        let paths =
            words(code).filter_map(|word| word.strip_prefix("crate::operations::").or(word.strip_prefix(prefix)));
        let is_operation = |other: &&str| {
            other.is_empty() || sources.iter().any(|it| it.0.strip_prefix("operations/").map(operation) == Some(other))
        };
        let others = paths.map(operation).filter(is_operation).filter(|other| *other != operation(name));
        found.extend(others.map(|other| (operation(name), other)));
    }
    let listed: BTreeSet<_> = NEIGHBORS.iter().map(|(from, to, _)| (*from, *to)).collect();
    assert_eq!(found, listed, "move what two operations share to `engine/`");
}

/// Whether some code has a command line for `psql`, which starts with its path or its options.
fn starts_psql(code: &str) -> bool {
    ["/psql", "psql -", "psql\" -", "-- psql"].iter().any(|text| code.contains(text))
}

#[test]
fn one_file_runs_sql() {
    let mut files: Vec<String> = sources().into_iter().filter(|(_, code)| starts_psql(code)).map(|it| it.0).collect();
    files.sort();
    assert_eq!(files, ["host/sql.rs"], "run SQL with `host::sql::Psql`");

    let scripts = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/host/scripts")).unwrap();
    let scripts = scripts.map(Result::unwrap).filter(|it| starts_psql(&fs::read_to_string(it.path()).unwrap()));
    let mut scripts: Vec<String> = scripts.map(|it| it.file_name().into_string().unwrap()).collect();
    scripts.sort();
    assert_eq!(scripts, SCRIPTS_WITH_SQL, "run SQL with `host::sql::Psql`");
}

/// The type whose inherent methods begin on this line.
fn inherent_impl(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let rest = if rest.starts_with('<') { rest.split_once("> ")?.1 } else { rest.strip_prefix(' ')? };
    rest.split(['<', ' ']).next()?.rsplit("::").next()
}

#[test]
fn the_methods_of_a_type_stay_together() {
    let lines = ["impl Run<'_> {", "impl<'a, T: Into<U>> super::Run<'a> {", "impl Drop for Run {"];
    assert_eq!(lines.map(inherent_impl), [Some("Run"), Some("Run"), None]);

    let sources = sources();
    let defines = |code: &str, name: &str| {
        let words: Vec<&str> = words(code).collect();
        words.windows(2).any(|pair| matches!(pair[0], "struct" | "enum") && pair[1] == name)
    };
    let mut extensions: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (file, code) in &sources {
        // Different types may share a name, so the file that defines a type is counted apart.
        for name in code.lines().filter_map(inherent_impl).filter(|name| !defines(code, name)) {
            extensions.entry(name).or_default().insert(file);
        }
    }
    extensions.retain(|_, files| 1 + files.len() > MAX_FILES_PER_TYPE);
    assert!(extensions.is_empty(), "write functions that take the type as an argument instead: {extensions:#?}");
}

#[test]
fn a_descriptor_returns_each_part_that_it_implements() {
    for (name, code) in sources().iter().filter(|(_, code)| code.contains("impl Descriptor for ")) {
        for part in ["Security", "Preflight", "Restarts", "Removal", "Reporting"] {
            let is_returned = code.contains(&format!("(&self) -> &dyn {part} {{"));
            assert_eq!(code.contains(&format!("impl {part} for ")), is_returned, "{name}: {part}");
        }
    }
}

/// The places that may name apt, dpkg or a path of Debian's packages, from the root of the repository.
const DEBIAN_PLACES: [&str; 6] = [
    "crates/pgha-inventory/src/platform/",
    "crates/pgha-install/src/host/apt/",
    "crates/pgha-install/src/roles/apt/",
    "crates/pgha-install/src/operations/packages/",
    "crates/pgha-inventory/src/validate/repository.rs",
    // The released defaults of agent.toml.
    "crates/pgha-core/src/postgres/layout.rs",
];

/// What a line of code has of Debian.
fn debian_names(line: &str) -> Vec<&str> {
    let paths = ["/etc/apt", "/etc/postgresql", "/etc/ssl/certs", "/usr/lib/postgresql", "/usr/sbin/pgbouncer"];
    let more = ["/usr/share/doc/pgbouncer", "/usr/share/java", "/usr/share/postgresql", "/var/lib/postgresql"];
    let is_program = |word: &&str| {
        ["apt", "perl", "locale-gen", "nogroup"].contains(word) || word.starts_with("apt-") || word.starts_with("dpkg")
    };
    words(line).filter(is_program).chain(paths.into_iter().chain(more).filter(|path| line.contains(path))).collect()
}

#[test]
fn only_the_platforms_files_name_debians_programs_and_paths() {
    assert_eq!(debian_names("apt-get install; dpkg -l /var/lib/postgresql/15").len(), 3);
    assert_eq!(debian_names("use crate::host::apt::lock; adapt apt.postgresql.org"), [""; 0]);

    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let product = "pgha-agent pgha-client pgha-core pgha-guard pgha-host pgha-install pgha-member pghactl".split(' ');
    let product = product.chain(["pgha-inventory", "pgha-postgres", "pgha-ssh", "pgha-tasks"]);
    let mut pending: Vec<String> = product.map(|name| format!("crates/{name}/src")).collect();
    pending.extend(["crates/pgha-install/templates", "units"].map(str::to_owned));
    let (mut unused, mut violations) = (BTreeSet::from(DEBIAN_PLACES), Vec::new());
    while let Some(name) = pending.pop() {
        // The last one regenerates a table during development.
        if ["/tests", "tests.rs", "/recorded", "/postgresql-15.sh"].iter().any(|end| name.ends_with(end)) {
            continue;
        }
        if let Ok(entries) = fs::read_dir(root.join(&name)) {
            pending.extend(entries.map(|entry| format!("{name}/{}", entry.unwrap().file_name().display())));
            continue;
        }
        let text = String::from_utf8_lossy(&fs::read(root.join(&name)).unwrap()).into_owned();
        let code = text.lines().take_while(|line| !line.ends_with("mod tests {")).map(str::trim_start);
        let code = code.filter(|line| !["//", "# ", "-- "].iter().any(|start| line.starts_with(start)));
        let found: Vec<&str> = code.filter(|line| !line.ends_with("mod apt;")).flat_map(debian_names).collect();
        match DEBIAN_PLACES.iter().find(|place| name.starts_with(*place)) {
            _ if found.is_empty() => {}
            Some(place) => _ = unused.remove(place),
            None => violations.push(format!("{name}: {}", found.join(", "))),
        }
    }
    assert!(violations.is_empty(), "get these from the host's `Platform`:\n{}", violations.join("\n"));
    assert!(unused.is_empty(), "remove these from DEBIAN_PLACES: {unused:?}");
}
