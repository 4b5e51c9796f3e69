//! Checks the client CA, its CRL and the LDAP rules against the cluster's credentials.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use pgha_core::postgres::hba::{fields, option};
use pgha_inventory::Tls;
use pgha_inventory::backups::CaFile;

use super::{client_ca, ldap, rules};
use crate::credentials::pki::Authority;
use crate::credentials::pki::pem::{self, CaCertificate};
use crate::credentials::secrets::LDAP_BIND;
use crate::host::facts::Facts;
use crate::roles::blueprint::Blueprint;
use crate::roles::descriptor::{Findings, Refusal};
use crate::roles::postgres::hba::Rule;
use crate::roles::postgres::installed::installed_configs;

/// A CA that expires within this is reported.
const CA_NOTICE: SignedDuration = SignedDuration::from_hours(90 * 24);
/// The same for a CRL, which is often valid for only a week.
const CRL_NOTICE: SignedDuration = SignedDuration::from_hours(48);

pub(in crate::roles::postgres) fn check(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    if let Some(file) = &cluster.authentication.client_ca {
        let cas = check_ca(blueprint, file, findings);
        if let Some(file) = &cluster.authentication.client_crl {
            check_crl(blueprint, all, file, &cas, findings);
        }
        check_ident(blueprint, findings);
    }
    check_password(blueprint, all, findings);
    for (rule, number) in cluster.hba.iter().zip(1..).filter_map(|(line, number)| Some((Rule::parse(line)?, number))) {
        // Not by its text, which may have a password.
        let remarks = remarks(blueprint, &rule, cluster.tls).into_iter();
        findings.remarks.extend(remarks.map(|text| format!("postgres.hba: rule {number} {text}")));
    }
}

fn refuse(findings: &mut Findings, what: String, help: &str) {
    findings.refusals.push(Refusal { host: None, what, help: help.to_owned() });
}

fn check_ca(blueprint: &Blueprint, file: &CaFile, findings: &mut Findings) -> Vec<CaCertificate> {
    let key = format!("postgres.client_ca {}", file.path.display());
    let cas = pem::certificates(&file.pem).unwrap_or_else(|number| {
        refuse(findings, format!("{key}: certificate {number} is damaged"), "export the CA again, in PEM format");
        Vec::new()
    });
    let own = blueprint.pki.both_sites() + blueprint.pki.authority(Authority::Ensemble);
    let own: BTreeSet<String> = pem::certificates(&own).into_iter().flatten().map(|it| it.subject).collect();
    for CaCertificate { subject, issuer, expiry, .. } in &cas {
        if own.contains(subject) || own.contains(issuer) {
            let what = format!("{key}: `{subject}` is a CA of the cluster, or signed by one");
            refuse(
                findings,
                what,
                "use a separate CA for clients: the cluster's services would accept their certificates",
            );
        } else if cas.iter().all(|other| other.subject != *issuer) {
            let what = format!("{key} lacks `{issuer}`, which has signed `{subject}`");
            refuse(findings, what, "PostgreSQL needs the chain up to the root CA: append the missing certificate");
        }
        if *expiry < Timestamp::now() + CA_NOTICE {
            let day = expiry.strftime("%Y-%m-%d");
            findings
                .remarks
                .push(format!("{key}: `{subject}` is valid until {day}; after that its clients are rejected"));
        }
    }
    cas
}

fn check_crl(
    blueprint: &Blueprint,
    all: &BTreeMap<String, Facts>,
    file: &CaFile,
    cas: &[CaCertificate],
    findings: &mut Findings,
) {
    let key = format!("postgres.client_crl {}", file.path.display());
    if let Err(subject) = client_ca::cluster_crls(blueprint, None, all) {
        let what =
            format!("{key}: PostgreSQL would also need a CRL of the cluster CA `{subject}`, which pgha cannot sign");
        refuse(findings, what, "provide that CA's key, and let its certificate allow cRLSign; or remove client_crl");
    }
    let crls = match pem::crls(&file.pem) {
        Ok(crls) => crls,
        Err(number) => {
            return refuse(findings, format!("{key}: CRL {number} is damaged"), "export it again, in PEM format");
        }
    };
    for ca in cas.iter().filter(|ca| crls.iter().all(|crl| crl.issuer != ca.subject)) {
        let what = format!("{key} has no CRL of `{}`, so all of its clients would be rejected", ca.subject);
        refuse(findings, what, "append a CRL for each CA in client_ca, including the root CA");
    }
    for crl in &crls {
        if cas.iter().all(|ca| ca.subject != crl.issuer) {
            // It could displace the CRL of a cluster CA.
            let what = format!("{key} has a CRL of `{}`, which is not in postgres.client_ca", crl.issuer);
            refuse(findings, what, "remove that CRL");
        } else if let Some(end) = crl.next_update.filter(|end| *end < Timestamp::now() + CRL_NOTICE) {
            let issuer = &crl.issuer;
            let effect = "after that all of its clients are rejected: replace the file";
            findings.remarks.push(format!("{key}: the CRL of `{issuer}` is valid until {end}; {effect}"));
        }
    }
}

fn check_ident(blueprint: &Blueprint, findings: &mut Findings) {
    let (cluster, names) = (&blueprint.cluster, rules::cluster_common_names(&blueprint.cluster));
    let by_certificate = cluster.hba.iter().filter_map(|line| Rule::parse(line)).filter(|rule| rule.method == "cert");
    let maps: BTreeSet<String> = by_certificate.filter_map(|rule| option(&rule.line, "map")).collect();
    for line in &cluster.authentication.ident {
        let tokens: Vec<String> = fields(line).into_iter().flatten().map(|token| token.text).collect();
        if let [map, name, _role] = &tokens[..]
            && maps.contains(map)
            && names.contains(name.strip_prefix("CN=").unwrap_or(name))
        {
            let what = format!("postgres.ident: `{line}` would admit the cluster's own certificate for {name}");
            refuse(
                findings,
                what,
                "give the client's certificate another name, or map its whole subject with clientname=DN",
            );
        }
    }
}

fn check_password(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let (cluster, file) = (&blueprint.cluster, blueprint.secrets.path().display());
    let Some(password) = ldap::password(cluster, &blueprint.secrets) else {
        // Earlier releases installed such a rule as it is, for an unauthenticated bind.
        let installed: BTreeSet<String> = installed_configs(cluster, all).flat_map(|it| it.postgres.hba).collect();
        if let Some(line) = cluster.hba.iter().find(|line| ldap::needs_password(line) && !installed.contains(*line)) {
            let help = format!(
                "add the line {LDAP_BIND} = \"…\" to that file; if it does not exist yet, create it with mode 600. For an \
                 anonymous search, remove ldapbinddn"
            );
            refuse(findings, format!("postgres.hba: `{line}` needs {LDAP_BIND} in {file}"), &help);
        }
        return;
    };
    let longest = cluster.version.hba_token_limit().map(|limit| limit - ldap::BIND_OPTION.len() - 1);
    if password.contains(char::is_control) {
        refuse(findings, format!("{LDAP_BIND} in {file} contains a control character"), "correct the password");
    } else if let Some(longest) = longest.filter(|longest| password.len() > *longest) {
        let what = format!("{LDAP_BIND} in {file} exceeds PostgreSQL's limit of {longest} bytes");
        refuse(findings, what, "give the bind account a shorter password");
    }
}

fn remarks(blueprint: &Blueprint, rule: &Rule, tls: Tls) -> Vec<String> {
    let (line, cluster, mut remarks) = (rule.line.as_str(), &blueprint.cluster, Vec::new());
    if rule.asks_for_certificate() && tls != Tls::Off && cluster.authentication.client_ca.is_none() {
        remarks.push("accepts only certificates of the cluster CA: set postgres.client_ca".to_owned());
    }
    let is_closed =
        || cluster.hba.iter().filter_map(|it| Rule::parse(it)).any(|it| it.kind == "hostnossl" && it.rejects());
    let needs_more = rule.asks_for_certificate() || rule.method == "ldap";
    if tls == Tls::Allow && !cluster.logins.hba_only && rule.kind == "hostssl" && needs_more && !is_closed() {
        let remedy = "set postgres.tls = \"require\", or reject its roles with a hostnossl rule";
        remarks.push(format!("does not apply to clients without TLS, which need only the role's password: {remedy}"));
    }
    for role in rules::rejected(cluster, &blueprint.secrets, line, &rule.method) {
        if rule.names_user(&role) || cluster.password_roles().into_iter().any(|declared| declared == role) {
            remarks
                .push(format!("rejects {role}, which is a role of pgha or the name in a certificate of the cluster"));
        }
    }
    if rule.method != "ldap" {
        return remarks;
    }
    if option(line, ldap::BIND_OPTION).is_some() {
        remarks.push(format!(
            "has a bind password, which appears in plans, backups and PostgreSQL's log: remove {}, and add {LDAP_BIND} to {}",
            ldap::BIND_OPTION,
            blueprint.secrets.path().display()
        ));
    }
    let is = |name: &str, start: &str| option(line, name).is_some_and(|value| value.starts_with(start));
    if !is("ldaptls", "1") && !is("ldapscheme", "ldaps") && !is("ldapurl", "ldaps:") {
        remarks.push("sends passwords to the LDAP server in plaintext: add ldaptls=1 or ldapscheme=ldaps".to_owned());
    }
    if !rule.is_local() && !["hostssl", "hostgssenc"].contains(&rule.kind.as_str()) {
        remarks.push("lets clients send their LDAP passwords in plaintext: use hostssl".to_owned());
    }
    remarks
}
