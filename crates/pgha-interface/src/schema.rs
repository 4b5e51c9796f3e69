//! Keys and enumerated values of TOML and JSON documents.
//!
//! Entries are paths: `a.b` is a key, `a[]` an array element, `a.*` any key of a map, `a=x` an enumerated value, and
//! `a{kind=x}.b` a key of one variant of a tagged enum.
//!
//! [`Schema`] reads type definitions and their `#[serde]` attributes from the source. Run-time introspection cannot see
//! through `flatten`, tagged enums or types that only serialize, and sample values miss every optional key that they omit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use syn::ext::IdentExt as _;
use syn::{Attribute, Fields, GenericArgument, Ident, Item, LitStr, PathArguments, Token, Type};

use crate::source;

/// Lists the keys of a JSON value.
pub fn json_keys(value: &Value) -> Vec<String> {
    fn walk(path: &str, value: &Value) -> Vec<String> {
        match value {
            Value::Array(elements) => elements.iter().flat_map(|element| walk(&format!("{path}[]"), element)).collect(),
            Value::Object(object) => {
                let children = object.iter().map(|(key, value)| (join(path, key), value));
                children.flat_map(|(path, value)| walk(&path, value).into_iter().chain([path])).collect()
            }
            _ => Vec::new(),
        }
    }
    walk("", value)
}

/// The structs and enums of some crates, for documents in one direction.
pub struct Schema {
    /// Definitions by type name, with their files.
    types: BTreeMap<String, Vec<(PathBuf, Item)>>,
    /// Aliases count for input only.
    is_input: bool,
}

impl Schema {
    /// For documents that pgha reads. `directories` are relative to `crates/`.
    pub fn input(directories: &[&str]) -> Self {
        Self::new(directories.iter().flat_map(|directory| source::parse(Path::new(directory))), true)
    }

    /// For documents that pgha writes. `directories` are relative to `crates/`.
    pub fn output(directories: &[&str]) -> Self {
        Self::new(directories.iter().flat_map(|directory| source::parse(Path::new(directory))), false)
    }

    fn new(files: impl IntoIterator<Item = (PathBuf, syn::File)>, is_input: bool) -> Self {
        let mut types = BTreeMap::<String, Vec<_>>::new();
        for (path, file) in files {
            for item in file.items {
                let name = match &item {
                    Item::Struct(definition) => definition.ident.to_string(),
                    Item::Enum(definition) => definition.ident.to_string(),
                    _ => continue,
                };
                types.entry(name).or_default().push((path.clone(), item));
            }
        }
        Self { types, is_input }
    }

    /// Lists the keys and enumerated values of the type `name`, as resolved from `file`.
    pub fn keys(&self, file: &str, name: &str) -> Vec<String> {
        let entries = self.named(Path::new(file), name, "");
        assert!(!entries.is_empty(), "{file}: found no serde type `{name}`; if it was renamed, update this test");
        entries
    }

    /// Resolves a type name: the definition in the same file, or else the nearest one that derives the serde trait.
    pub(crate) fn resolve(&self, from: &Path, name: &str) -> Option<&(PathBuf, Item)> {
        let definitions = self.types.get(name)?;
        if let Some(local) = definitions.iter().find(|(file, _)| file == from) {
            return self.is_derived(&local.1).then_some(local);
        }
        let closeness = |file: &Path| file.iter().zip(from).take_while(|(one, other)| one == other).count();
        let mut derived: Vec<_> = definitions.iter().filter(|(_, item)| self.is_derived(item)).collect();
        derived.sort_by_key(|(file, _)| closeness(file));
        let nearest = derived.pop()?;
        let is_unique = derived.last().is_none_or(|(file, _)| closeness(file) < closeness(&nearest.0));
        assert!(is_unique, "{}: the type name `{name}` is ambiguous", from.display());
        Some(nearest)
    }

    fn is_derived(&self, item: &Item) -> bool {
        let wanted = if self.is_input { "Deserialize" } else { "Serialize" };
        let attributes = match item {
            Item::Struct(definition) => &definition.attrs,
            Item::Enum(definition) => &definition.attrs,
            _ => return false,
        };
        options(attributes, "derive").iter().any(|(name, _)| name == wanted)
    }

    /// A type from another library, or with a hand-written serde implementation, has no entries of its own.
    fn named(&self, from: &Path, name: &str, path: &str) -> Vec<String> {
        match self.resolve(from, name) {
            Some((file, Item::Struct(definition))) => {
                let serde = Serde::of(&definition.attrs);
                assert!(
                    !serde.has("rename_all") && !serde.has("tag"),
                    "{name}: unsupported serde attribute on a struct"
                );
                if serde.is_converted() {
                    Vec::new()
                } else {
                    self.fields(file, &definition.fields, serde.has("transparent"), path)
                }
            }
            Some((file, Item::Enum(definition))) => self.variants(file, definition, path),
            _ => Vec::new(),
        }
    }

    fn variants(&self, file: &Path, definition: &syn::ItemEnum, path: &str) -> Vec<String> {
        let container = Serde::of(&definition.attrs);
        let mut entries = Vec::new();
        if container.is_converted() {
            return entries;
        }
        for variant in &definition.variants {
            let serde = Serde::of(&variant.attrs);
            assert!(!serde.has("rename_all"), "{}: unsupported serde attribute on a variant", variant.ident);
            for name in self.names(&serde, recase(&variant.ident, container.value("rename_all"))) {
                let inner = if container.has("untagged") || serde.has("untagged") {
                    path.to_owned()
                } else if let Some(tag) = container.value("tag") {
                    entries.push(format!("{}={name}", join(path, tag)));
                    format!("{path}{{{tag}={name}}}")
                } else if variant.fields.is_empty() {
                    entries.push(format!("{path}={name}"));
                    continue;
                } else {
                    entries.push(join(path, &name));
                    join(path, &name)
                };
                entries.extend(self.fields(file, &variant.fields, false, &inner));
            }
        }
        entries
    }

    fn fields(&self, file: &Path, fields: &Fields, is_transparent: bool, path: &str) -> Vec<String> {
        let mut entries = Vec::new();
        for field in fields {
            let serde = Serde::of(&field.attrs);
            let Some(ident) = field.ident.as_ref().filter(|_| !is_transparent && !serde.has("flatten")) else {
                entries.extend(self.value(file, &field.ty, path));
                continue;
            };
            for name in self.names(&serde, ident.unraw().to_string()) {
                let key = join(path, &name);
                entries.extend(self.value(file, &field.ty, &key));
                entries.push(key);
            }
        }
        entries
    }

    /// The names of a field or variant in a document; none if it is skipped.
    pub(crate) fn names(&self, serde: &Serde, default: String) -> Vec<String> {
        if serde.has("skip") || serde.has(if self.is_input { "skip_deserializing" } else { "skip_serializing" }) {
            return Vec::new();
        }
        let aliases = serde.0.iter().filter(|(name, _)| self.is_input && name == "alias");
        let name = serde.value("rename").map_or(default, str::to_owned);
        aliases.map(|(_, alias)| alias.clone()).chain([name]).collect()
    }

    fn value(&self, file: &Path, value: &Type, path: &str) -> Vec<String> {
        let segment = match value {
            Type::Reference(reference) => return self.value(file, &reference.elem, path),
            Type::Path(named) => named.path.segments.last(),
            _ => None,
        };
        let Some(segment) = segment else { return Vec::new() };
        let name = segment.ident.to_string();
        let argument = match &segment.arguments {
            PathArguments::AngleBracketed(generics) => generics.args.last(),
            _ => None,
        };
        let Some(GenericArgument::Type(inner)) = argument else { return self.named(file, &name, path) };
        match name.as_str() {
            "Option" | "Box" | "Arc" | "Cow" | "Spanned" => self.value(file, inner, path),
            "Vec" | "BTreeSet" => self.value(file, inner, &format!("{path}[]")),
            "BTreeMap" | "Map" => self.value(file, inner, &join(path, "*")),
            _ => panic!("{}: unsupported generic type `{name}` at `{path}`", file.display()),
        }
    }
}

/// The `#[serde]` options of a container, variant or field.
pub(crate) struct Serde(Vec<(String, String)>);

impl Serde {
    pub(crate) fn of(attributes: &[Attribute]) -> Self {
        let serde = Self(options(attributes, "serde"));
        // These change key names in ways that are not modelled here.
        for option in ["content", "rename_all_fields", "remote"] {
            assert!(!serde.has(option), "unsupported serde attribute `{option}`");
        }
        serde
    }

    pub(crate) fn value(&self, option: &str) -> Option<&str> {
        self.0.iter().find(|(name, _)| name == option).map(|(_, value)| value.as_str())
    }

    pub(crate) fn has(&self, option: &str) -> bool {
        self.value(option).is_some()
    }

    fn is_converted(&self) -> bool {
        ["from", "try_from", "into"].into_iter().any(|option| self.has(option))
    }
}

/// Parses `#[ATTRIBUTE(flag, option = "value")]`. The value of a flag is empty.
fn options(attributes: &[Attribute], attribute: &str) -> Vec<(String, String)> {
    let mut options = Vec::new();
    for found in attributes.iter().filter(|found| found.path().is_ident(attribute)) {
        let parsed = found.parse_nested_meta(|meta| {
            let name = meta.path.segments.last().map(|segment| segment.ident.to_string()).unwrap_or_default();
            let value =
                if meta.input.peek(Token![=]) { meta.value()?.parse::<LitStr>()?.value() } else { String::new() };
            options.push((name, value));
            Ok(())
        });
        parsed.unwrap_or_else(|error| panic!("unsupported form of #[{attribute}]: {error}"));
    }
    options
}

/// Applies `rename_all` to the name of a variant.
pub(crate) fn recase(variant: &Ident, rule: Option<&str>) -> String {
    let name = variant.to_string();
    let separator = match rule {
        None => return name,
        Some("lowercase") => "",
        Some("snake_case") => "_",
        Some("kebab-case") => "-",
        Some(other) => panic!("{name}: unsupported rename_all = {other:?}"),
    };
    let separated = name.char_indices().map(|(index, letter)| {
        let separator = if index > 0 && letter.is_uppercase() { separator } else { "" };
        format!("{separator}{}", letter.to_ascii_lowercase())
    });
    separated.collect()
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = r#"
        #[derive(Serialize, Deserialize)]
        struct Root {
            #[serde(rename = "new", alias = "old")] field: Option<Vec<Mode>>,
            #[serde(skip)] hidden: u8,
            #[serde(flatten)] inner: Inner,
        }
        #[derive(serde::Serialize, serde::Deserialize)]
        struct Inner { map: BTreeMap<String, Tagged>, manual: Manual }
        struct Manual { private: u8 }
        #[derive(Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        enum Mode { ReadOnly }
        #[derive(Serialize, Deserialize)]
        #[serde(tag = "kind", rename_all = "lowercase")]
        enum Tagged { OnDisk { path: String } }
    "#;

    fn keys(is_input: bool) -> Vec<String> {
        let schema = Schema::new([(PathBuf::from("lib.rs"), syn::parse_file(SOURCE).unwrap())], is_input);
        let mut keys = schema.keys("lib.rs", "Root");
        keys.sort();
        keys
    }

    #[test]
    fn keys_follow_serde_attributes_and_aliases_count_for_input_only() {
        let output = ["manual", "map", "map.*.kind=ondisk", "map.*{kind=ondisk}.path", "new", "new[]=read_only"];
        assert_eq!(keys(false), output);
        assert_eq!(keys(true), [&output[..], &["old", "old[]=read_only"]].concat());
    }
}
