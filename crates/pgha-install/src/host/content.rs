//! The content of a file to upload, with its checksum.

use std::sync::{Arc, OnceLock};
use std::thread;

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Serialize, Serializer};

/// Bytes and their checksum, which is computed once for all clones.
#[derive(Debug, Clone, schemars::JsonSchema)]
#[schemars(with = "String")]
pub struct Content {
    bytes: Arc<[u8]>,
    sum: Arc<OnceLock<String>>,
}

impl Content {
    /// The checksum is computed when it is first needed.
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Self {
        Self { bytes: bytes.into(), sum: Arc::default() }
    }

    /// Starts on the checksum of a large file, while the caller connects to the hosts.
    pub(super) fn hashed_in_background(bytes: Vec<u8>) -> Self {
        let content = Self::new(bytes);
        let clone = content.clone();
        // Without a thread, the first user computes it.
        let _detached = thread::Builder::new().spawn(move || clone.sum().len());
        content
    }

    /// The bytes.
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }

    /// SHA-256, in hexadecimal digits.
    pub fn sum(&self) -> &str {
        self.sum
            .get_or_init(|| digest(&SHA256, &self.bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect())
    }
}

/// Serializes only the checksum, because the content may be secret.
impl Serialize for Content {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.sum())
    }
}
