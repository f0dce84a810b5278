//! Former method names and signatures, which released programs use. `tests/compat/rust` checks them.

use crate::{
    Artifact, AttestationSpec, Bundle, Cohort, Command, ControllerStep, Device, Exclusion, Gate, HoldSpec, Invalid, ObjectSpec,
    OverrideSpec, Policy, Product, Proven, ReleaseSpec, VersionScheme, VersionText,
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

#[doc(hidden)]
impl Artifact {
    pub fn is_kept(&self) -> bool {
        self.is_hosted()
    }

    pub fn has_more(&self) -> bool {
        self.has_protocol_fields()
    }
}

#[doc(hidden)]
impl Gate {
    pub fn asks_for_a_judge(&self) -> bool {
        self.has_analysis_fields()
    }
}

#[doc(hidden)]
impl Proven {
    pub fn places(self, healthy: u64) -> u32 {
        self.roster_size(healthy)
    }
}

#[doc(hidden)]
impl VersionText {
    pub fn in_form_of(&self, scheme: VersionScheme) -> Option<Self> {
        self.normalized(scheme)
    }
}
