//! The unit, files and certificate of a ZooKeeper server.

use crate::credentials::pki::{AddressNames, Authority, CertificateKind, CommonName};

pub(crate) const UNIT: &str = "pgha-zookeeper.service";
/// The settings that the installer writes.
pub(crate) const CONFIG: &str = "/etc/pgha/zookeeper/zoo.cfg";
/// The server's own copy of the settings, which also names its current dynamic configuration.
pub(crate) const RUNNING_CONFIG: &str = "/var/lib/pgha-zookeeper/conf/zoo.cfg";
/// The server list for the first start. Afterwards the server learns the list from the ensemble.
pub(super) const SERVERS: &str = "/etc/pgha/zookeeper/servers";
pub(super) const DATA: &str = "/var/lib/pgha-zookeeper";
/// The server ID.
pub(crate) const ID: &str = "/var/lib/pgha-zookeeper/myid";
/// The server's certificate and key.
pub(super) const CERTIFICATE_FILE: &str = "/etc/pgha/zookeeper/server.pem";
/// The CA of the servers and agents.
pub(super) const CA_FILE: &str = "/etc/pgha/zookeeper/ca.crt";

pub(super) const CERTIFICATE: CertificateKind = CertificateKind {
    directory: "zookeeper/",
    authority: Authority::Ensemble,
    common_name: CommonName::ServiceOnHost("ZooKeeper"),
    for_localhost: false,
    address_names: AddressNames::Never,
};
