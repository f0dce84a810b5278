//! Fault injection, to prove that tests notice a follower that drops changes. Inert without the `testing` feature.

/// One in this many changes is dropped.
const LOST_EVERY: u64 = 5;

/// The injected fault; none in the product.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InjectedFault {
    pub(crate) skips_verification: bool,
}

impl InjectedFault {
    /// Whether delta bases and root hashes go unchecked.
    pub(crate) fn verifies_nothing(self) -> bool {
        cfg!(any(test, feature = "testing")) && self.skips_verification
    }

    /// Whether to drop the changes of this config version, but still advance to it.
    pub(crate) fn loses(self, config_version: u64) -> bool {
        self.verifies_nothing() && config_version.is_multiple_of(LOST_EVERY)
    }
}
