//! The other costs of a catalog: full and incremental compilation, memory, and cloning a snapshot.

use std::hint::black_box;
use std::time::Instant;

use tidegate_eligibility::{Snapshot, compile};
use tidegate_model::{Catalog, CatalogChange, RolloutState};

use crate::catalog::World;
use crate::shape::{Named, Shape, TYPICAL};
use crate::time::Nanos;

/// Changes compiled per kind.
const CHANGES: usize = 60;

/// The kinds of changes that are timed, in the order of the tables.
pub const KINDS: [&str; 5] = ["pause or resume", "publish", "device", "hold", "override"];

/// Compile times of one catalog, in nanoseconds.
#[derive(Clone, Debug)]
pub struct Compilation {
    /// A full compilation.
    pub whole: f64,
    /// One change of each of [`KINDS`], including the drop of the previous snapshot.
    pub changes: Vec<Nanos>,
    /// A clone of the snapshot.
    pub clone: f64,
}

/// Times compilation in this catalog.
#[must_use]
pub fn compilation(world: &World, snapshot: &Snapshot, whole: f64) -> Compilation {
    Compilation { whole, changes: KINDS.iter().map(|kind| changes(world, snapshot, kind)).collect(), clone: clone(snapshot) }
}

fn clone(snapshot: &Snapshot) -> f64 {
    const CLONES: u32 = 10_000;
    let began = Instant::now();
    (0..CLONES).for_each(|_| drop(black_box(snapshot.clone())));
    began.elapsed().as_secs_f64() * 1e9 / f64::from(CLONES)
}

/// Applying a change to the catalog is not timed, only compiling it.
fn changes(world: &World, snapshot: &Snapshot, kind: &str) -> Nanos {
    let (mut catalog, mut current) = (world.catalog.clone(), snapshot.clone());
    let mut slices = Vec::with_capacity(CHANGES);
    for number in 0..CHANGES {
        let version = snapshot.stamp().config_version + 1 + number as u64;
        let batch = batch((world, &catalog), kind, number, version);
        batch.iter().for_each(|change| drop(catalog.apply(change)));
        let mut stamp = current.stamp();
        (stamp.config_version, stamp.applied_index) = (version, version);
        let began = Instant::now();
        current = compile(&current, &catalog, &batch, stamp);
        slices.push(began.elapsed().as_secs_f64() * 1e9);
    }
    Nanos::of(slices)
}

/// The `number`th change of this kind. `catalog` includes the earlier ones.
fn batch((world, catalog): (&World, &Catalog), kind: &str, number: usize, version: u64) -> Vec<CatalogChange> {
    let cohort = number % world.shape.rollouts.max(1);
    match kind {
        "pause or resume" => {
            let is_first_round = (number / world.shape.rollouts.max(1)).is_multiple_of(2);
            let state = if is_first_round { RolloutState::Paused } else { RolloutState::Active };
            vec![world.set_state(cohort, state, version)]
        }
        "publish" => world.publish(catalog, cohort, number / world.shape.rollouts.max(1), version),
        "device" => vec![world.register(world.shape.devices / 2 + number, version)],
        "hold" => vec![world.hold(world.shape.holds + number, version)],
        _override => vec![world.device_override(world.shape.overrides + number, version)],
    }
}

/// Memory per object of one kind, in the catalog and in the compiled snapshot.
#[derive(Clone, Debug)]
pub struct MemoryUsage {
    /// The kind of object.
    pub of: &'static str,
    /// Bytes in the catalog, its hash tree included.
    pub catalog: f64,
    /// Bytes in the compiled form, which shares the objects themselves.
    pub compiled: f64,
}

/// Objects added per kind to measure its memory.
const OBJECTS: usize = 20_000;

/// Measures the memory of a release (with bundle and policy), a rollout (a cohort with six releases), a device record, an
/// override and a hold, as the difference between catalogs with and without many of them.
#[must_use]
pub fn memory_usage() -> Vec<MemoryUsage> {
    let base = TYPICAL.shape;
    let cases: [(&'static str, Shape, usize); 5] = [
        ("release", Shape { releases: base.releases + OBJECTS, ..base }, OBJECTS),
        ("rollout", Shape { rollouts: 2_000, releases: 2_400 * 6, ..base }, 2_000 - base.rollouts),
        ("device record", Shape { devices: base.devices + OBJECTS, ..base }, OBJECTS),
        ("override", Shape { overrides: base.overrides + OBJECTS, ..base }, OBJECTS),
        ("hold", Shape { holds: base.holds + OBJECTS, ..base }, OBJECTS),
    ];
    let (catalog, compiled) = allocated_bytes(base);
    let more = cases.map(|(of, shape, count)| {
        let (with_catalog, with_compiled) = allocated_bytes(shape);
        let count = u32::try_from(count).map_or(1.0, f64::from);
        MemoryUsage { of, catalog: (with_catalog - catalog) / count, compiled: (with_compiled - compiled) / count }
    });
    more.into()
}

/// The bytes allocated by a catalog, and by its snapshot. Allocator overhead, about eight bytes per allocation in glibc, is not
/// included.
fn allocated_bytes(shape: Shape) -> (f64, f64) {
    let mut world: Option<World> = None;
    let catalog = allocation_counter::measure(|| world = Some(World::new(shape))).bytes_current;
    let mut snapshot = None;
    let compiled = allocation_counter::measure(|| {
        snapshot = world.as_ref().map(|world| Snapshot::of(&world.catalog, world.stamp()));
    });
    (catalog as f64, compiled.bytes_current as f64)
}

/// Builds a catalog and its snapshot. Also returns the compile time in nanoseconds.
#[must_use]
pub fn build(named: Named) -> (World, Snapshot, f64) {
    let world = World::new(named.shape);
    let began = Instant::now();
    let snapshot = Snapshot::of(&world.catalog, world.stamp());
    (world, snapshot, began.elapsed().as_secs_f64() * 1e9)
}
