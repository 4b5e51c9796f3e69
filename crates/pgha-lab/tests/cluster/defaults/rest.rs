//! What is readable without a credential, in git, and in the logs.

use crate::sections::Section;

pub(super) fn sections() -> Vec<Section> {
    Vec::new()
}
