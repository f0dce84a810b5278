//! A fleet store holds the whole state at one index.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use tidegate_controller::{Event, EventKind, Health};
use tidegate_model::{DeviceKey, ProductId};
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
    let mut state = LogState { health: evidence(90), log_time: at(5), next_index: 8, ..LogState::default() };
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
    assert_eq!((loaded.next_index, loaded.health.counters()), (8, state().health.counters()));
    assert_eq!(records_of(loaded), records_of(state()));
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
    let (store, mut health) = (stores(directory.path()).empty(), Health::new());
    let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("only").unwrap());
    for ids in [1_024, 2_048] {
        while !store.is_flush_due(&health) {
            let (event_id, product, device) = (health.arrivals().to_string(), product.clone(), device.clone());
            let (release, bundle, version, code, message, run_minutes) = Default::default();
            let (kind, at) = (EventKind::Running, at(0));
            health.record(
                &Event { event_id, product, device, release, bundle, version, kind, at, code, message, run_minutes },
                None,
                at,
            );
        }
        assert_eq!(health.ids_remembered(), ids);
        store.postpone(&health, &io::ErrorKind::StorageFull.into());
    }
}
