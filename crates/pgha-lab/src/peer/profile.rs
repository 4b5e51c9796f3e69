//! Patroni's timing profiles.

/// A timing profile of Patroni.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// Patroni's defaults.
    Defaults,
    /// The shortest timeouts that Patroni accepts.
    Tightest,
}

impl Profile {
    /// `ttl`, `loop_wait` and `retry_timeout`, in seconds.
    pub(super) fn times(self) -> (u64, u64, u64) {
        match self {
            Self::Defaults => (30, 10, 10),
            Self::Tightest => (20, 1, 3),
        }
    }

    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Defaults => "Patroni, defaults",
            Self::Tightest => "Patroni, tightest",
        }
    }
}
