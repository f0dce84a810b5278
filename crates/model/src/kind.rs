//! The traits that each object kind implements. `crates/README.md` lists the steps for adding a kind.

use crate::ids::{ObjectRef, Principal};
use crate::invalid::Invalid;
use crate::version::VersionScheme;

/// The stored form of an object.
pub trait ObjectBody: Clone + Eq {
    /// Its desired-state form.
    type Spec;

    /// The reference to this object.
    fn reference(&self) -> ObjectRef;

    /// Its product, or another parent that outlives it. `None` for cluster-wide objects.
    fn owner(&self) -> Option<ObjectRef>;

    /// The objects whose deletion it blocks. A parent that deletes it too, like a policy's release, is not listed.
    fn uses(&self) -> Vec<ObjectRef> {
        Vec::new()
    }

    /// The spec that would produce this object.
    fn wanted(&self) -> Self::Spec;
}

/// The desired state of an object. It is the stored type itself if the cluster adds no fields.
pub trait ObjectSpec {
    /// The stored form.
    type Body: ObjectBody;

    /// The reference to the described object. `author` is the default for references that include one.
    fn target(&self, author: &Principal) -> ObjectRef;

    /// Returns all field errors.
    fn validate(&self) -> Vec<Invalid>;

    /// Returns an error for each version that is invalid under `scheme`.
    fn validate_versions(&self, _scheme: VersionScheme) -> Vec<Invalid> {
        Vec::new()
    }
}
