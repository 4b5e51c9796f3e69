//! The cluster's own certificate authority, and a certificate for each thing that a host does. All are kept beside the inventory.

mod collision;
mod lifetime;
mod pair;
mod request;
mod rotation;
mod subject;
#[cfg(test)]
mod verification;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use rcgen::{Issuer, KeyPair};

use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};

use pair::make_private;
pub use pair::{Pair, PkiError};
use request::Signed;
pub use rotation::Rotation;
pub use subject::{Authority, Use};
use subject::{RENEW, fingerprint, subjects};

/// Certificates of the hosts, and the authorities that signed them.
#[derive(Clone)]
pub struct Pki {
    directory: PathBuf,
    /// By the names of their files, without an ending.
    pairs: BTreeMap<String, Pair>,
    /// Certificates of authorities that hosts believe.
    believed: BTreeMap<Authority, String>,
    rotation: Rotation,
    incomplete_on_disk: bool,
    made_up: Vec<Authority>,
    /// Requests that somebody else has to sign before certificates end.
    requests: Vec<String>,
    /// CAs that an operator has to replace.
    warnings: Vec<String>,
}

impl std::fmt::Debug for Pki {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Pki({})", self.directory.display())
    }
}

impl Pki {
    /// Reads the directory beside `inventory` and makes what it lacks, or what ends soon. Nothing is written before [`Pki::save`].
    pub fn load(inventory: &Path, cluster: &Cluster) -> Result<Self, PkiError> {
        Self::load_at(inventory, cluster, Timestamp::now())
    }

    /// Like [`Pki::load`], but gets an overwritten CA certificate back from the members; `fetch` reads a file on a host.
    pub fn load_or_fetch(
        inventory: &Path,
        cluster: &Cluster,
        fetch: impl Fn(&Host, &str) -> Option<String>,
    ) -> Result<Self, PkiError> {
        for _ in Authority::ALL {
            let (path, on_hosts) = match Self::load(inventory, cluster) {
                Err(PkiError::Overwritten { path, on_hosts }) => (path, on_hosts),
                loaded => return loaded,
            };
            // A later run of that release may have installed the host's certificate as the CA.
            let mut fetched = cluster.with(Role::Postgres).filter_map(|host| fetch(host, &on_hosts));
            let Some(certificate) = fetched.find(|text| collision::is_ca(text)) else { break };
            std::fs::write(&path, certificate).map_err(|source| PkiError::Io { path, source })?;
        }
        Self::load(inventory, cluster)
    }

    fn load_at(inventory: &Path, cluster: &Cluster, now: Timestamp) -> Result<Self, PkiError> {
        let directory = inventory.with_extension("pki");
        let crypto = |source| PkiError::Crypto { path: directory.clone(), source };
        let io = |source| PkiError::Io { path: directory.clone(), source };
        collision::relocate(&directory)?;
        let rotation = Rotation::of(&directory).map_err(io)?;
        let mut pki = Self {
            directory: directory.clone(),
            pairs: BTreeMap::new(),
            believed: BTreeMap::new(),
            rotation,
            incomplete_on_disk: false,
            made_up: Vec::new(),
            requests: Vec::new(),
            warnings: Vec::new(),
        };
        for authority in Authority::ALL {
            let ca = pki.ca(authority, cluster, now)?;
            let (ca, other) = rotation.pairs(&directory, authority, ca)?;
            let other = other.map(|other| other.certificate).unwrap_or_default();
            pki.believed.insert(authority, ca.certificate.clone() + &other);
            if let Some(end) = ca.expiry().filter(|end| *end < now + RENEW) {
                let (file, day) = (pki.file(authority), end.strftime("%Y-%m-%d"));
                pki.warnings.push(format!(
                    "the CA {} expires on {day}, and the cluster then stops: renew or rotate it",
                    file.display()
                ));
            }
            if ca.key.is_empty() {
                pki.take_in(authority, &ca.certificate, cluster, now)?;
                continue;
            }
            let signed_by = fingerprint(&ca.certificate);
            let issuer = KeyPair::from_pem(&ca.key)
                .and_then(|key| Issuer::from_ca_cert_pem(&ca.certificate, key))
                .map_err(crypto)?;
            let until = lifetime::of_host(&ca, now);
            for subject in subjects(cluster).filter(|subject| subject.serves.authority() == authority) {
                let label = format!("# {}, signed by {signed_by}\n", subject.names.join(" "));
                let good = |pair: &Pair| pair.certificate.starts_with(&label) && lifetime::suffices(pair, &ca, now);
                let pair = match Pair::read(&directory, &subject.file)?.filter(good) {
                    Some(pair) => pair,
                    None => pki.made(subject.certify(&label, &issuer, now, until).map_err(crypto)?),
                };
                pki.pairs.insert(subject.file, pair);
            }
        }
        Ok(pki)
    }

    /// Reads or creates a CA. The key is empty if it is elsewhere, or lost.
    fn ca(&mut self, authority: Authority, cluster: &Cluster, now: Timestamp) -> Result<Pair, PkiError> {
        let (directory, path) = (self.directory.clone(), self.file(authority));
        let crypto = |source| PkiError::Crypto { path: directory.clone(), source };
        let is_lost = collision::lost(&directory, authority).exists();
        let ca = match Pair::read(&directory, authority.file())? {
            Some(ca) => lifetime::extended(&ca, now).map_err(crypto)?.map_or(ca, |extended| self.made(extended)),
            None if path.exists() => {
                self.warnings.extend(is_lost.then(|| {
                    format!(
                        "the key of {} is lost, because an earlier release overwrote it with the key of the host \
                         with that name: run `pgha-install rotate` before you add a host or the certificates expire",
                        path.display()
                    )
                }));
                let certificate = std::fs::read_to_string(&path).map_err(|source| PkiError::Io { path, source })?;
                return Ok(Pair { certificate, key: String::new() });
            }
            // The upgrade needs the key, and only pgBackRest trusts the old CA.
            None if is_lost && collision::is_format_1(&directory) => {
                self.warnings.extend((authority == Authority::Cluster).then(|| {
                    format!(
                        "an earlier release has overwritten {} for the host with that name, so a new CA is created: WAL \
                         archiving pauses until all hosts have it",
                        path.display()
                    )
                }));
                self.made(authority.certify(cluster.name.as_str()).map_err(crypto)?)
            }
            None if is_lost => {
                return Err(PkiError::Overwritten {
                    path,
                    on_hosts: format!("/etc/pgha/tls/{}.crt", authority.file()),
                });
            }
            None => {
                self.made_up.push(authority);
                self.made(authority.certify(cluster.name.as_str()).map_err(crypto)?)
            }
        };
        self.pairs.insert(authority.file().to_owned(), ca.clone());
        Ok(ca)
    }

    /// Takes what an authority has signed whose key is elsewhere, and asks it for what is missing.
    fn take_in(
        &mut self,
        authority: Authority,
        believed: &str,
        cluster: &Cluster,
        now: Timestamp,
    ) -> Result<(), PkiError> {
        let mut missing = Vec::new();
        for subject in subjects(cluster).filter(|subject| subject.serves.authority() == authority) {
            let request = format!("{}.csr", subject.file);
            match Signed::of(&subject, believed, &self.directory, now)? {
                Signed::Yes(pair) => drop(self.pairs.insert(subject.file, pair)),
                Signed::Soon(pair) => {
                    self.requests.push(request);
                    self.pairs.insert(subject.file, pair);
                }
                Signed::No => missing.push(request),
            }
        }
        if missing.is_empty() { Ok(()) } else { Err(PkiError::Unsigned { path: self.directory.clone(), missing }) }
    }

    fn made(&mut self, pair: Pair) -> Pair {
        self.incomplete_on_disk = true;
        pair
    }

    /// Writes what the directory lacks.
    pub fn save(&self) -> Result<(), PkiError> {
        if !self.incomplete_on_disk {
            return Ok(());
        }
        let io = |source| PkiError::Io { path: self.directory.clone(), source };
        for file in self.pairs.keys().map(|name| self.directory.join(name)) {
            make_private(file.parent().unwrap_or(&self.directory)).map_err(io)?;
        }
        self.pairs.iter().try_for_each(|(name, pair)| pair.write(&self.directory, name)).map_err(io)
    }

    /// How far the way from one authority to the next is.
    pub fn rotation(&self) -> Rotation {
        self.rotation
    }

    /// Goes a step on that way, on disk. All hosts have to have what was there before.
    pub fn rotate(&self, cluster: &Cluster) -> Result<(), PkiError> {
        let is_own =
            |ca: Authority| self.pairs.contains_key(ca.file()) || collision::lost(&self.directory, ca).exists();
        if !Authority::ALL.into_iter().all(is_own) {
            return Err(PkiError::KeyElsewhere { path: self.directory.clone() });
        }
        let made = |authority: Authority| authority.certify(cluster.name.as_str()).map_err(io::Error::other);
        self.rotation
            .go_on(&self.directory, made)
            .map_err(|source| PkiError::Io { path: self.directory.clone(), source })
    }

    /// What an operator has to do before certificates expire.
    pub fn warnings(&self) -> Vec<String> {
        let (path, requests) = (self.directory.display(), self.requests.join(", "));
        let sign = format!("certificates expire soon: have the CA sign these requests in {path}: {requests}");
        self.warnings.iter().cloned().chain((!requests.is_empty()).then_some(sign)).collect()
    }

    /// Whether an authority is made up: none was kept.
    pub fn has_made_up(&self, authority: Authority) -> bool {
        self.made_up.contains(&authority)
    }

    /// The file of an authority's certificate.
    pub fn file(&self, authority: Authority) -> PathBuf {
        self.directory.join(format!("{}.crt", authority.file()))
    }

    /// Where the certificates are kept.
    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// An authority's certificate; two while another takes its place.
    pub fn authority(&self, authority: Authority) -> &str {
        self.believed.get(&authority).map_or("", String::as_str)
    }

    /// Certificate and key of a host.
    pub fn of(&self, serves: Use, host: &Host) -> Option<&Pair> {
        self.pairs.get(&serves.file(host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory;

    fn cluster(address: &str) -> Cluster {
        let text = format!(
            "hosts = [{{ name = \"a\", address = \"{address}\", roles = [\"postgres\", \"zookeeper\", \"archive\", \"haproxy\"] }}]\n\
             haproxy = {{ port = 5000, read_port = 5001 }}"
        );
        inventory::parse("t", &text).unwrap()
    }

    #[test]
    fn certificates_are_made_once_and_again_for_a_new_address() {
        let directory = tempfile::tempdir().unwrap();
        let inventory = directory.path().join("lab.toml");
        let first = Pki::load(&inventory, &cluster("10.0.0.1")).unwrap();
        first.save().unwrap();
        let second = Pki::load(&inventory, &cluster("10.0.0.1")).unwrap();
        assert!(!second.incomplete_on_disk);
        let third = Pki::load(&inventory, &cluster("10.0.0.2")).unwrap();
        for authority in Authority::ALL {
            assert_eq!(first.authority(authority), third.authority(authority));
        }
        let host = &cluster("10.0.0.1").hosts[0];
        for serves in Use::ALL {
            let [first, second, third] =
                [&first, &second, &third].map(|pki| &pki.of(serves, host).unwrap().certificate);
            assert_eq!(first, second);
            assert_ne!(first, third);
        }
    }

    #[test]
    fn one_authority_takes_the_place_of_another_and_nobody_is_disbelieved() {
        let directory = tempfile::tempdir().unwrap();
        let (inventory, cluster) = (directory.path().join("lab.toml"), cluster("10.0.0.1"));
        let load = || {
            let pki = Pki::load(&inventory, &cluster).unwrap();
            pki.save().unwrap();
            pki
        };
        let mut before = load();
        let first = before.clone();
        for rotation in [Rotation::Announced, Rotation::Signing, Rotation::Ending, Rotation::Settled] {
            before.rotate(&cluster).unwrap();
            let now = load();
            assert_eq!(now.rotation(), rotation);
            for serves in Use::ALL {
                let authority = serves.authority();
                // Who has what was there before, and who has what is there now.
                for (one, other) in [(&before, &now), (&now, &before)] {
                    let shown = &one.of(serves, &cluster.hosts[0]).unwrap().certificate;
                    let believes = |ca: &str| shown.contains(&fingerprint(&ca.replace("\r\n", "\n")));
                    let end = "-----END CERTIFICATE-----\n";
                    let believed = other.authority(authority).split_inclusive(end).any(believes);
                    assert!(believed, "{rotation:?}, {serves:?}");
                }
            }
            before = now;
        }
        for serves in Use::ALL {
            let [old, new] = [&first, &before].map(|pki| &pki.of(serves, &cluster.hosts[0]).unwrap().certificate);
            assert_ne!(old, new);
        }
    }

    /// A site that has an authority of its own gives away no key of it.
    #[test]
    fn an_authority_whose_key_is_elsewhere_is_asked() {
        let directory = tempfile::tempdir().unwrap();
        let (inventory, cluster) = (directory.path().join("lab.toml"), cluster("10.0.0.1"));
        let pki = inventory.with_extension("pki");
        let site = Authority::Cluster.certify("site").unwrap();
        std::fs::create_dir(&pki).unwrap();
        std::fs::write(pki.join("ca.crt"), &site.certificate).unwrap();
        let Err(PkiError::Unsigned { missing, .. }) = Pki::load(&inventory, &cluster) else {
            panic!("nothing is asked")
        };
        assert_eq!(missing, ["a.csr", "postgres/a.csr", "agent/a.csr", "haproxy/a.csr"]);
        let key = KeyPair::from_pem(&site.key).unwrap();
        let issuer = Issuer::from_ca_cert_pem(&site.certificate, key).unwrap();
        for request in missing {
            let text = std::fs::read_to_string(pki.join(&request)).unwrap();
            let signed = rcgen::CertificateSigningRequestParams::from_pem(&text).unwrap().signed_by(&issuer).unwrap();
            std::fs::write(pki.join(request).with_extension("crt"), signed.pem()).unwrap();
        }
        let loaded = Pki::load(&inventory, &cluster).unwrap();
        loaded.save().unwrap();
        assert_eq!(loaded.authority(Authority::Cluster), site.certificate);
        assert!(loaded.of(Use::Postgres, &cluster.hosts[0]).is_some() && loaded.warnings().is_empty());
        assert!(matches!(loaded.rotate(&cluster), Err(PkiError::KeyElsewhere { .. })));
        let Err(PkiError::Unsigned { missing, .. }) = Pki::load(&inventory, &super::tests::cluster("10.0.0.2")) else {
            panic!("another address needs other certificates")
        };
        assert_eq!(missing.len(), 4);
    }
}
