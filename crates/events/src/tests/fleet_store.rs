//! A fleet store holds the whole state at one index.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use tidegate_consensus::Frozen as _;
use tidegate_fleet::{Attribution, Event, EventKind};
use tidegate_model::{BundleId, CohortId, DeviceKey, ProductId, ReleaseId, Salt};
use tidegate_platform::Platform;
use tidegate_store::{IncomingStore, Manifest};

use super::{CLUSTER, at, evidence, frozen, records_of};
use crate::codec;
use crate::fleet_store::{FleetStore, FleetStores};
use crate::install::Installer;
use crate::log_state::LogState;
use crate::records::Records;

fn stores(directory: &Path) -> FleetStores {
    let (fault, usage, last_number) = Default::default();
    let (directory, platform, archive) = (directory.to_owned(), Platform::system(), Weak::new());
    FleetStores { directory, cluster_id: CLUSTER, epoch: 1, platform, cache_bytes: 1 << 20, fault, archive, usage, last_number }
}

fn state() -> LogState {
    let mut state = LogState { fleet_state: evidence(90), log_time: at(5), next_index: 8, ..LogState::default() };
    state.erasures.add("os", ["gone"], at(1));
    state
}

/// A closed store with [`state`].
fn written(stores: &FleetStores) -> Arc<FleetStore> {
    let records = Records::default();
    records.install(state(), Some(stores.empty()));
    let store = records.flush().unwrap();
    store.close();
    // This waits for a background compaction, which still locks the directory.
    store.compact_all().unwrap_err();
    store
}

/// The manifest, and then the id and bytes of each table.
fn files_of(store: &FleetStore) -> Vec<Vec<u8>> {
    let files = store.files().unwrap().files().unwrap();
    let Manifest { pointer, content } = files.manifest().clone();
    let table = |(id, _): (u64, u64)| [id.to_le_bytes().to_vec(), files.chunk(id, 0).unwrap()];
    [pointer, content].into_iter().chain(files.tables().unwrap().into_iter().flat_map(table)).collect()
}

/// Installs a snapshot that refers to a store, while a peer has these files.
fn load(directory: &Path, snapshot: Vec<u8>, peer: Option<Vec<Vec<u8>>>) -> Result<LogState, String> {
    let fetch = move |_, path: &Path| {
        let files = peer.as_ref().ok_or_else(|| io::Error::other("no peer"))?;
        let mut incoming = IncomingStore::create(Platform::system().vfs, path)?;
        for table in files[2..].chunks(2) {
            incoming.write(u64::from_le_bytes(table[0][..].try_into().unwrap()), 0, &table[1])?;
        }
        incoming.finish(&Manifest { pointer: files[0].clone(), content: files[1].clone() })
    };
    let loaded = Installer::new(stores(directory), true, Box::new(fetch)).load(&mut std::iter::once(Ok(snapshot)));
    loaded.map(|(state, _)| state).map_err(|error| tidegate_platform::causes(&error))
}

fn reference(next_index: u64) -> Vec<u8> {
    codec::encode_reference(CLUSTER, 1, next_index)
}

#[tokio::test]
async fn a_store_of_the_first_format_is_read() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let snapshot = frozen("event-state-v3.bin", || vec![reference(8)]).remove(0);
    let files = frozen("fleet-store-v1.bin", || files_of(&written(&stores(old.path()))));
    let loaded = load(new.path(), snapshot, Some(files)).unwrap();
    assert_eq!((loaded.next_index, loaded.fleet_state.counters()), (8, state().fleet_state.counters()));
    assert_eq!(records_of(loaded), records_of(first_state()));
}

/// The same as a build of the first format had it.
fn first_state() -> LogState {
    let (state, mut fleet_state) = (state(), tidegate_fleet::FleetState::new());
    state.fleet_state.rows().for_each(|row| fleet_state.restore(super::without_errors(row)).unwrap());
    LogState { fleet_state, ..state }
}

/// A running store with this state.
fn running(directory: &Path, state: LogState) -> Records {
    let records = Records::default();
    records.install(state, Some(stores(directory).empty()));
    records.flush().unwrap();
    records
}

/// The records of a backup with its files.
fn copy_of(records: &Records) -> io::Result<Vec<Vec<u8>>> {
    let (copy, mut written) = (records.freeze_files(CLUSTER, 1, 1)?.unwrap(), Vec::new());
    let mut sink = |record: &[u8]| {
        written.push(record.to_vec());
        Ok(())
    };
    copy.write(&mut sink).map(|()| written)
}

/// Installs them in a later epoch.
fn restore(directory: &Path, records: &[Vec<u8>]) -> Result<LogState, String> {
    let mut installer = Installer::new(FleetStores { epoch: 2, ..stores(directory) }, false, Box::new(|_, _| unreachable!()));
    let loaded = installer.load(&mut records.iter().cloned().map(Ok));
    loaded.map(|(state, _)| state).map_err(|error| tidegate_platform::causes(&error))
}

#[tokio::test]
async fn a_copy_of_the_files_restores_the_state_without_its_index() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let current = copy_of(&running(old.path(), state())).unwrap();
    for (records, expected) in [(frozen("event-state-v4.bin", || current.clone()), first_state()), (current, state())] {
        let restored = restore(new.path(), &records).unwrap();
        assert_eq!((restored.next_index, restored.fleet_state.counters()), (0, state().fleet_state.counters()));
        assert_eq!(records_of(restored), records_of(expected));
        let as_rows = codec::decode_snapshot(&mut records.into_iter().map(Ok), CLUSTER, &mut |_| {});
        assert!(as_rows.is_err(), "a reader of rows must not take it for an empty state");
    }
}

#[tokio::test]
async fn a_table_of_several_chunks_is_copied_whole() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut state = state();
    // Scattered keys, which do not compress.
    let devices = (0..24_000_u64).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    devices.for_each(|device| _ = state.fleet_state.record(&event("os", device, device), None, at(0)));
    let records = copy_of(&running(old.path(), state.clone())).unwrap();
    assert!(records.iter().map(Vec::len).sum::<usize>() > 1 << 20);
    assert!(records_of(restore(new.path(), &records).unwrap()) == records_of(state));
}

#[tokio::test]
async fn an_incomplete_or_damaged_copy_is_refused_and_leaves_no_files() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let whole = copy_of(&running(old.path(), state())).unwrap();
    let mut damaged = whole.clone();
    damaged[1][100] ^= 1;
    let without = |index| [&whole[..index], &whole[index + 1..]].concat();
    for records in [damaged, without(1), without(whole.len() - 1)] {
        assert!(restore(new.path(), &records).is_err());
        assert_eq!(std::fs::read_dir(new.path()).unwrap().count(), 0);
    }
}

#[tokio::test]
async fn a_damaged_store_is_not_copied() {
    let directory = tempfile::tempdir().unwrap();
    let (records, path) = (running(directory.path(), state()), directory.path().join("1/tables/0"));
    let mut table = std::fs::read(&path).unwrap();
    table[100] ^= 1;
    std::fs::write(path, table).unwrap();
    assert_eq!(copy_of(&records).unwrap_err().kind(), io::ErrorKind::InvalidData);
}

#[tokio::test]
async fn files_that_may_contain_an_erased_device_are_not_copied() {
    let directory = tempfile::tempdir().unwrap();
    let records = running(directory.path(), state());
    assert_eq!([0, 1].map(|purged| records.freeze_files(CLUSTER, 1, purged).unwrap().is_some()), [false, true]);
}

#[tokio::test]
async fn a_store_serves_every_snapshot_that_it_has_reached() {
    let directory = tempfile::tempdir().unwrap();
    drop(written(&stores(directory.path())));
    for next_index in [1, 8] {
        assert_eq!(load(directory.path(), reference(next_index), None).unwrap().next_index, 8);
    }
    let error = load(directory.path(), reference(10), None).err().unwrap();
    assert!(error.ends_with("it is 2 entries behind the snapshot; no peer"), "{error}");
}

#[tokio::test]
async fn a_damaged_store_stays_until_a_whole_one_replaces_it() {
    let directory = tempfile::tempdir().unwrap();
    let whole = files_of(&written(&stores(directory.path())));
    let mut damaged = whole.clone();
    damaged[3][100] ^= 1;
    std::fs::write(directory.path().join("1/tables/0"), &damaged[3]).unwrap();
    let names = || Vec::from_iter(std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name()));
    for peer in [None, Some(damaged)] {
        assert!(load(directory.path(), reference(8), peer).err().unwrap().contains("cannot use the fleet store"));
        assert_eq!(names(), ["1"]);
    }
    assert_eq!(records_of(load(directory.path(), reference(8), Some(whole)).unwrap()), records_of(state()));
    assert_eq!(names(), ["2"]);
}

#[tokio::test]
async fn damage_is_found_in_an_open_store() {
    let directory = tempfile::tempdir().unwrap();
    let mut table = files_of(&written(&stores(directory.path()))).remove(3);
    let (_, store) = stores(directory.path()).open(directory.path().join("1")).unwrap();
    assert!(!store.is_damaged().await);
    table[100] ^= 1;
    std::fs::write(directory.path().join("1/tables/0"), table).unwrap();
    assert!(store.is_damaged().await);
}

#[tokio::test]
async fn the_event_ids_of_a_small_fleet_are_written_at_an_eighth_of_the_buffer_and_a_failed_write_waits_for_as_many() {
    let directory = tempfile::tempdir().unwrap();
    let (store, mut state) = (stores(directory.path()).empty(), LogState::default());
    for ids in [1_024, 2_048] {
        while !store.is_flush_due(&state) {
            let id = state.fleet_state.arrivals();
            state.fleet_state.record(&event("os", 0, id), None, at(0));
        }
        assert_eq!(state.fleet_state.ids_remembered(), ids);
        store.postpone(&state, &io::ErrorKind::StorageFull.into());
    }
}

fn event(product: &str, device: u64, id: u64) -> Event {
    let (product, device) = (ProductId::new(product).unwrap(), DeviceKey::new(&format!("{product}-{device}")).unwrap());
    let (release, bundle, version, code, message, run_minutes, phase) = Default::default();
    let (event_id, kind) = (id.to_string(), EventKind::ALL[id as usize % 9]);
    Event { event_id, product, device, release, bundle, version, kind, at: at(0), code, message, run_minutes, phase }
}

fn seal(store: &FleetStore, state: &mut LogState) {
    store.seal(|| Some(store.write_path.seal(state)));
}

fn write_sealed(store: &FleetStore, state: &mut LogState) {
    store.write_sealed(|files| store.write_path.set_written(state, files)).unwrap();
}

#[tokio::test]
async fn no_result_depends_on_when_rows_are_encoded_sealed_or_written() {
    let (release, cohort, bundle) = (ReleaseId::new("r1").unwrap(), CohortId::new("all").unwrap(), BundleId::new("b1").unwrap());
    let about = Attribution { release, cohort, bundle, stage: Some(0) };
    for seed in 0..4 {
        let directory = tempfile::tempdir().unwrap();
        let store = FleetStores { cache_bytes: 1 << 18, ..stores(directory.path()) }.empty();
        let (mut stored, mut plain) = (LogState::default(), LogState::default());
        let mut snapshots = Vec::new();
        for step in 0..3_000 {
            let draw = |what: &str, bound| u64::from(Salt([seed; 16]).position(&format!("{what} {step}")).group(bound));
            let (event, now) = (event("os", draw("device", 200), draw("id", 4_000)), at(step));
            let both = [&mut stored.fleet_state, &mut plain.fleet_state];
            match draw("action", 1_000) {
                0..4 => seal(&store, &mut stored),
                4..8 => write_sealed(&store, &mut stored),
                8 => _ = both.map(|fleet_state| fleet_state.remove_product(&event.product)),
                9..25 => snapshots.push((step, stored.clone(), plain.clone())),
                25..100 => _ = both.map(|it| it.remove_devices(&event.product, std::slice::from_ref(&event.device), None, now)),
                _ => {
                    let [stored, plain] =
                        both.map(|fleet_state| (fleet_state.record(&event, Some(&about), now), fleet_state.digest()));
                    assert_eq!(stored, plain, "seed {seed}, step {step}");
                }
            }
            store.write_path.encode_if_due(&mut stored);
        }
        let mut layers = snapshots.iter().filter_map(|(_, state, _)| state.stored.as_ref());
        assert!(layers.any(|it| it.memtable.bytes() > 0 && it.sealed.bytes() > 0 && it.files.is_some()), "seed {seed}");
        for (step, stored, plain) in snapshots {
            assert!(records_of(stored) == records_of(plain), "seed {seed}, step {step}");
        }
        store.close();
    }
}

#[tokio::test]
async fn the_encoded_rows_of_an_erased_product_are_not_written() {
    let directory = tempfile::tempdir().unwrap();
    let (store, mut state) = (stores(directory.path()).empty(), LogState::default());
    for product in ["kept", "erased"] {
        (0..400).for_each(|device| _ = state.fleet_state.record(&event(product, device, device), None, at(0)));
        store.write_path.encode_if_due(&mut state);
        assert_eq!(state.fleet_state.unstored_bytes() == 0, product == "erased");
        state.fleet_state.remove_product(&ProductId::new("erased").unwrap());
        seal(&store, &mut state);
        write_sealed(&store, &mut state);
    }
    let view = store.files().unwrap().view();
    let has = |device: &[u8]| view.range(vec![0], vec![u8::MAX]).any(|row| row.unwrap()[0].as_ref().ends_with(device));
    assert_eq!((has(b"kept-7"), has(b"erased-7")), (true, false));
}

#[tokio::test]
async fn the_row_cache_grows_with_the_devices_and_not_with_the_releases() {
    let directory = tempfile::tempdir().unwrap();
    let (store, mut state) = (stores(directory.path()).empty(), LogState::default());
    state.fleet_state.record(&event("os", 0, 0), None, at(0));
    seal(&store, &mut state);
    write_sealed(&store, &mut state);
    for release in 1..=20 {
        let (cohort, bundle) = (CohortId::new("all").unwrap(), BundleId::new("b1").unwrap());
        let about = Attribution { release: ReleaseId::new(&format!("r{release}")).unwrap(), cohort, bundle, stage: Some(0) };
        for device in 0..10 {
            let event = Event { kind: EventKind::Succeeded, ..event("os", device, 10 * release + device) };
            state.fleet_state.record(&event, Some(&about), at(0));
        }
    }
    assert_eq!(state.stored.unwrap().files.as_ref().unwrap().cached_rows(), 10);
}
