//! Constructors of concerns.

use pgha_core::upgrade::{Concern, Weight};

pub(crate) fn blocker(what: String, remedy: impl Into<String>) -> Concern {
    Concern { weight: Weight::Blocker, what, remedy: Some(remedy.into()) }
}

pub(crate) fn loss(what: String, remedy: impl Into<String>) -> Concern {
    Concern { weight: Weight::Loss, what, remedy: Some(remedy.into()) }
}

pub(crate) fn note(what: String) -> Concern {
    Concern { weight: Weight::Note, what, remedy: None }
}

/// What PostgreSQL or an extension has printed, and pgha does not act on.
pub(crate) fn warning(what: String) -> Concern {
    Concern { weight: Weight::Note, what, remedy: Some("check whether this needs action after the upgrade".to_owned()) }
}

/// Each once, the most serious first.
pub(crate) fn sorted(mut concerns: Vec<Concern>) -> Vec<Concern> {
    concerns.sort();
    concerns.dedup();
    concerns
}
