//! Who may connect, to what, and with how many connections.

use crate::sections::Section;

pub(super) fn sections() -> Vec<Section> {
    Vec::new()
}
