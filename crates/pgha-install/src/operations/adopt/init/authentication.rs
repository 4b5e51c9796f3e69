//! Translates `pg_ident.conf`, and names the files and the secret that certificate and LDAP rules need.

use pgha_behavior::logins::Reported;
use pgha_core::postgres::hba::{check_ident, fields, option};
use pgha_core::postgres::version::PgVersion;

use super::draft::{Kind, Notes, Section};
use crate::credentials::secrets::LDAP_BIND;
use crate::operations::adopt::source::model::Postgres;

/// The methods whose options the inventory can express.
const METHODS: [&str; 9] = ["reject", "cert", "ldap", "peer", "ident", "trust", "scram-sha-256", "md5", "password"];

/// The source's maps, and the files that its rules rely on.
pub(super) struct Authentication<'a> {
    /// `None` if the inventory cannot express a line.
    ident: Option<Vec<String>>,
    ca_file: Option<&'a str>,
    crl_file: Option<&'a str>,
}

impl<'a> Authentication<'a> {
    pub(super) fn of(source: &'a Postgres, version: PgVersion) -> Self {
        let file = |name: &str| source.parameters.get(name)?.as_deref().filter(|path| !path.is_empty());
        let text = source.ident.as_deref().map_or(Some(String::new()), decode);
        let ident = text.and_then(|text| {
            let lines = text.lines().map(str::trim).filter(|line| !fields(line).is_empty());
            // An include directive has two fields.
            let is_plain = |line: &str| fields(line).len() == 3 && check_ident(line, version).is_ok();
            lines.map(|line| is_plain(line).then(|| line.to_owned())).collect()
        });
        Self { ident, ca_file: file("ssl_ca_file"), crl_file: file("ssl_crl_file").or(file("ssl_crl_dir")) }
    }

    /// The method of a rule with its options; `None` if the rule could not work as it did.
    pub(super) fn method(&self, rule: &Reported) -> Option<String> {
        let options = rule.options();
        if !METHODS.contains(&rule.method.as_str()) || options.iter().any(|it| it.starts_with('@')) {
            return None;
        }
        let text = [std::slice::from_ref(&rule.method), &options[..]].concat().join(" ");
        let line = format!("host all all all {text}");
        let has_map = |map: String| self.ident.iter().flatten().any(|it| fields(it)[0].iter().any(|it| it.text == map));
        (option(&line, "map").is_none_or(has_map) && (self.ca_file.is_some() || !asks_for_certificate(&line)))
            .then_some(text)
    }

    /// Sets the keys for the translated `rules`.
    pub(super) fn translate(self, rules: &[String], section: &mut Section, notes: &mut Notes) {
        let any = |name: &str| rules.iter().any(|line| option(line, name).is_some());
        let mut supply = |what: String, remedy: &str| notes.add(Kind::Untranslated, what, remedy);
        if let Some(ca) = self.ca_file.filter(|_| rules.iter().any(|line| asks_for_certificate(line))) {
            section.set("client_ca", "client-ca.crt");
            supply(format!("the CAs of client certificates, {ca}"), "save them next to the inventory as client-ca.crt");
            if let Some(crl) = self.crl_file {
                section.set("client_crl", "client-ca.crl");
                supply(format!("their CRLs, {crl}"), "save them next to the inventory as client-ca.crl");
            }
        }
        if any("ldapbinddn") {
            supply("the LDAP bind password".to_owned(), &format!("add it to the secrets file as {LDAP_BIND}"));
        }
        if ["ldaptls", "ldapscheme", "ldapurl"].into_iter().any(any) {
            supply("the CA of the LDAP server".to_owned(), "if the rules use TLS, set postgres.ldap_ca");
        }
        match self.ident {
            Some(lines) => section.set_list("ident", lines),
            None => supply(
                "pg_ident.conf, which is unreadable, or has an include directive or a continued or invalid line"
                    .to_owned(),
                "copy its maps to postgres.ident",
            ),
        }
    }
}

fn asks_for_certificate(line: &str) -> bool {
    let is_cert = fields(line).iter().skip(4).flatten().any(|token| token.text == "cert");
    is_cert || option(line, "clientcert").is_some()
}

fn decode(base64: &str) -> Option<String> {
    use base64::Engine as _;
    let bytes = base64::engine::general_purpose::STANDARD.decode(base64.replace('\n', "")).ok()?;
    String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}
