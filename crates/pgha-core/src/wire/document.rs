//! A parsed znode with its version, and whether it was readable.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A document as its znode holds it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Document<T> {
    /// What it says: nothing, where the znode does not exist or cannot be read.
    pub content: Arc<T>,
    /// It exists, and is garbage: that it says nothing means nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unreadable: bool,
    /// The version of the znode; `None` where that does not exist.
    pub version: Option<i32>,
}

impl<T> Document<T> {
    /// A document that was read.
    pub fn new(content: T, version: i32) -> Self {
        Self { content: Arc::new(content), unreadable: false, version: Some(version) }
    }
}

impl<T> Deref for Document<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

impl<T: Clone> DerefMut for Document<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(&mut self.content)
    }
}
