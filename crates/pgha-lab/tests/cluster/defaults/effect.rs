//! A declaration does what it says.

use crate::sections::Section;

pub(super) fn sections() -> Vec<Section> {
    Vec::new()
}
