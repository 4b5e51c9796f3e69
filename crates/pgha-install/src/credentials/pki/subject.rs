//! What there are certificates for, and what each says.

use std::collections::BTreeSet;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SanType, SerialNumber, date_time_ymd,
};
use sha2::{Digest as _, Sha256};

use super::pair::Pair;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};

/// An operator's certificate that expires within this is reported.
pub(super) const RENEW: SignedDuration = SignedDuration::from_hours(90 * 24);
/// The subdirectory for pgBackRest's certificate of a host that is named like a CA's file.
pub(super) const RELOCATED: &str = "archive/";
/// The lifetime of a CA.
const CENTURY: SignedDuration = SignedDuration::from_hours(100 * 365 * 24);
/// Clocks of hosts may be behind by so much.
const BEHIND: SignedDuration = SignedDuration::from_hours(24);

/// What a certificate is for. Nobody takes one for another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    /// pgBackRest's, on both sides. It knows its clients by their common names.
    Archive,
    /// A Postgres, for its clients and for other members.
    Postgres,
    /// An agent, for other agents and whoever asks it. All have the same subject.
    Agent,
    /// An agent, for the ensemble, whose znodes belong to the subject that all agents have.
    Member,
    /// A server of the ensemble.
    Server,
    /// A balancer, for agents and for whoever looks at its statistics.
    Balancer,
}

impl Use {
    pub(super) const ALL: [Self; 6] =
        [Self::Archive, Self::Postgres, Self::Agent, Self::Member, Self::Server, Self::Balancer];

    /// A host's files, without an ending. The control node's file system may ignore case.
    pub(super) fn file(self, host: &Host) -> String {
        let file = format!("{}{}", self.directory(), host.name);
        let lower = file.to_ascii_lowercase();
        let collides = Authority::ALL.iter().any(|ca| lower == ca.file() || lower == ca.next_file());
        if collides { format!("{RELOCATED}{file}") } else { file }
    }

    /// The subdirectory.
    pub(super) fn directory(self) -> &'static str {
        match self {
            Self::Archive => "",
            Self::Postgres => "postgres/",
            Self::Agent => "agent/",
            Self::Member => "member/",
            Self::Server => "zookeeper/",
            Self::Balancer => "haproxy/",
        }
    }

    pub(super) fn authority(self) -> Authority {
        if matches!(self, Self::Member | Self::Server) { Authority::Ensemble } else { Authority::Cluster }
    }
}

/// Who signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authority {
    /// The authority that clients of the cluster believe.
    Cluster,
    /// The authority that the ensemble believes. Whoever can connect to a server can end the sessions of others, and so the leader's:
    /// `exists` tells a znode's session to anybody, and a session's password follows from its number (`ZooKeeperServer.generatePasswd`).
    /// And whoever can connect to the port of elections has a vote. So agents and servers alone are let in.
    Ensemble,
}

impl Authority {
    pub(super) const ALL: [Self; 2] = [Self::Cluster, Self::Ensemble];

    /// Its files, without an ending.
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
}

/// Whom a certificate is for.
pub(super) struct Subject {
    pub(super) serves: Use,
    /// Its file, below the directory, without an ending.
    pub(super) file: String,
    named_by_address: bool,
    common_name: String,
    organization: Option<String>,
    /// Host names and addresses.
    pub(super) names: Vec<String>,
}

/// All that there are certificates for.
pub(super) fn subjects(cluster: &Cluster) -> impl Iterator<Item = Subject> {
    let names = |host: &Host| [host.name.to_string(), host.address.clone(), host.cluster_address.clone()];
    let of = move |serves: Use, host: &Host| {
        // Clients reach a Postgres by the name of a balancer, too.
        let balancers = cluster.with(Role::Haproxy).filter(|_| serves == Use::Postgres).flat_map(names);
        // What answers people is asked from its own host, too.
        let local = ["localhost", "127.0.0.1"].iter().filter(|_| matches!(serves, Use::Agent | Use::Balancer));
        let names: BTreeSet<String> =
            names(host).into_iter().chain(balancers).chain(local.map(|name| (*name).to_owned())).collect();
        let names: Vec<String> = names.into_iter().collect();
        Subject {
            serves,
            file: serves.file(host),
            named_by_address: host.name.as_str().parse::<IpAddr>().is_ok(),
            common_name: match serves {
                Use::Archive => host.name.to_string(),
                Use::Postgres => format!("Postgres on {}", host.name),
                Use::Agent | Use::Member => "pgha-agent".to_owned(),
                Use::Server => format!("ZooKeeper on {}", host.name),
                Use::Balancer => format!("HAProxy on {}", host.name),
            },
            organization: matches!(serves, Use::Agent | Use::Member).then(|| cluster.name.to_string()),
            names,
        }
    };
    let wants = |serves: Use, host: &Host| match serves {
        Use::Archive => true,
        Use::Postgres | Use::Agent | Use::Member => host.has(Role::Postgres),
        Use::Server => host.has(Role::Zookeeper),
        Use::Balancer => host.has(Role::Haproxy),
    };
    Use::ALL.into_iter().flat_map(move |serves| {
        cluster.hosts.iter().filter(move |host| wants(serves, host)).map(move |host| of(serves, host))
    })
}

impl Subject {
    /// `label` is the first line of the certificate: whom it was made for, and by whom. PEM readers pass over it.
    pub(super) fn certify(
        &self,
        label: &str,
        issuer: &Issuer<'_, KeyPair>,
        now: Timestamp,
        until: Timestamp,
    ) -> Result<Pair, rcgen::Error> {
        let key = KeyPair::generate()?;
        let mut params = self.params()?;
        (params.not_before, params.not_after) = (day(now - BEHIND), day(until));
        let certificate = params.signed_by(&key, issuer)?.pem();
        Ok(Pair { certificate: label.to_owned() + &certificate, key: key.serialize_pem() })
    }

    /// What it is to say.
    pub(super) fn params(&self) -> Result<CertificateParams, rcgen::Error> {
        let mut params = CertificateParams::new(self.names.clone())?;
        // pgBackRest compares the address that it connects to with DNS names only, even where it is a number.
        // HAProxy does the same with a member's name.
        let as_names = self.serves == Use::Archive || (self.serves == Use::Agent && self.named_by_address);
        let numbers = self.names.iter().filter(|name| as_names && name.parse::<IpAddr>().is_ok());
        for number in numbers {
            params.subject_alt_names.push(SanType::DnsName(number.clone().try_into()?));
        }
        if let Some(organization) = &self.organization {
            params.distinguished_name.push(DnType::OrganizationName, organization);
        }
        params.distinguished_name.push(DnType::CommonName, &self.common_name);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        Ok(params)
    }
}

/// By which an authority is told from another one.
pub(super) fn fingerprint(pem: &str) -> String {
    Sha256::digest(pem).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

/// The beginning of that day.
pub(super) fn day(moment: Timestamp) -> time::OffsetDateTime {
    let date = moment.to_zoned(jiff::tz::TimeZone::UTC).date();
    let [month, day] = [date.month(), date.day()].map(i8::unsigned_abs);
    date_time_ymd(i32::from(date.year()), month, day)
}

impl Authority {
    pub(super) fn certify(self, cluster: &str) -> Result<Pair, rcgen::Error> {
        let key = KeyPair::generate()?;
        // No two have the same name: Java finds an issuer by that, and takes the first.
        let number = fingerprint(&key.public_key_pem());
        let name = match self {
            Self::Cluster => format!("pgha {cluster} {number}"),
            Self::Ensemble => format!("pgha {cluster}, ZooKeeper {number}"),
        };
        Ok(Pair { certificate: self_signed(&name, &key, None, Timestamp::now())?, key: key.serialize_pem() })
    }
}

/// The certificate of a CA.
pub(super) fn self_signed(
    name: &str,
    key: &KeyPair,
    serial: Option<SerialNumber>,
    now: Timestamp,
) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.serial_number = serial;
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), day(now + CENTURY));
    Ok(params.self_signed(key)?.pem())
}
