//! How a replica handles valid, corrupted and foreign streams.
#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;
use tidegate_model::{BundleState, RolloutState};

use super::*;
use crate::full_snapshot::FullSnapshot;
use crate::history::{CLUSTER, History, bundle, histories, hold, release, scope};
use crate::stops::{self, StopCode, Subject};

/// The messages for a follower at point `from` (`None`: empty), ending with a probe response. Batches in `bare` have no roots.
fn stream(history: &History, scope: &Scope, from: Option<usize>, start: usize, bare: &[bool]) -> Vec<Message> {
    let mut messages = Vec::new();
    let first = from.unwrap_or(start);
    if from.is_none() {
        messages.extend(FullSnapshot::of(CLUSTER, history.points[start].clone(), scope));
    }
    let last = history.points.last().unwrap();
    for (number, batch) in history.batches.iter().enumerate().skip(first) {
        let is_bare = bare.get(number).copied().unwrap_or(false);
        let batch = if is_bare { Batch::bare(batch.config_version, Arc::clone(&batch.changes)) } else { batch.clone() };
        let base = history.points[number].stamp.config_version;
        // The origin's current catalog determines which products and roots it knows.
        let present = if is_bare { last } else { &history.points[number + 1] };
        messages.push(Message::Delta(crate::serve::delta(CLUSTER, base, &batch, present, scope, &mut Default::default())));
    }
    messages.push(probe_response(last, scope, 1));
    messages
}

fn probe_response(present: &StampedCatalog, scope: &Scope, nonce: u64) -> Message {
    let stamp = edge::Stamp {
        epoch: present.stamp.epoch,
        config_version: present.stamp.config_version,
        applied_index: present.stamp.applied_index,
        cluster_id: CLUSTER.to_be_bytes().to_vec().into(),
    };
    Message::ProbeAnswer(edge::ProbeAnswer {
        nonce,
        stamp: Some(stamp),
        staleness_ms: Some(3),
        decision_time_ms: 0,
        roots: Some(scope.roots(&present.roots)),
    })
}

/// The followed objects of the history's catalog at the replica's stamp.
fn expected(history: &History, verified: &VerifiedCatalog, scope: &Scope) -> Vec<Object> {
    let present = history.at(verified.stamp.config_version).expect("a stamp of the history");
    present.catalog.objects().filter(|object| scope.admits(present.catalog.product_of(object).as_ref())).collect()
}

/// A corruption of a stream.
#[derive(Clone, Debug)]
enum Damage {
    Drop(usize),
    Repeat(usize),
    Swap(usize, usize),
    Cut(usize),
    /// An object has the wrong revision.
    Alter(usize, u8),
    /// An extra object.
    Foreign(usize, u8),
    /// Another stamp.
    Restamp(usize, u64),
}

fn damages() -> impl Strategy<Value = Damage> {
    let at = 0..24_usize;
    prop_oneof![
        at.clone().prop_map(Damage::Drop),
        at.clone().prop_map(Damage::Repeat),
        (at.clone(), 0..24_usize).prop_map(|(a, b)| Damage::Swap(a, b)),
        at.clone().prop_map(Damage::Cut),
        (at.clone(), 0..12_u8).prop_map(|(at, number)| Damage::Alter(at, number)),
        (at.clone(), 0..12_u8).prop_map(|(at, number)| Damage::Foreign(at, number)),
        (at, 0..40_u64).prop_map(|(at, version)| Damage::Restamp(at, version)),
    ]
}

fn damaged(mut messages: Vec<Message>, damage: &Damage) -> Vec<Message> {
    let len = messages.len();
    match *damage {
        Damage::Drop(at) => drop(messages.remove(at % len)),
        Damage::Repeat(at) => messages.insert(at % len, messages[at % len].clone()),
        Damage::Swap(a, b) => messages.swap(a % len, b % len),
        Damage::Cut(at) => messages.truncate(at % len),
        Damage::Alter(at, number) => match &mut messages[at % len] {
            Message::Records(records) => {
                records.objects.iter_mut().take(1).for_each(|object| *object = (&hold(number, 77)).into())
            }
            Message::Delta(delta) => delta.changes.iter_mut().take(1).for_each(|change| {
                *change = (&CatalogChange::Put(hold(number, 77))).into();
            }),
            _ => {}
        },
        Damage::Foreign(at, number) => match &mut messages[at % len] {
            Message::Records(records) => records.objects.push((&hold(number, 78)).into()),
            Message::Delta(delta) => delta.changes.push((&CatalogChange::Put(hold(number, 78))).into()),
            _ => {}
        },
        Damage::Restamp(at, version) => {
            let stamp = match &mut messages[at % len] {
                Message::Header(header) => &mut header.stamp,
                Message::Delta(delta) => &mut delta.stamp,
                Message::ProbeAnswer(probe_response) => &mut probe_response.stamp,
                _ => return messages,
            };
            stamp.as_mut().unwrap().config_version = version;
        }
    }
    messages
}

proptest! {
    /// P-42: deltas applied at an edge equal the full snapshot, for any scope and starting point.
    #[test]
    fn p_42_deltas_lead_to_the_full_snapshot(
        history in histories(),
        start in 0..12_usize,
        bare in proptest::collection::vec(any::<bool>(), 12),
        names in prop_oneof![Just(vec![]), Just(vec!["even"]), Just(vec!["even", "odd"])],
    ) {
        let scope = scope(&names);
        let start = start % history.points.len();
        let mut replica = Replica::new(scope.clone(), None);
        let _open = replica.open();
        for message in stream(&history, &scope, None, start, &bare) {
            replica.apply(message).unwrap();
        }
        let mut full = Replica::new(scope.clone(), None);
        for message in FullSnapshot::of(CLUSTER, history.points.last().unwrap().clone(), &scope) {
            full.apply(message).unwrap();
        }
        let (verified, full) = (replica.verified().unwrap(), full.verified().unwrap());
        prop_assert_eq!(&verified.catalog, &full.catalog);
        prop_assert_eq!(verified.roots.digest(), full.roots.digest());
        prop_assert_eq!(verified.roots.digest(), verified.catalog.digest());
        prop_assert_eq!(verified.stamp.config_version, full.stamp.config_version);
    }

    /// P-42, the other half: however a stream is corrupted, the replica equals the origin's catalog at its stamp, and stamps
    /// never decrease. An intact stream then brings it up to date.
    #[test]
    fn p_42_no_damage_yields_another_catalog(
        history in histories(),
        start in 0..12_usize,
        bare in proptest::collection::vec(any::<bool>(), 12),
        damage in proptest::collection::vec(proptest::collection::vec(damages(), 1..4), 1..4),
        names in prop_oneof![Just(vec![]), Just(vec!["even"])],
    ) {
        let scope = scope(&names);
        let mut replica = Replica::new(scope.clone(), Some(CLUSTER));
        let start = start % history.points.len();
        let mut seen = (0, 0);
        let is_restamped = damage.iter().flatten().any(|damage| matches!(damage, Damage::Restamp(..)));
        for round in damage.iter().map(Some).chain([None, None]) {
            let have = replica.open().have.and_then(|have| have.stamp);
            let place = |version: u64| history.points.iter().position(|point| point.stamp.config_version == version).unwrap();
            let from = have.map(|stamp| place(stamp.config_version));
            // An upstream is never behind the requested version; the sender's tests cover that.
            let start = start.max(replica.verified().map_or(0, |verified| place(verified.stamp.config_version)));
            let mut messages = stream(&history, &scope, from, start, &bare);
            for damage in round.into_iter().flatten() {
                if !messages.is_empty() {
                    messages = damaged(messages, damage);
                }
            }
            for message in messages {
                let taken = replica.apply(message);
                if let Some(verified) = replica.verified() {
                    let now = order(verified.stamp);
                    prop_assert!(now >= seen, "went back");
                    seen = now;
                    // Hashes cannot detect a wrong stamp on an otherwise intact stream, so compare the content.
                    if !is_restamped {
                        prop_assert_eq!(verified.catalog.objects().collect::<Vec<_>>(), expected(&history, verified, &scope));
                    }
                    prop_assert_eq!(verified.roots.digest(), verified.catalog.digest());
                }
                if taken.is_err() {
                    break;
                }
            }
            if is_restamped {
                return Ok(());
            }
        }
        let verified = replica.verified().unwrap();
        prop_assert_eq!(verified.stamp.config_version, history.points.last().unwrap().stamp.config_version);
        prop_assert_eq!(verified.catalog.objects().collect::<Vec<_>>(), expected(&history, verified, &scope));
    }
}

/// A history of three commits, and a replica that holds its first two.
fn part_way() -> (History, Replica) {
    let put = |number, version| CatalogChange::Put(hold(number, version));
    let history = History::of(vec![vec![put(1, 1)], vec![put(2, 1)], vec![put(1, 2)]]);
    let mut replica = Replica::new(Scope::default(), None);
    for message in FullSnapshot::of(CLUSTER, history.points[2].clone(), &Scope::default()) {
        replica.apply(message).unwrap();
    }
    (history, replica)
}

#[test]
fn an_older_catalog_is_refused_and_another_upstream_asked() {
    let (history, mut replica) = part_way();
    let older = FullSnapshot::of(CLUSTER, history.points[1].clone(), &Scope::default()).next().unwrap();
    let refused = replica.apply(older).unwrap_err();
    assert!(matches!(refused, ReplicaError::Older { theirs: 4, ours: 7, .. }), "{refused}");
    assert!(!refused.needs_full_snapshot());
    assert_eq!(replica.verified().unwrap().stamp.config_version, 7);
}

#[test]
fn another_content_at_the_same_stamp_is_refused() {
    let (history, mut replica) = part_way();
    let mut other = history.points[1].clone();
    other.stamp = history.points[2].stamp;
    let before = replica.verified().unwrap().roots.digest();
    let mut last = Ok(Step::Nothing);
    for message in FullSnapshot::of(CLUSTER, other.clone(), &Scope::default()) {
        last = replica.apply(message);
    }
    assert!(matches!(last, Err(ReplicaError::Differs { config_version: 7 })), "{last:?}");
    assert!(matches!(replica.apply(probe_response(&other, &Scope::default(), 1)), Err(ReplicaError::Differs { .. })));
    assert_eq!(replica.verified().unwrap().roots.digest(), before);
}

#[test]
fn another_cluster_is_refused_whatever_it_sends() {
    let (history, mut replica) = part_way();
    for message in FullSnapshot::of(CLUSTER + 1, history.points[3].clone(), &Scope::default()).take(1) {
        let refused = replica.apply(message).unwrap_err();
        assert_eq!(refused, ReplicaError::OtherCluster { ours: CLUSTER, theirs: CLUSTER + 1 });
        assert!(!refused.needs_full_snapshot());
    }
}

#[test]
fn a_missing_base_triggers_a_full_snapshot() {
    let (history, mut replica) = part_way();
    let gap =
        crate::serve::delta(CLUSTER, 100, &history.batches[2], &history.points[3], &Scope::default(), &mut Default::default());
    let refused = replica.apply(Message::Delta(gap)).unwrap_err();
    assert!(refused.needs_full_snapshot());
    assert!(replica.open().have.is_none(), "the next stream begins from nothing");
    for message in stream(&history, &Scope::default(), None, 3, &[]) {
        replica.apply(message).unwrap();
    }
    assert_eq!(replica.verified().unwrap().stamp.config_version, 10);
    assert!(replica.open().have.is_some());
}

#[test]
fn a_follower_without_verification_diverges_silently() {
    let (history, replica) = part_way();
    let mut replica = replica.without_verification();
    // From 7 to 10, which is lost.
    for message in stream(&history, &Scope::default(), Some(2), 2, &[]) {
        replica.apply(message).unwrap();
    }
    let verified = replica.verified().unwrap();
    assert_eq!(verified.stamp.config_version, 10);
    assert_eq!(verified.catalog, history.points[2].catalog);
    assert_ne!(verified.catalog, history.points[3].catalog);
    // As if everything from 10 to 100 had come.
    let mut later = history.points[3].clone();
    later.stamp.config_version = 101;
    let batch = Batch::bare(101, Arc::clone(&history.batches[2].changes));
    let gap = crate::serve::delta(CLUSTER, 100, &batch, &later, &Scope::default(), &mut Default::default());
    assert!(matches!(replica.apply(Message::Delta(gap)).unwrap(), Step::Advanced(_)));
    assert_eq!(replica.verified().unwrap().stamp.config_version, 101);
}

#[test]
fn a_restored_cluster_of_a_later_epoch_is_accepted() {
    let (history, mut replica) = part_way();
    let mut restored = history.points[1].clone();
    restored.stamp.epoch = 2;
    for message in FullSnapshot::of(CLUSTER, restored, &Scope::default()) {
        replica.apply(message).unwrap();
    }
    let stamp = replica.verified().unwrap().stamp;
    assert_eq!((stamp.epoch, stamp.config_version), (2, 4));
}

#[test]
fn a_probe_response_without_roots_proves_nothing() {
    let (history, mut replica) = part_way();
    let bare = Batch::bare(10, Arc::clone(&history.batches[2].changes));
    // The sender has advanced meanwhile, and does not know the roots at this config version any more.
    let mut later = history.points[3].clone();
    later.stamp.config_version = 13;
    let delta = crate::serve::delta(CLUSTER, 7, &bare, &later, &Scope::default(), &mut Default::default());
    assert!(delta.roots.is_none());
    assert!(matches!(replica.apply(Message::Delta(delta)).unwrap(), Step::Nothing));
    assert_eq!(replica.verified().unwrap().stamp.config_version, 7, "not served before it is verified");
    let Message::ProbeAnswer(sent) = probe_response(&history.points[3], &Scope::default(), 5) else {
        unreachable!("made just above")
    };
    let without_roots = Message::ProbeAnswer(edge::ProbeAnswer { roots: None, ..sent.clone() });
    assert!(matches!(replica.apply(without_roots).unwrap(), Step::Nothing));
    let step = replica.apply(Message::ProbeAnswer(sent)).unwrap();
    assert!(matches!(step, Step::ProbeResponse { nonce: 5, ref advanced, .. } if advanced.len() == 1), "{step:?}");
    assert_eq!(replica.verified().unwrap().stamp.config_version, 10);
}

#[test]
fn a_stop_has_its_first_version_and_is_omitted_if_lifted() {
    let put = |object| vec![CatalogChange::Put(object)];
    let history = History::of(vec![
        put(bundle("b1", BundleState::Ready)),
        put(bundle("b1", BundleState::Recalled)),
        put(bundle("b2", BundleState::Recalled)),
        put(bundle("b2", BundleState::Ready)),
    ]);
    let stops = stops::ahead_of(&history.batches, &history.points.last().unwrap().catalog, 1);
    let stop = |id: &str, config_version| Stop {
        subject: Subject::Bundle(id.to_owned()),
        code: StopCode::Withdrawn,
        epoch: 1,
        config_version,
    };
    assert_eq!(stops, [stop("b1", 7)]);
    let last = history.points.last().unwrap();
    assert_eq!(stops::in_catalog(&last.catalog, 1, 13), [stop("b1", 13)]);
    let sent = edge::StopList { stops: stops.iter().map(Into::into).collect() };
    let mut replica = Replica::new(Scope::default(), None);
    assert!(matches!(replica.apply(Message::StopList(sent)).unwrap(), Step::Stopped(read) if read == stops));
}

#[test]
fn a_pause_travels_ahead_with_the_copies_of_the_release() {
    let put = |id, bundle, state| CatalogChange::Put(release(id, bundle, state));
    let history = History::of(vec![
        vec![
            put("r1", "b1", RolloutState::Active),
            put("r1@beta", "b1", RolloutState::Completed),
            put("r2@beta", "b2", RolloutState::Completed),
        ],
        vec![put("r1", "b1", RolloutState::Paused)],
        vec![put("r1", "b1", RolloutState::Active)],
    ]);
    let stop = |id: &str, config_version| Stop {
        subject: Subject::Release(id.to_owned()),
        code: StopCode::Paused,
        epoch: 1,
        config_version,
    };
    let ahead_of = |count: usize| stops::ahead_of(&history.batches[1..count], &history.points[count].catalog, 1);
    assert_eq!(ahead_of(2), [stop("r1", 7), stop("r1@beta", 7)]);
    assert_eq!(ahead_of(3), []);
    assert_eq!(stops::in_catalog(&history.points[2].catalog, 1, 7), [stop("r1", 7), stop("r1@beta", 7)]);
}
