//! Parsing and printing of each object kind and of shared values, one file each.

mod attestation;
mod bundle;
mod cohort;
mod device;
mod exclusion;
pub mod exposure;
mod failure;
mod hold;
mod overrides;
mod policy;
mod product;
mod release;
mod requirement;
mod selector;

use tidegate_model::{
    AttestationSpec, Bundle, Cohort, Device, Exclusion, Failure, HoldSpec, ObjectKind, ObjectSpec, OverrideSpec, Policy, Product,
    ReleaseSpec, Spec, each_kind,
};

use crate::decode::fields::Fields;
use crate::print::map::Map;

/// A kind of object in a manifest.
trait Manifest: ObjectSpec + Sized {
    /// Decodes the fields; `None` after reporting an error. It must request every field before its first `?`, or the rest would
    /// be reported as unknown.
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self>;

    /// Adds the fields to the manifest's map, omitting defaults.
    fn print(&self, map: Map) -> Map;
}

pub fn read(kind: ObjectKind, fields: &mut Fields<'_, '_, '_>) -> Option<Spec> {
    match kind {
        ObjectKind::Product => Product::read(fields).map(Spec::Product),
        ObjectKind::Cohort => Cohort::read(fields).map(Spec::Cohort),
        ObjectKind::Bundle => Bundle::read(fields).map(Spec::Bundle),
        ObjectKind::Release => ReleaseSpec::read(fields).map(|release| Spec::Release(Box::new(release))),
        ObjectKind::Policy => Policy::read(fields).map(Spec::Policy),
        ObjectKind::Device => Device::read(fields).map(Spec::Device),
        ObjectKind::Hold => HoldSpec::read(fields).map(Spec::Hold),
        ObjectKind::Override => OverrideSpec::read(fields).map(Spec::Override),
        ObjectKind::Exclusion => Exclusion::read(fields).map(Spec::Exclusion),
        ObjectKind::Attestation => AttestationSpec::read(fields).map(Spec::Attestation),
        ObjectKind::Failure => Failure::read(fields).map(Spec::Failure),
    }
}

pub fn print(spec: &Spec) -> Map {
    let map = Map::default().text("kind", spec.kind().as_str());
    each_kind!(Spec, spec, spec => spec.print(map))
}
