//! The package, units, files and certificate of pgBackRest.

use crate::credentials::pki::{AddressNames, Authority, CertificateKind, CommonName};

pub(super) const PACKAGE: &str = "pgbackrest";
/// The TLS server.
pub(crate) const UNIT: &str = "pgha-pgbackrest.service";
/// Starts the scheduled backups, on the repository host.
pub(super) const BACKUP_TIMER: &str = "pgha-backup.timer";
pub(crate) const CONFIG: &str = "/etc/pgbackrest/pgbackrest.conf";
/// The start of the configuration line with the repository's passphrase.
pub(super) const PASSPHRASE: &str = "repo1-cipher-pass=";
pub(super) const REPOSITORY: &str = "/var/lib/pgbackrest";
/// The ID of the command that creates the stanza.
pub(super) const STANZA_COMMAND: &str = "stanza";
/// Holds the cluster's owner ID. Like the data, it outlasts an uninstallation.
pub(in crate::roles) const OWNER_DIRECTORY: &str = "/var/lib/pgha-repository";
pub(super) const OWNER_FILE: &str = "/var/lib/pgha-repository/owner";
pub(in crate::roles) const S3_CA_FILE: &str = "/etc/pgbackrest/tls/s3-ca.crt";
pub(super) const TLS: &str = "/etc/pgbackrest/tls";
pub(super) const CA_FILE: &str = "/etc/pgbackrest/tls/ca.crt";
/// The certificate and its key in one file, so that they are replaced together.
pub(super) const PAIR_FILE: &str = "/etc/pgbackrest/tls/host.pem";
pub(super) const CERTIFICATE_FILE: &str = "/etc/pgbackrest/tls/host.crt";
pub(super) const KEY_FILE: &str = "/etc/pgbackrest/tls/host.key";

/// pgBackRest authorizes clients by common name, and compares a server's address with DNS names only.
pub(crate) const CERTIFICATE: CertificateKind = CertificateKind {
    directory: "",
    authority: Authority::Cluster,
    common_name: CommonName::Host,
    for_localhost: false,
    address_names: AddressNames::Always,
};
