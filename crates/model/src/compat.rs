//! Former method names and signatures, which released programs use. `tests/compat/rust` checks them.

use crate::{
    AttestationSpec, Bundle, Cohort, Command, ControllerStep, Device, Exclusion, HoldSpec, Invalid, ObjectSpec, OverrideSpec,
    Policy, Product, ReleaseSpec, VersionScheme,
};

macro_rules! inherent_validate {
    ($($spec:ident)*) => {$(
        impl $spec {
            /// [`ObjectSpec::validate`], without importing the trait.
            #[must_use]
            pub fn validate(&self) -> Vec<Invalid> {
                ObjectSpec::validate(self)
            }
        }
    )*};
}

inherent_validate! { Product Cohort Bundle ReleaseSpec Policy Device HoldSpec OverrideSpec Exclusion AttestationSpec }

impl ReleaseSpec {
    /// [`ObjectSpec::validate_versions`], without importing the trait.
    #[must_use]
    pub fn validate_versions(&self, scheme: VersionScheme) -> Vec<Invalid> {
        ObjectSpec::validate_versions(self, scheme)
    }
}

#[doc(hidden)]
impl Command {
    /// Rust has no variant aliases, so this works in expressions but not in patterns.
    #[allow(non_snake_case, reason = "replaces a variant")]
    pub const fn Steer(step: ControllerStep) -> Self {
        Self::ControllerStep(step)
    }
}
