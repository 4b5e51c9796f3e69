//! A database as the shared catalogs have it: owner, locale, limit and settings.

use pgha_inventory::sql_objects::{Database, DatabaseOptions, is_same_locale};

use super::change::{Difference, Name, Statement};
use super::settings;
use crate::host::catalog::{Catalog, DatabaseFact};
use crate::host::sql::{identifier, literal};
use crate::resource::change::ChangeKind;

pub(super) fn compare(database: &Database, catalog: &Catalog, difference: &mut Difference) {
    let (name, actual) = (Name(&database.name), catalog.databases.get(&database.name));
    match actual {
        None => create(database, difference),
        Some(actual) if actual.is_invalid() => {
            difference
                .warnings
                .push(format!("the database {name} is invalid after an interrupted DROP DATABASE: drop it again"));
            return;
        }
        Some(actual) => {
            alter(database, actual, difference);
            difference.warnings.extend(fixed_differences(&database.options, actual).map(|(key, desired, actual)| {
                format!("the database {name} keeps its {key} {actual}: {desired} needs a dump and restore into a new database")
            }));
        }
    }
    settings::compare(
        "database",
        &database.name,
        &database.options.settings,
        actual.map(|it| &it.settings),
        difference,
    );
}

fn create(database: &Database, difference: &mut Difference) {
    let DatabaseOptions { encoding, locale, icu_locale, template, connection_limit, .. } = &database.options;
    let mut options = Vec::new();
    options.extend(encoding.map(|it| format!("ENCODING {}", literal(it))));
    options.extend(locale.iter().flat_map(|it| ["LC_COLLATE", "LC_CTYPE"].map(|key| format!("{key} {}", literal(it)))));
    match (icu_locale, locale) {
        (Some(icu), _) => options.extend(["LOCALE_PROVIDER icu".to_owned(), format!("ICU_LOCALE {}", literal(icu))]),
        // The templates of an adopted cluster may have another provider.
        (None, Some(_)) => options.push("LOCALE_PROVIDER libc".to_owned()),
        (None, None) => {}
    }
    // Only `template0` can be copied into another encoding or locale.
    let template = template.as_deref().or((!options.is_empty()).then_some("template0"));
    options.extend(connection_limit.map(|limit| format!("CONNECTION LIMIT {limit}")));
    let (name, owner) = (&database.name, &database.owner);
    let mut sql = vec![format!("CREATE DATABASE {} OWNER {}", identifier(name), identifier(owner))];
    let mut summary = vec![format!("create database {} owned by {}", Name(name), Name(owner))];
    sql.extend(template.map(|it| format!("TEMPLATE {}", identifier(it))).into_iter().chain(options.clone()));
    summary.extend(template.map(|it| format!("TEMPLATE {}", Name(it))).into_iter().chain(options));
    difference.add(ChangeKind::Create, summary.join(", "), Statement::Slow(format!("{};", sql.join(" "))));
}

fn alter(database: &Database, actual: &DatabaseFact, difference: &mut Difference) {
    let (name, alter) = (Name(&database.name), format!("ALTER DATABASE {}", identifier(&database.name)));
    if database.options.names_owner && actual.owner != database.owner {
        let (before, after) = (Name(&actual.owner), Name(&database.owner));
        let sql = format!("{alter} OWNER TO {};", identifier(&database.owner));
        difference
            .add(ChangeKind::Update, format!("change the owner of database {name} from {before} to {after}"), sql)
            .danger = Some(format!("{before} will no longer own the database {name}; its tables keep their owners"));
    } else if actual.owner != database.owner && database.owner != database.name {
        let (before, after) = (Name(&actual.owner), Name(&database.owner));
        difference
            .warnings
            .push(format!("the database {name} keeps its owner {before}: add {after} to [[roles]] to change that"));
    }
    if let Some(limit) = database.options.connection_limit.filter(|limit| *limit != actual.connection_limit) {
        let summary = format!("alter database {name}: CONNECTION LIMIT {limit}");
        difference.add(ChangeKind::Update, summary, format!("{alter} CONNECTION LIMIT {limit};"));
    }
}

/// What only `CREATE DATABASE` can set: the key, its desired value and its actual one.
fn fixed_differences<'a>(
    options: &'a DatabaseOptions,
    actual: &'a DatabaseFact,
) -> impl Iterator<Item = (&'static str, Name<'a>, Name<'a>)> {
    let (locale, icu_locale) = (options.locale.as_deref(), options.icu_locale.as_deref());
    let provider = |icu: Option<&str>| if icu.is_some() { "icu" } else { "libc" };
    let pairs = [
        ("encoding", options.encoding, Some(actual.encoding.as_str())),
        ("LC_COLLATE", locale, Some(actual.collate.as_str())),
        ("LC_CTYPE", locale, Some(actual.ctype.as_str())),
        (
            "locale provider",
            locale.or(icu_locale).map(|_| provider(icu_locale)),
            Some(provider(actual.icu_locale.as_deref())),
        ),
        ("ICU locale", icu_locale, actual.icu_locale.as_deref()),
    ];
    pairs.into_iter().filter_map(|(key, desired, actual)| {
        let (desired, actual) = desired.zip(actual)?;
        (!is_same_locale(desired, actual)).then_some((key, Name(desired), Name(actual)))
    })
}
