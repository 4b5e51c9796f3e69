//! Parses certificates with `x509-cert`, and converts between its types, `jiff`'s and those that `rcgen` signs with.

use std::collections::BTreeSet;
use std::net::IpAddr;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use rcgen::string::BmpString;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, DnValue, Issuer, KeyIdMethod, KeyPair, PublicKeyData as _,
    date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use x509_cert::Certificate;
use x509_cert::der::{Any, Decode as _, Tag, Tagged as _};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, BasicConstraints, SubjectAltName, SubjectKeyIdentifier};
use x509_cert::time::Time;

/// The first certificate of a PEM file.
pub(super) fn first(pem: &str) -> Option<Certificate> {
    Certificate::from_der(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?).ok()
}

/// The last certificate of a PEM file, which is the top of a chain.
pub(super) fn last(pem: &str) -> Option<Certificate> {
    Certificate::from_der(&CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).last()?).ok()
}

/// All certificates of a PEM file.
pub(super) fn all(pem: &str) -> Vec<Certificate> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(|der| Certificate::from_der(&der.ok()?).ok()).collect()
}

/// The subjects of all certificates of a PEM file. They are text, because a CA may encode its name with other string types when
/// it signs.
pub(super) fn subjects(pem: &str) -> Vec<String> {
    all(pem).iter().map(|certificate| certificate.tbs_certificate.subject.to_string()).collect()
}

/// Whether a chain ends at a CA with one of these [`subjects`].
pub(super) fn is_issued_by(chain: &str, issuers: &[String]) -> bool {
    last(chain).is_some_and(|top| issuers.contains(&top.tbs_certificate.issuer.to_string()))
}

/// Whether `key` belongs to the first certificate of a PEM file.
pub(super) fn has_key(pem: &str, key: &str) -> bool {
    let (Some(certificate), Ok(key)) = (first(pem), KeyPair::from_pem(key)) else { return false };
    certificate.tbs_certificate.subject_public_key_info.subject_public_key.raw_bytes() == key.der_bytes()
}

/// Whether the first certificate of a PEM file is that of a CA.
pub(crate) fn is_ca(pem: &str) -> bool {
    let constraints = first(pem).and_then(|parsed| parsed.tbs_certificate.get::<BasicConstraints>().ok()?);
    constraints.is_some_and(|(_critical, constraints)| constraints.ca)
}

/// The DNS names and IP addresses among the subject alternative names.
pub(super) fn alternative_names(certificate: &Certificate) -> BTreeSet<String> {
    let Ok(Some((_critical, names))) = certificate.tbs_certificate.get::<SubjectAltName>() else {
        return BTreeSet::new();
    };
    let text = |name: &GeneralName| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(bytes) => address(bytes.as_bytes()).map(|address| address.to_string()),
        _ => None,
    };
    names.0.iter().filter_map(text).collect()
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// The common name, if the subject consists of nothing else.
pub(super) fn sole_common_name(certificate: &Certificate) -> Option<String> {
    let subject = subject(certificate)?;
    match subject.iter().collect::<Vec<_>>()[..] {
        [(DnType::CommonName, DnValue::Utf8String(name))] => Some(name.clone()),
        _ => None,
    }
}

/// Converts a date of a certificate.
pub(super) fn timestamp(time: Time) -> Timestamp {
    // "No expiry" is the last second of 9999, a little more than a timestamp holds.
    Timestamp::UNIX_EPOCH.checked_add(time.to_unix_duration()).unwrap_or(Timestamp::MAX)
}

/// Sets the validity period. Both ends are rounded down to midnight UTC.
pub(super) fn set_validity(params: &mut CertificateParams, from: Timestamp, until: Timestamp) {
    [params.not_before, params.not_after] = [from, until].map(|moment| {
        let date = moment.to_zoned(TimeZone::UTC).date();
        date_time_ymd(date.year().into(), date.month().unsigned_abs(), date.day().unsigned_abs())
    });
}

/// The subject key identifier of a CA. A verifier skips the CA if what it has signed names another one.
pub(super) fn key_identifier(ca: &str) -> KeyIdMethod {
    let found = first(ca).and_then(|parsed| parsed.tbs_certificate.get::<SubjectKeyIdentifier>().ok()?);
    found.map_or(KeyIdMethod::Sha256, |(_critical, id)| KeyIdMethod::PreSpecified(id.0.into_bytes()))
}

/// Whether the certificates of this CA can name its key. An invented identifier would not match the one that it gets when renewed.
pub(super) fn has_subject_key_identifier(ca: &str) -> bool {
    matches!(key_identifier(ca), KeyIdMethod::PreSpecified(_))
}

/// Whether the first certificate of a PEM file has an authority key identifier. Those of earlier releases lack it.
pub(super) fn has_authority_key_identifier(pem: &str) -> bool {
    first(pem).is_some_and(|parsed| matches!(parsed.tbs_certificate.get::<AuthorityKeyIdentifier>(), Ok(Some(_))))
}

/// Prepares a CA for signing, from its certificate and key in PEM. `rcgen` would need a second X.509 parser for this.
pub(super) fn issuer(certificate: &str, key: &str) -> Result<Issuer<'static, KeyPair>, rcgen::Error> {
    let key = KeyPair::from_pem(key)?;
    let mut params = CertificateParams::default();
    params.distinguished_name =
        first(certificate).as_ref().and_then(subject).ok_or(rcgen::Error::CouldNotParseCertificate)?;
    params.key_identifier_method = key_identifier(certificate);
    Ok(Issuer::new(params, key))
}

/// Whether a CA has a subject that `rcgen` cannot write as the issuer of a certificate.
pub(super) fn has_unwritable_subject(ca: &str) -> bool {
    first(ca).is_some_and(|parsed| subject(&parsed).is_none())
}

/// `None` for a subject that `rcgen` cannot write: it keeps one value per component, and one per attribute type.
fn subject(certificate: &Certificate) -> Option<DistinguishedName> {
    let mut name = DistinguishedName::new();
    for component in &certificate.tbs_certificate.subject.0 {
        let [attribute] = component.0.as_slice() else { return None };
        let oid: Vec<u64> = attribute.oid.arcs().map(u64::from).collect();
        let kind = DnType::from_oid(&oid);
        if name.get(&kind).is_some() {
            return None;
        }
        name.push(kind, string(&attribute.value)?);
    }
    Some(name)
}

/// Keeps the ASN.1 string type, because some verifiers compare the issuer's name byte by byte.
fn string(value: &Any) -> Option<DnValue> {
    let text = || str::from_utf8(value.value()).ok();
    Some(match value.tag() {
        Tag::Utf8String => DnValue::Utf8String(text()?.to_owned()),
        Tag::PrintableString => DnValue::PrintableString(text()?.try_into().ok()?),
        Tag::Ia5String => DnValue::Ia5String(text()?.try_into().ok()?),
        Tag::TeletexString => DnValue::TeletexString(text()?.try_into().ok()?),
        Tag::BmpString => DnValue::BmpString(BmpString::from_utf16be(value.value().to_vec()).ok()?),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_ca_from_openssl_signs_under_its_exact_name() {
        let directory = tempfile::tempdir().unwrap();
        let mut openssl = Command::new("openssl");
        openssl.args("req -x509 -newkey rsa:2048 -noenc -keyout key -out crt -text -utf8 -subj".split(' '));
        // Printable, UTF-8 and IA5 strings.
        openssl.arg("/C=DE/O=Müller, Inc./CN=Root/emailAddress=ca@example.com");
        assert!(openssl.current_dir(&directory).output().unwrap().status.success());
        let [ca, key] = ["crt", "key"].map(|file| std::fs::read_to_string(directory.path().join(file)).unwrap());
        let mut params = CertificateParams::new(["db1", "10.0.0.1"].map(str::to_owned)).unwrap();
        set_validity(&mut params, Timestamp::UNIX_EPOCH, "2126-03-04T05:06:07Z".parse().unwrap());
        let signed = params.signed_by(&KeyPair::generate().unwrap(), &issuer(&ca, &key).unwrap()).unwrap().pem();
        assert!(is_ca(&ca) && !is_ca(&signed));
        assert!(!has_unwritable_subject(&ca));
        let chain = signed + &ca;
        let (host, ca) = (first(&chain).unwrap(), last(&chain).unwrap());
        assert_eq!(host.tbs_certificate.issuer, ca.tbs_certificate.subject);
        assert_eq!(Vec::from_iter(alternative_names(&host)), ["10.0.0.1", "db1"]);
        assert_eq!(timestamp(host.tbs_certificate.validity.not_after).to_string(), "2126-03-04T00:00:00Z");
        assert_eq!(timestamp(Time::INFINITY), Timestamp::MAX);
        assert_eq!(sole_common_name(&ca), None);
    }
}
