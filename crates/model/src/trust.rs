//! Who may ship, who may report, and what a device accepts.
//!
//! None of this is in the catalog. So applying or deleting a product cannot remove a guard, and clients that list or export objects
//! meet no unknown kind.

mod callers;
mod change;
mod product;

pub use self::callers::{Login, LoginRule, Owner, TokenGrant, TokenTerms};
pub use self::change::{Permit, ProductChange, TrustChange};
pub use self::product::{
    Enrolment, IdentityMode, MetadataUpdate, OnlineMetadata, ProductTrust, PublicKey, Repository, SignedTargets, TrustTable,
    target_id,
};
