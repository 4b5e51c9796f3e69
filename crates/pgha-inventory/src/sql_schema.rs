//! The entries `[[roles]]` and `[[databases]]`, exactly as the operator writes them.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::spanned::Spanned;

/// An entry of `[[roles]]`. An omitted key leaves that attribute of an existing role unchanged.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleSection {
    /// Name of the role.
    pub name: Spanned<String>,
    /// `LOGIN`. Default: `true`.
    pub login: Option<bool>,
    /// Whether it has a password, which is `NAME_password` in the secrets file. Default: `login`.
    #[schemars(with = "Option<serde_json::Value>")]
    pub password: Option<Spanned<toml::Value>>,
    /// `SUPERUSER`. Default: `false`.
    pub superuser: Option<bool>,
    /// `CREATEDB`. Default: `false`.
    pub createdb: Option<bool>,
    /// `CREATEROLE`. Default: `false`.
    pub createrole: Option<bool>,
    /// `INHERIT`. Default: `true`.
    pub inherit: Option<bool>,
    /// `REPLICATION`. Default: `false`.
    pub replication: Option<bool>,
    /// `BYPASSRLS`. Default: `false`.
    pub bypassrls: Option<bool>,
    /// `CONNECTION LIMIT`. Default: `-1`.
    pub connection_limit: Option<Spanned<i32>>,
    /// When the password expires: a date, or a time with an offset. Default: `"infinity"`.
    #[schemars(with = "Option<serde_json::Value>")]
    pub valid_until: Option<Spanned<toml::Value>>,
    /// Roles of the inventory, or predefined ones such as `pg_monitor`.
    pub member_of: Option<Vec<Spanned<String>>>,
    /// Further databases to which it may log in: declared ones, or `postgres`.
    #[serde(default)]
    pub databases: Vec<Spanned<String>>,
    /// Session defaults, as with `ALTER ROLE ... SET`.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub settings: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
}

/// An entry of `[[databases]]`. An omitted key leaves that attribute of an existing database unchanged.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DatabaseSection {
    /// Name of the database.
    pub name: Spanned<String>,
    /// Its owner. Unless that is in `[[roles]]`, it gets a generated password, and an existing database keeps its
    /// owner. Default: `name`.
    pub owner: Option<Spanned<String>>,
    /// Another encoding needs `locale`. Default: `"UTF8"`.
    pub encoding: Option<Spanned<String>>,
    /// `LC_COLLATE` and `LC_CTYPE`, such as `"de_DE.UTF-8"`. Default: the template's.
    pub locale: Option<Spanned<String>>,
    /// Selects ICU with this locale, such as `"de-DE"`.
    pub icu_locale: Option<Spanned<String>>,
    /// The database to copy. Default: `"template1"`; `"template0"` with an encoding or locale.
    pub template: Option<Spanned<String>>,
    /// `CONNECTION LIMIT`. Default: `-1`.
    pub connection_limit: Option<Spanned<i32>>,
    /// Session defaults, as with `ALTER DATABASE ... SET`.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub settings: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
    /// Names, or tables with `name` and `owner`.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub schemas: Vec<Spanned<toml::Value>>,
    /// Names, or tables with `name`, `schema` and `version`.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub extensions: Vec<Spanned<toml::Value>>,
    /// Roles that may read all present and future tables.
    #[serde(default)]
    pub readers: Vec<Spanned<String>>,
    /// Roles that may also modify their rows.
    #[serde(default)]
    pub writers: Vec<Spanned<String>>,
}
