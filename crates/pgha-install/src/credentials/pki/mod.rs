//! The cluster's CAs and the certificates of its services, stored in a directory next to the inventory.

mod authority;
mod collision;
mod compatibility;
mod error;
mod issue;
mod lifetime;
mod pair;
pub(crate) mod pem;
mod reclaim;
mod request;
mod revocation;
mod rotation;
mod sites;
mod store;
mod subject;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod verification;
mod x509;

pub use authority::Authority;
pub use error::PkiError;
pub use pair::Pair;
pub(crate) use pair::make_private;
pub(crate) use reclaim::ReclaimedCa;
pub(crate) use revocation::empty_crls;
pub use rotation::Rotation;
pub(crate) use sites::own_cas;
pub use store::Pki;
pub use subject::{AddressNames, CertificateKind, CommonName, Subject};
pub(crate) use x509::is_ca;
