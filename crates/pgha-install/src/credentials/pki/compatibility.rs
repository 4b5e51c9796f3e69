//! Whether a host that gets the directory's certificates can still talk to one that has yet to get them.

use x509_cert::Certificate;
use x509_cert::ext::pkix::SubjectKeyIdentifier;

use super::authority::Authority;
use super::rotation::Rotation;
use super::sites::own_cas;
use super::store::Pki;
use super::x509;

impl Pki {
    /// `bundle` is a host's file of trusted CAs. Each side must trust the other's first CA, which signs.
    pub(crate) fn is_compatible(&self, authority: Authority, bundle: &str) -> bool {
        let [own, hosts] = [self.authority(authority), own_cas(bundle)].map(x509::all);
        let trusts = |cas: &[Certificate], signer: &Certificate| cas.iter().any(|ca| is_same_ca(ca, signer));
        // An external CA may sign through a chain, which can end at any of them.
        if !self.pairs.contains_key(authority.file()) && !self.lost.contains(&authority) {
            return own.iter().any(|ca| trusts(&hosts, ca));
        }
        own.first().is_some_and(|signer| trusts(&hosts, signer))
            && hosts.first().is_some_and(|signer| trusts(&own, signer))
    }

    /// Whether the host has completed the rotation that the directory is still in. A run would make it trust the old CA again.
    pub(crate) fn restores_old_ca(&self, authority: Authority, bundle: &str) -> bool {
        let [own, hosts] = [self.authority(authority), own_cas(bundle)].map(x509::all);
        self.rotation == Rotation::Signing
            && own.len() > 1
            && !own.iter().skip(1).any(|old| hosts.iter().any(|ca| is_same_ca(ca, old)))
    }
}

/// Whether each verifies what the other has signed, as after a renewal.
fn is_same_ca(one: &Certificate, other: &Certificate) -> bool {
    let [one, other] = [&one.tbs_certificate, &other.tbs_certificate];
    let identifiers = [one, other].map(|ca| ca.get::<SubjectKeyIdentifier>().ok().flatten());
    one.subject.to_string() == other.subject.to_string()
        && one.subject_public_key_info == other.subject_public_key_info
        && !matches!(identifiers, [Some((_, one)), Some((_, other))] if one != other)
}
