//! The recovery window.

use crate::sections::Section;

pub(super) fn sections() -> Vec<Section> {
    Vec::new()
}
