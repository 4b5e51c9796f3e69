//! The cluster's passwords, generated once and stored in a file next to the inventory.

mod error;
mod file;
mod keys;
mod renewal;
mod store;
#[cfg(test)]
mod tests;

pub use error::SecretsError;
pub(crate) use keys::{POOLER_AUTH, POOLER_CONSOLE, ROLES, S3_ACCESS_KEY, S3_SECRET_KEY, owner_key};
pub use renewal::Renewal;
pub use store::Secrets;
