//! Loads the PKI directory, and issues the CAs and certificates that are missing, outdated or about to expire.

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;
use pgha_inventory::model::{Cluster, Host};

use super::authority::{Authority, fingerprint};
use super::error::PkiError;
use super::pair::Pair;
use super::request::{Signed, valid_pair};
use super::rotation::Rotation;
use super::store::Pki;
use super::subject::{RENEW, Subject};
use super::{collision, lifetime, sites, x509};

impl Pki {
    /// Reads the directory next to `inventory` and issues the `subjects` whose certificates are missing or expire soon.
    /// New certificates are written by [`Pki::save`].
    pub fn load(inventory: &Path, cluster: &Cluster, subjects: &[Subject]) -> Result<Self, PkiError> {
        Self::load_at(inventory, cluster, subjects, Timestamp::now())
    }

    /// Like [`Pki::load`], but gets an overwritten CA certificate back from the hosts; `fetch` reads a file on a host.
    pub fn load_or_fetch(
        inventory: &Path,
        cluster: &Cluster,
        subjects: &[Subject],
        fetch: impl Fn(&Host, &str) -> Option<String>,
    ) -> Result<Self, PkiError> {
        for _ in Authority::ALL {
            let (path, on_hosts) = match Self::load(inventory, cluster, subjects) {
                Err(PkiError::Overwritten { path, on_hosts }) => (path, on_hosts),
                loaded => return loaded,
            };
            // A later run of that release may have installed the host's certificate as the CA.
            let mut fetched = cluster.hosts.iter().filter_map(|host| fetch(host, &on_hosts));
            let Some(certificate) = fetched.find(|text| x509::is_ca(text)) else { break };
            std::fs::write(&path, certificate).map_err(|source| PkiError::Io { path, source })?;
        }
        Self::load(inventory, cluster, subjects)
    }

    pub(super) fn load_at(
        inventory: &Path,
        cluster: &Cluster,
        subjects: &[Subject],
        now: Timestamp,
    ) -> Result<Self, PkiError> {
        let directory = inventory.with_extension("pki");
        let crypto = |source| PkiError::Crypto { path: directory.clone(), source };
        let io = |source| PkiError::Io { path: directory.clone(), source };
        collision::relocate(&directory)?;
        let rotation = Rotation::load(&directory).map_err(io)?;
        let other_signs = cluster.other_inventory().filter(|_| cluster.authentication.client_crl.is_some());
        let mut pki = Self {
            directory: directory.clone(),
            pairs: BTreeMap::new(),
            trusted: BTreeMap::new(),
            other_site: cluster.other_inventory().map(sites::read).transpose()?.unwrap_or_default(),
            signers: other_signs.map(sites::signers).transpose()?.unwrap_or_default(),
            rotation,
            unsaved: false,
            created: Vec::new(),
            lost: Vec::new(),
            requests: Vec::new(),
            warnings: Vec::new(),
        };
        for authority in Authority::ALL {
            let ca = pki.ca(authority, cluster, now)?;
            let (ca, other) = rotation.pairs(&directory, authority, ca)?;
            if authority == Authority::Cluster {
                pki.signers.extend(other.iter().chain([&ca]).filter(|it| !it.key.is_empty()).cloned());
            }
            let other = other.map(|other| other.certificate).unwrap_or_default();
            pki.trusted.insert(authority, ca.certificate.clone() + &other);
            if let Some(end) = ca.expiry().filter(|end| *end < now + RENEW) {
                let (file, day) = (pki.file(authority), end.strftime("%Y-%m-%d"));
                pki.warnings.push(format!(
                    "the CA {} expires on {day}, and the cluster then stops: renew or rotate it",
                    file.display()
                ));
            }
            if ca.key.is_empty() && pki.lost.contains(&authority) {
                pki.import_remaining(authority, &ca.certificate, subjects, now)?;
                continue;
            }
            if ca.key.is_empty() {
                pki.import_signed(authority, &ca.certificate, subjects, now)?;
                continue;
            }
            if x509::has_unwritable_subject(&ca.certificate) {
                return Err(PkiError::UnwritableSubject { path: pki.file(authority) });
            }
            let signed_by = fingerprint(&ca.certificate);
            // A damaged key must be reported before a certificate is needed.
            x509::issuer(&ca.certificate, &ca.key).map_err(crypto)?;
            let has_identifier = x509::has_subject_key_identifier(&ca.certificate);
            let until = lifetime::of_host(&ca, now);
            for subject in subjects.iter().filter(|subject| subject.kind.authority == authority) {
                let label = subject.label(&signed_by);
                let good = |pair: &Pair| {
                    pair.certificate.starts_with(&label)
                        && lifetime::suffices(pair, &ca, now)
                        && x509::has_authority_key_identifier(&pair.certificate) == has_identifier
                };
                let pair = match Pair::read(&directory, &subject.file)?.filter(good) {
                    Some(pair) => pair,
                    None => pki.issued(subject.certify(&label, &ca, now, until).map_err(crypto)?),
                };
                pki.pairs.insert(subject.file.clone(), pair);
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
            Some(ca) => lifetime::extended(&ca, now).map_err(crypto)?.map_or(ca, |extended| self.issued(extended)),
            None if path.exists() => {
                self.lost.extend(is_lost.then_some(authority));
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
                self.issued(authority.certify(cluster.name.as_str()).map_err(crypto)?)
            }
            None if is_lost => {
                return Err(PkiError::Overwritten {
                    path,
                    on_hosts: format!("/etc/pgha/tls/{}.crt", authority.file()),
                });
            }
            None => {
                self.created.push(authority);
                self.issued(authority.certify(cluster.name.as_str()).map_err(crypto)?)
            }
        };
        self.pairs.insert(authority.file().to_owned(), ca.clone());
        Ok(ca)
    }

    /// Imports the certificates of a CA whose key is lost. A missing one is an error only for a run that has to install it.
    fn import_remaining(
        &mut self,
        authority: Authority,
        trusted: &str,
        subjects: &[Subject],
        now: Timestamp,
    ) -> Result<(), PkiError> {
        // There are two if the keys were lost during a rotation.
        let issuers = x509::subjects(trusted);
        for subject in subjects.iter().filter(|subject| subject.kind.authority == authority) {
            let pair = valid_pair(subject, &issuers, &self.directory, now)?;
            self.pairs.extend(pair.map(|pair| (subject.file.clone(), pair)));
        }
        let file = self.file(authority);
        self.warnings.push(format!(
            "the key of {} is lost, so no certificate can be issued or renewed until `pgha-install reclaim --reissue` has \
             replaced the CA",
            file.display()
        ));
        Ok(())
    }

    /// Imports the certificates that an external CA has signed, and writes signing requests for the missing ones.
    fn import_signed(
        &mut self,
        authority: Authority,
        trusted: &str,
        subjects: &[Subject],
        now: Timestamp,
    ) -> Result<(), PkiError> {
        let mut missing = Vec::new();
        for subject in subjects.iter().filter(|subject| subject.kind.authority == authority) {
            let request = format!("{}.csr", subject.file);
            match Signed::of(subject, trusted, &self.directory, now)? {
                Signed::Yes(pair) => drop(self.pairs.insert(subject.file.clone(), pair)),
                Signed::Soon(pair) => {
                    self.requests.push(request);
                    self.pairs.insert(subject.file.clone(), pair);
                }
                Signed::No => missing.push(request),
            }
        }
        if missing.is_empty() { Ok(()) } else { Err(PkiError::Unsigned { path: self.directory.clone(), missing }) }
    }

    fn issued(&mut self, pair: Pair) -> Pair {
        self.unsaved = true;
        pair
    }
}
