//! The content of a file to upload, with its checksum.

use std::fmt::Write as _;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Serialize, Serializer};

/// Bytes and their checksum.
#[derive(Debug, Clone, schemars::JsonSchema)]
#[schemars(with = "String")]
pub struct Content {
    bytes: Arc<[u8]>,
    sum: String,
}

impl Content {
    /// Computes the checksum of `bytes`.
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Self {
        let bytes = bytes.into();
        let mut sum = String::with_capacity(64);
        for byte in digest(&SHA256, &bytes).as_ref() {
            let _infallible = write!(sum, "{byte:02x}");
        }
        Self { bytes, sum }
    }

    /// The bytes.
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }

    /// SHA-256, in hexadecimal digits.
    pub fn sum(&self) -> &str {
        &self.sum
    }
}

/// Serializes only the checksum, because the content may be secret.
impl Serialize for Content {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.sum)
    }
}
