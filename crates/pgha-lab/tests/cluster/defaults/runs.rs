//! Outdated inventories, plans, and installers that run at once.

use crate::sections::Section;

pub(super) fn sections() -> Vec<Section> {
    Vec::new()
}
