//! The package, unit, files and certificate of a balancer.

use crate::credentials::pki::{AddressNames, Authority, CertificateKind, CommonName};

pub(crate) const PACKAGE: &str = "haproxy";
pub(crate) const UNIT: &str = "haproxy.service";
pub(super) const CONFIG: &str = "/etc/haproxy/haproxy.cfg";
/// Networks with `allow` or `deny`; the longest prefix wins.
pub(crate) const CLIENTS_MAP: &str = "/etc/haproxy/pgha-clients.map";
/// Closes sessions to a former primary or a lost host, and delivers cancel requests.
pub(super) const SCRIPT: &str = "/etc/haproxy/pgha.lua";
/// The CA of the agents' certificates.
pub(crate) const CA_FILE: &str = "/etc/haproxy/pgha-ca.crt";
/// The balancer's certificate and key, for its health checks and its statistics page.
pub(crate) const CERTIFICATE_FILE: &str = "/etc/haproxy/pgha.pem";

pub(super) const CERTIFICATE: CertificateKind = CertificateKind {
    directory: "haproxy/",
    authority: Authority::Cluster,
    common_name: CommonName::ServiceOnHost("HAProxy"),
    for_localhost: true,
    address_names: AddressNames::Never,
};
