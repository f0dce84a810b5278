//! The destination of an import.

use tidegate_model::{CohortId, ProductId};

/// The destination of a feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The product; created if missing.
    pub product: ProductId,
    /// Cohort of the default channel; created if it does not exist.
    pub cohort: CohortId,
    /// Cohorts of further channels, by the channel's name; a channel may have several. One that is not listed goes to the
    /// cohort of its own name.
    pub channels: Vec<(String, CohortId)>,
    /// The feed's URL, for resolving relative URLs.
    pub feed_url: Option<String>,
    /// Whether new versions below the highest are imported, which offers them at once.
    pub insert_unphased: bool,
}
