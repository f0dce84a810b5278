//! Why a hold exists. The cluster's own holds are stored like any other, so that every edge and SDK obeys them.

use tidegate_machine::stopped_slices;
use tidegate_model::{Hold, missing_files};

use crate::quota;

/// Who created a hold, and for what purpose. A similar id does not make an operator's hold one of the cluster's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldOrigin {
    /// An operator.
    Operator,
    /// The cluster has lost a file of the bundle.
    MissingFiles,
    /// Reports about the release are refused.
    RefusedReports,
    /// A gate found that failures are confined to the selected devices.
    StoppedSlice,
}

impl HoldOrigin {
    /// Classifies a hold.
    #[must_use]
    pub fn of(hold: &Hold) -> Self {
        if hold.bundle.as_ref().is_some_and(|bundle| hold.id == missing_files::hold_id(bundle)) {
            Self::MissingFiles
        } else if hold.release.as_ref().is_some_and(|release| hold.id == quota::hold_id(release)) {
            Self::RefusedReports
        } else if stopped_slices::release_of(hold).is_some() {
            Self::StoppedSlice
        } else {
            Self::Operator
        }
    }
}
