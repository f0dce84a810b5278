//! The history of a release does not grow with its roster, and ends when it is pruned.

use tidegate_eligibility::Snapshot;
use tidegate_machine::settings::RETENTION;
use tidegate_model::{
    Bundle, BundleId, ControllerStep, DeviceKey, Exposure, Policy, Product, PruneReleases, ReleaseId, ReleaseSpec, Selector,
    Stage, StepAction, Transition, Verb, VersionText,
};

use super::*;
use crate::{ChangeFeed, SnapshotStore};

const DEVICES: u32 = 150;

struct Node {
    log: Log,
    writer: JournalWriter,
    journal: JournalReader,
}

impl Node {
    /// Product `os`, with the drafts `r1` to `r3`. The first has a roster.
    fn new() -> Self {
        let (writer, journal) = open_inline(Journal::in_memory());
        let state = State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: true }).at_cluster_version(RETENTION);
        let mut node = Self { log: Log { state, index: 0 }, writer, journal };
        let (os, stable) = (ProductId::new("os").unwrap(), CohortId::new("stable").unwrap());
        let mut specs = vec![Spec::Product(Product::new(os.clone())), Spec::Cohort(Cohort::new(stable.clone(), os.clone()))];
        for number in 1..=3 {
            let bundle = BundleId::new(&format!("b{number}")).unwrap();
            let mut release = ReleaseSpec::new(id(number), os.clone(), stable.clone(), bundle.clone());
            release.version = Some(VersionText::new(&format!("{number}.0.0")).unwrap());
            release.version_requirement = Some(format!("<{number}.0.0"));
            specs.extend([Spec::Bundle(Bundle::new(bundle, os.clone())), Spec::Release(Box::new(release))]);
        }
        let (name, exposure) = ("roster".to_owned(), Exposure::Count(DEVICES));
        let stage = Stage { name, selector: Selector::default(), exposure, domains: None, gate: None };
        specs.push(Spec::Policy(Policy { stages: vec![stage], ..Policy::implicit(id(1)) }));
        node.run(Command::Apply(specs.into_iter().map(|spec| Document { spec, expected_version: None }).collect()));
        node
    }

    fn run(&mut self, command: Command) {
        self.writer.write(self.log.rows(command));
    }

    fn transition(&mut self, number: u8, verb: Verb) {
        self.run(Command::Transition(Transition { reason: Some("test".to_owned()), ..Transition::new(id(number), verb) }));
    }

    /// Publishes `r1`, admits one device at a time, and completes it.
    fn roll_out(&mut self) {
        self.transition(1, PUBLISH);
        for device in 0..DEVICES {
            let step = StepAction::Admit { devices: [DeviceKey::new(&format!("d{device}")).unwrap()].into(), size: device + 1 };
            let expected_version = self.log.state.catalog().releases()[&id(1)].version;
            self.run(Command::ControllerStep(ControllerStep { release: id(1), expected_version, step }));
        }
        self.transition(1, Verb::Complete);
    }

    fn history(&self) -> Vec<storage::HistoryRow> {
        self.journal.history(&ObjectRef::Release(id(1)), None, usize::MAX).unwrap()
    }

    /// The feed after a restart, when no change is in memory.
    fn feed(&self) -> ChangeFeed {
        let snapshots = Arc::new(SnapshotStore::new(self.log.state.clone(), Snapshot::empty()));
        ChangeFeed { snapshots, journal: self.journal.clone(), spawner: Arc::new(TokioSpawner) }
    }

    /// The revisions of `r1` that a webhook finds after `from`.
    async fn retained_revisions(&self, mut from: u64) -> Vec<u64> {
        let mut revisions = Vec::new();
        while from < self.log.state.config_version() {
            for batch in self.feed().retained_since(from).await.unwrap() {
                revisions.extend(batch.changes.iter().filter_map(|change| match change {
                    CatalogChange::Put(object) => (object.reference() == ObjectRef::Release(id(1))).then(|| object.version()),
                    CatalogChange::Remove(_) => None,
                }));
                from = batch.config_version;
            }
        }
        revisions
    }
}

const PUBLISH: Verb = Verb::Publish { supersede: false, insert_unphased: false };

fn id(number: u8) -> ReleaseId {
    ReleaseId::new(&format!("r{number}")).unwrap()
}

#[tokio::test]
async fn roster_steps_are_audited_and_add_no_history() {
    let mut node = Node::new();
    let before = node.log.state.config_version();
    node.roll_out();
    assert_eq!(Vec::from_iter(node.history().iter().map(|row| row.version)), [3, 2, 1]);
    assert_eq!(node.journal.audit(None, 1_000).unwrap().len(), DEVICES as usize + 3);
    assert_eq!(node.retained_revisions(before).await, [2, 3]);
    let error = node.feed().since(before).await.err();
    assert!(matches!(error, Some(RequestError::Compacted { .. })), "a copy of the catalog must miss no step: {error:?}");
}

#[tokio::test]
async fn a_pruned_release_keeps_only_the_row_of_its_deletion() {
    let mut node = Node::new();
    let before = node.log.state.config_version();
    node.roll_out();
    for number in 2..=3 {
        node.transition(number, PUBLISH);
        node.transition(number, Verb::Complete);
    }
    node.run(Command::PruneReleases(PruneReleases { product: ProductId::new("os").unwrap(), releases: vec![id(1)] }));
    assert_eq!(Vec::from_iter(node.history().iter().map(|row| row.index)), [node.log.index]);
    assert!(is_omitted(&node.history(), before + 1) && !is_omitted(&node.history(), node.log.state.config_version()));
    assert_eq!(node.retained_revisions(before).await, [0; 0]);
    assert_eq!(node.journal.history(&ObjectRef::Release(id(3)), None, usize::MAX).unwrap().len(), 3);
}
