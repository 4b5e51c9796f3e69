//! What the operator has asked for.

use crate::engine::major::course::Goal;
use crate::engine::major::selection::Reserve;

pub(crate) struct Request {
    pub(crate) goal: Goal,
    pub(crate) reserve: Reserve,
    /// For the rehearsal.
    pub(crate) query: Option<String>,
    pub(crate) database: Option<String>,
    pub(crate) accepts_losses: bool,
}
