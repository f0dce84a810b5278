//! `tests/compat/edge` holds a copy that was frozen when its format was made; it is readable for ever.

use tempfile::TempDir;
use tidegate_distribution::Roots;
use tidegate_eligibility::Stamp;
use tidegate_model::{
    Catalog, CatalogChange, Created, Exclusion, ExclusionId, ExclusionScope, Object, Product, ProductId, Stored,
};
use tidegate_platform::StdVfs;

use super::*;

/// One product and one cluster-wide object.
fn verified() -> VerifiedCatalog {
    let created = Created { config_version: 2, seq: 0 };
    let product = Product { allow_unregistered: true, ..Product::new(ProductId::new("app").unwrap()) };
    let exclusion = Exclusion {
        id: ExclusionId::new("e1").unwrap(),
        key: "region".to_owned(),
        groups: vec![["eu", "us"].map(str::to_owned).into()],
        scope: ExclusionScope::Global,
    };
    let mut catalog = Catalog::default();
    for object in [
        Object::Product(Arc::new(Stored { version: 1, created, body: product })),
        Object::Exclusion(Arc::new(Stored { version: 1, created, body: exclusion })),
    ] {
        catalog.apply(&CatalogChange::Put(object));
    }
    let stamp = Stamp { config_version: 2, epoch: 1, applied_index: 9 };
    VerifiedCatalog { cluster_id: 7, stamp, roots: Roots::of(&catalog), catalog }
}

fn copy() -> (TempDir, DiskCopy) {
    let directory = TempDir::new().unwrap();
    let copy = DiskCopy::open(Arc::new(StdVfs), &directory.path().join("edge")).unwrap();
    (directory, copy)
}

fn of(products: &[&str]) -> Scope {
    Scope::of(products.iter().map(|id| ProductId::new(id).unwrap()).collect())
}

/// A directory whose copy has these bytes.
fn with(bytes: &[u8]) -> (TempDir, DiskCopy) {
    let (directory, copy) = copy();
    std::fs::write(copy.directory.join(NAME), bytes).unwrap();
    (directory, copy)
}

#[test]
fn a_copy_round_trips() {
    for scope in [of(&[]), of(&["app"])] {
        let (_directory, copy) = copy();
        assert!(copy.load(&scope).unwrap().0.verified().is_none(), "nothing was written yet");
        copy.write(&verified(), &scope).unwrap();
        copy.write(&verified(), &scope).unwrap();
        let (replica, unusable) = copy.load(&scope).unwrap();
        assert!(unusable.is_none(), "{unusable:?}");
        let read = replica.verified().unwrap();
        assert_eq!((read.cluster_id, read.stamp, &read.catalog), (7, verified().stamp, &verified().catalog));
    }
}

#[test]
fn any_corrupt_byte_is_detected_and_the_copy_quarantined() {
    let (_directory, copy) = copy();
    copy.write(&verified(), &of(&[])).unwrap();
    let intact = std::fs::read(copy.directory.join(NAME)).unwrap();
    for at in 0..intact.len() {
        let mut bytes = intact.clone();
        bytes[at] ^= 0x10;
        let (_directory, copy) = with(&bytes);
        let (replica, unusable) = copy.load(&of(&[])).unwrap();
        assert!(replica.verified().is_none(), "byte {at}");
        assert!(unusable.unwrap().to_string().contains(NAME), "byte {at}");
        assert!(copy.directory.join(DAMAGED).exists() && !copy.directory.join(NAME).exists());
        assert!(copy.load(&of(&[])).unwrap().1.is_none(), "it is not met twice");
    }
}

#[test]
fn a_truncated_or_extended_copy_is_rejected() {
    let (_directory, copy) = copy();
    copy.write(&verified(), &of(&[])).unwrap();
    let intact = std::fs::read(copy.directory.join(NAME)).unwrap();
    for len in 0..intact.len() {
        let (_directory, copy) = with(&intact[..len]);
        assert!(copy.load(&of(&[])).unwrap().0.verified().is_none(), "{len} bytes");
    }
    let (_directory, copy) = with(&[&intact[..], b"x"].concat());
    assert!(copy.load(&of(&[])).unwrap().1.is_some());
}

#[test]
fn a_copy_of_other_products_is_rejected() {
    let (_directory, copy) = copy();
    copy.write(&verified(), &of(&["app"])).unwrap();
    let (replica, unusable) = copy.load(&of(&["app", "os"])).unwrap();
    assert!(replica.verified().is_none());
    assert!(matches!(unusable, Some(CopyError::ReplicaError { .. })), "{unusable:?}");
}

#[test]
fn a_partial_write_keeps_the_previous_copy() {
    let (_directory, copy) = copy();
    copy.write(&verified(), &of(&[])).unwrap();
    std::fs::write(copy.directory.join(TEMPORARY), b"half").unwrap();
    assert!(copy.load(&of(&[])).unwrap().0.verified().is_some());
    copy.write(&verified(), &of(&[])).unwrap();
    assert!(!copy.directory.join(TEMPORARY).exists());
}

/// `TIDEGATE_FREEZE=1` writes the sample where it is missing; it never changes one.
#[test]
fn the_frozen_copy_is_read_and_written_alike() {
    let frozen = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/edge/copy-v1.bin");
    let (_directory, copy) = copy();
    copy.write(&verified(), &of(&[])).unwrap();
    let written = std::fs::read(copy.directory.join(NAME)).unwrap();
    if std::env::var_os("TIDEGATE_FREEZE").is_some() && !frozen.exists() {
        std::fs::create_dir_all(frozen.parent().unwrap()).unwrap();
        std::fs::write(&frozen, &written).unwrap();
    }
    let bytes = std::fs::read(&frozen).unwrap();
    assert_eq!(written, bytes, "this build writes version 1 otherwise");
    let (_directory, copy) = with(&bytes);
    assert_eq!(copy.load(&of(&[])).unwrap().0.verified().unwrap().catalog, verified().catalog);
}
