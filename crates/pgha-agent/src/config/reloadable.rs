//! What a reload changes under a running agent: the part of `agent.toml` that can change, passwords and certificates.
//!
//! The rest of the configuration is in [`Context`](crate::context::Context) and stays what the agent was started with.

use std::sync::{Arc, PoisonError, RwLock};

use pgha_client::Encryption;
use pgha_core::config::{Reloadable, Secrets};

use crate::config::tls::Certificates;

/// As it was last read.
#[derive(Debug)]
pub(crate) struct Current {
    pub(crate) settings: Reloadable,
    pub(crate) secrets: Secrets,
    pub(crate) certificates: Certificates,
}

impl Current {
    /// How to speak with other agents; `None`: in clear.
    pub(crate) fn encryption(&self) -> Option<Encryption> {
        self.certificates.identity.as_ref().map(|identity| identity.encryption())
    }
}

/// A handle on that; its copies see the same.
#[derive(Debug, Clone)]
pub(crate) struct Live(Arc<RwLock<Arc<Current>>>);

impl Live {
    pub(crate) fn new(current: Current) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(current))))
    }

    /// What holds at this moment. A piece of work takes it once, so that it does not change in the middle.
    pub(crate) fn now(&self) -> Arc<Current> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// From here on this holds.
    pub(crate) fn replace(&self, current: Current) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(current);
    }
}
