//! Tests of issuing, rotation, and signing by an external CA.

use std::process::Command;

use pgha_inventory::model::Cluster;

use super::authority::{Authority, fingerprint};
use super::error::PkiError;
use super::rotation::Rotation;
use super::store::Pki;
use super::subject::CertificateKind;
use crate::roles::postgres::names::POSTGRES_CERTIFICATE;
use crate::roles::registry::certificates;

fn cluster(address: &str) -> Cluster {
    let text = format!(
        "hosts = [{{ name = \"a\", address = \"{address}\", roles = [\"postgres\", \"zookeeper\", \"archive\", \"haproxy\"] }}]\n\
         haproxy = {{ port = 5000, read_port = 5001 }}"
    );
    pgha_inventory::parse("t", &text).unwrap()
}

#[test]
fn certificates_are_reissued_only_for_a_new_address() {
    let directory = tempfile::tempdir().unwrap();
    let inventory = directory.path().join("lab.toml");
    let first = Pki::load(&inventory, &cluster("10.0.0.1"), &certificates(&cluster("10.0.0.1"))).unwrap();
    first.save().unwrap();
    let second = Pki::load(&inventory, &cluster("10.0.0.1"), &certificates(&cluster("10.0.0.1"))).unwrap();
    assert!(!second.unsaved);
    let third = Pki::load(&inventory, &cluster("10.0.0.2"), &certificates(&cluster("10.0.0.2"))).unwrap();
    for authority in Authority::ALL {
        assert_eq!(first.authority(authority), third.authority(authority));
    }
    let host = &cluster("10.0.0.1").hosts[0];
    for kind in kinds() {
        let [first, second, third] = [&first, &second, &third].map(|pki| &pki.of(kind, host).unwrap().certificate);
        assert_eq!(first, second);
        assert_ne!(first, third);
    }
}

#[test]
fn hosts_trust_each_other_at_every_step_of_a_rotation() {
    let directory = tempfile::tempdir().unwrap();
    let (inventory, cluster) = (directory.path().join("lab.toml"), cluster("10.0.0.1"));
    let load = || {
        let pki = Pki::load(&inventory, &cluster, &certificates(&cluster)).unwrap();
        pki.save().unwrap();
        pki
    };
    let mut before = load();
    let first = before.clone();
    for rotation in [Rotation::Announced, Rotation::Signing, Rotation::Ending, Rotation::Settled] {
        before.rotate(&cluster).unwrap();
        let now = load();
        assert_eq!(now.rotation(), rotation);
        for kind in kinds() {
            let authority = kind.authority;
            // A host that has the previous step's files, and one that has the current ones.
            for (one, other) in [(&before, &now), (&now, &before)] {
                let shown = &one.of(kind, &cluster.hosts[0]).unwrap().certificate;
                let trusts = |ca: &str| shown.contains(&fingerprint(&ca.replace("\r\n", "\n")));
                let end = "-----END CERTIFICATE-----\n";
                let trusted = other.authority(authority).split_inclusive(end).any(trusts);
                assert!(trusted, "{rotation:?}, {kind:?}");
            }
        }
        before = now;
    }
    for kind in kinds() {
        let [old, new] = [&first, &before].map(|pki| &pki.of(kind, &cluster.hosts[0]).unwrap().certificate);
        assert_ne!(old, new);
    }
}

/// A site with its own CA does not hand over the CA key.
#[test]
fn an_external_ca_gets_signing_requests() {
    let directory = tempfile::tempdir().unwrap();
    let (inventory, cluster) = (directory.path().join("lab.toml"), cluster("10.0.0.1"));
    let pki = inventory.with_extension("pki");
    let site = Authority::Cluster.certify("site").unwrap();
    std::fs::create_dir(&pki).unwrap();
    std::fs::write(pki.join("ca.crt"), &site.certificate).unwrap();
    let Err(PkiError::Unsigned { missing, .. }) = Pki::load(&inventory, &cluster, &certificates(&cluster)) else {
        panic!("no signing requests")
    };
    assert_eq!(missing, ["postgres/a.csr", "agent/a.csr", "a.csr", "haproxy/a.csr"]);
    site.write(directory.path(), "site").unwrap();
    for request in missing.iter().map(|request| pki.join(request)) {
        let mut openssl = Command::new("openssl");
        openssl.args("x509 -req -CA site.crt -CAkey site.key -days 365 -copy_extensions copy -in".split(' '));
        openssl.arg(&request).arg("-out").arg(request.with_extension("crt"));
        assert!(openssl.current_dir(&directory).output().unwrap().status.success());
    }
    let loaded = Pki::load(&inventory, &cluster, &certificates(&cluster)).unwrap();
    loaded.save().unwrap();
    assert_eq!(loaded.authority(Authority::Cluster), site.certificate);
    assert!(loaded.of(POSTGRES_CERTIFICATE, &cluster.hosts[0]).is_some() && loaded.warnings().is_empty());
    assert!(matches!(loaded.rotate(&cluster), Err(PkiError::KeyElsewhere { .. })));
    let Err(PkiError::Unsigned { missing, .. }) =
        Pki::load(&inventory, &self::cluster("10.0.0.2"), &certificates(&self::cluster("10.0.0.2")))
    else {
        panic!("another address needs other certificates")
    };
    assert_eq!(missing.len(), 4);
}

#[test]
fn a_ca_whose_subject_cannot_be_written_is_refused_until_its_key_is_moved_away() {
    for subject in ["/DC=com/DC=example/CN=Root", "/O=Example+CN=Root"] {
        let directory = tempfile::tempdir().unwrap();
        let (inventory, cluster) = (directory.path().join("lab.toml"), cluster("10.0.0.1"));
        let pki = inventory.with_extension("pki");
        std::fs::create_dir(&pki).unwrap();
        let mut openssl = Command::new("openssl");
        openssl.args("req -x509 -newkey rsa:2048 -noenc -keyout ca.key -out ca.crt -subj".split(' ')).arg(subject);
        assert!(openssl.current_dir(&pki).output().unwrap().status.success());
        let load = || Pki::load(&inventory, &cluster, &certificates(&cluster));
        assert!(matches!(load(), Err(PkiError::UnwritableSubject { .. })), "{subject}");
        std::fs::remove_file(pki.join("ca.key")).unwrap();
        assert!(matches!(load(), Err(PkiError::Unsigned { .. })), "{subject}");
    }
}

/// Every kind of certificate that the roles declare.
pub(super) fn kinds() -> Vec<CertificateKind> {
    certificates(&cluster("10.0.0.1")).into_iter().map(|subject| subject.kind).collect()
}
