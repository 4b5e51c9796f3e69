//! The cluster's two CAs, and how their certificates are created.

use aws_lc_rs::digest::{SHA256, digest};
use jiff::{SignedDuration, Timestamp};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, KeyUsagePurpose};

use super::pair::Pair;
use super::x509;

/// The start of the validity of pgha's CAs: 2020-01-01.
pub(super) const VALID_FROM: Timestamp = Timestamp::constant(1_577_836_800, 0);
/// The lifetime of a CA.
const CENTURY: SignedDuration = SignedDuration::from_hours(100 * 365 * 24);

/// A certificate authority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authority {
    /// The CA that the cluster's clients trust.
    Cluster,
    /// The CA that ZooKeeper trusts, which signs only for agents and ZooKeeper servers. Any client of a server can close other
    /// sessions, including the leader's: `exists` reveals a znode's session ID, and the session's password is derived from that
    /// (`ZooKeeperServer.generatePasswd`). Any client of the election port can vote.
    Ensemble,
}

impl Authority {
    pub(crate) const ALL: [Self; 2] = [Self::Cluster, Self::Ensemble];

    /// The name of its files, without the extension.
    pub(super) fn file(self) -> &'static str {
        match self {
            Self::Cluster => "ca",
            Self::Ensemble => "zookeeper-ca",
        }
    }

    /// The files of its successor during a rotation.
    pub(super) fn next_file(self) -> String {
        format!("next-{}", self.file())
    }

    /// Creates a new CA.
    pub(super) fn certify(self, cluster: &str) -> Result<Pair, rcgen::Error> {
        let key = KeyPair::generate()?;
        // The name must be unique: Java looks up an issuer by name and takes the first match.
        let number = fingerprint(&key.public_key_pem());
        let name = match self {
            Self::Cluster => format!("pgha {cluster} {number}"),
            Self::Ensemble => format!("pgha {cluster}, ZooKeeper {number}"),
        };
        Ok(Pair { certificate: self_signed(&name, &key, None, Timestamp::now())?, key: key.serialize_pem() })
    }
}

/// The certificate of a CA. `replaced` is an earlier one for the same key.
pub(super) fn self_signed(
    name: &str,
    key: &KeyPair,
    replaced: Option<&str>,
    now: Timestamp,
) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    if let Some(replaced) = replaced {
        // The default serial number depends on the key alone, and browsers reject two certificates with the same one.
        params.serial_number = Some(fingerprint(replaced).into_bytes().into());
        params.key_identifier_method = x509::key_identifier(replaced);
    }
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    x509::set_validity(&mut params, VALID_FROM, now + CENTURY);
    Ok(params.self_signed(key)?.pem())
}

/// Whether a release of pgha has created this CA.
pub(super) fn is_generated(pem: &str) -> bool {
    x509::first(pem).is_some_and(|ca| {
        x509::timestamp(ca.tbs_certificate.validity.not_before) == VALID_FROM
            && x509::sole_common_name(&ca).is_some_and(|name| name.starts_with("pgha "))
    })
}

/// A short digest that distinguishes one CA from another.
pub(super) fn fingerprint(pem: &str) -> String {
    digest(&SHA256, pem.as_bytes()).as_ref().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}
