//! The trait for destinations of events.

use super::event::Event;

/// Shows or records the events of a run.
pub(super) trait Sink: Send {
    fn event(&mut self, event: &Event);

    /// Releases the terminal for a prompt, or takes it back.
    fn suspend(&mut self, _suspended: bool) {}
}
