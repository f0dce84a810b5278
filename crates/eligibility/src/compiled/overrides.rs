//! Overrides, indexed by scope.

use tidegate_model::{Override, OverrideTarget, Stored};

use crate::scope::{Scope, Scoped};

impl Scoped for Stored<Override> {
    fn id(&self) -> &str {
        self.body.id.as_str()
    }

    fn scope(&self) -> Scope<'_> {
        match &self.body.target {
            OverrideTarget::Devices(keys) => Scope::Devices(keys),
            OverrideTarget::Selector(selector) => Scope::Selector(selector),
        }
    }
}
