//! Bytes once written are readable for ever: samples of each stored form are kept in `tests/compat/proto/` and read here.
//!
//! `NAME.bin` holds messages, each behind its length; it is never written again. `NAME.txt` holds their decoded content,
//! which never changes either: a newer field is absent there, and must decode to its default. A new format adds a pair of files.
//! With `TIDEGATE_FREEZE=1`, missing files are written.

use std::fs;
use std::path::PathBuf;

use proptest::strategy::{BoxedStrategy, Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use prost::Message;
use prost::encoding::{decode_varint, encode_varint};
use tidegate_model::{
    Access, CascadeDelete, Cohort, Command, ControllerStep, FleetLimitOverrides, FleetLimitsChange, Gate, Held, HeldCause,
    Object, Operation, OperationStatus, Principal, Product, ProductId, RequestId, Retention, Rollout, SettingsChange, Span, Spec,
    StepAction, Timestamp,
};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::ReportRequest;
use tidegate_proto::storage::v1 as storage;
use tidegate_proto::types::v1 as wire;
use tidegate_proto::{LogEntry, RecordReader, decode_entry, decode_log_entry, encode_entry, encode_operation, write_record};

use crate::generators::{commands, objects};

const SAMPLES: usize = 60;
/// The values that a sample implies for fields that are newer than it.
const DEFAULTS: [&str; 8] = ["Outcomes,", "Unspecified,", "None,", "0,", "false,", "\"\",", "[],", "{},"];

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/proto").join(name)
}

fn is_freezing() -> bool {
    std::env::var_os("TIDEGATE_FREEZE").is_some()
}

/// Samples made when a file is missing: every variant occurs in this many.
fn made<T: std::fmt::Debug>(strategy: BoxedStrategy<T>, encode: impl Fn(&T) -> Vec<u8>) -> Vec<Vec<u8>> {
    let mut runner = TestRunner::deterministic();
    (0..SAMPLES).map(|_| encode(&strategy.new_tree(&mut runner).unwrap().current())).collect()
}

/// The frozen messages of a file; `make` makes them if there is none yet.
pub fn frozen(name: &str, make: impl FnOnce() -> Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let path = path(&format!("{name}.bin"));
    if is_freezing() && !path.exists() {
        let mut bytes = Vec::new();
        for message in make() {
            encode_varint(message.len() as u64, &mut bytes);
            bytes.extend(message);
        }
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, bytes).unwrap();
    }
    let bytes = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut rest = bytes.as_slice();
    let mut messages = Vec::new();
    while !rest.is_empty() {
        let length = usize::try_from(decode_varint(&mut rest).unwrap()).unwrap();
        messages.push(rest[..length].to_vec());
        rest = &rest[length..];
    }
    messages
}

fn check_text<T: std::fmt::Debug>(name: &str, read: &[T]) {
    let path = path(&format!("{name}.txt"));
    let text = read.iter().map(|value| format!("{value:#?}\n")).collect::<Vec<_>>().concat();
    if is_freezing() && !path.exists() {
        fs::write(&path, &text).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap();
    let mut expected = (1..).zip(expected.lines()).peekable();
    for line in text.lines() {
        let is_frozen = expected.next_if(|(_, frozen)| *frozen == line).is_some();
        let is_default = line.split_once(": ").is_some_and(|(_, value)| DEFAULTS.contains(&value));
        assert!(is_frozen || is_default, "{name}.txt: read {line:?}, expected {:?}", expected.peek());
    }
    assert_eq!(expected.next(), None, "{name}.txt");
}

#[test]
fn objects_of_the_first_format_are_read() {
    let mut read = Vec::new();
    for (name, strategy) in [("objects-v1", objects::object()), ("failures-v1", objects::stored_failure())] {
        let messages = frozen(name, || made(strategy, |object| wire::Object::from(object).encode_to_vec()));
        assert_eq!(messages.len(), SAMPLES);
        let objects: Vec<Object> =
            messages.iter().map(|bytes| Object::try_from(wire::Object::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
        check_text(name, &objects);
        read.extend(objects);
    }
    for kind in tidegate_model::ObjectKind::ALL {
        assert!(read.iter().any(|object| object.reference().kind() == kind), "no sample of a {}", kind.as_str());
    }
    // Neighbours of different releases must agree on the digest, so the way there and back changes nothing.
    for object in &read {
        assert_eq!(Object::try_from(wire::Object::from(object)).as_ref(), Ok(object));
    }
}

#[test]
fn entries_of_the_first_format_are_read() {
    let messages = frozen("entries-v1", || made(commands::entry(), |entry| encode_entry(0, entry)));
    assert_eq!(messages.len(), SAMPLES);
    let read: Vec<_> = messages.iter().map(|bytes| decode_entry(0, bytes).unwrap()).collect();
    check_text("entries-v1", &read);
    let has = |is: &dyn Fn(&Command) -> bool| read.iter().any(|entry| is(&entry.command));
    assert!(has(&|command| matches!(command, Command::Transition(_))));
    assert!(has(&|command| matches!(command, Command::Delete(_))));
    assert!(has(&|command| matches!(command, Command::Batch(_))));
    assert!(has(&|command| matches!(command, Command::Settings(_))));
    assert!(has(&|command| matches!(command, Command::Token(_))));
    assert!(has(&|command| matches!(command, Command::Apply(documents)
        if documents.iter().any(|document| matches!(document.spec, Spec::Release(_))))));
    for entry in &read {
        assert_eq!(decode_entry(0, &encode_entry(0, entry)).as_ref(), Ok(entry));
    }
}

#[test]
fn entries_of_the_second_format_are_read() {
    let messages = frozen("entries-v2", || made(commands::entry(), |entry| encode_entry(0, entry)));
    assert_eq!(messages.len(), SAMPLES);
    for bytes in messages {
        assert_eq!(storage::EntryEnvelope::decode(bytes.as_slice()).unwrap().min_reader, 2);
        assert_eq!(encode_entry(0, &decode_entry(0, &bytes).unwrap()), bytes);
    }
}

#[test]
fn operations_are_read() {
    let statuses = [OperationStatus::Started, OperationStatus::Done, OperationStatus::Failed("NO_MEMBER".to_owned())];
    let operations = statuses.map(|status| Operation {
        proposed_at: Timestamp::from_secs(1_700_000_000),
        principal: Principal::new("ops").unwrap(),
        request_id: RequestId::new("q1").unwrap(),
        action: "remove node 3".to_owned(),
        status,
    });
    let messages = frozen("operations-v1", || operations.iter().map(|operation| encode_operation(0, operation)).collect());
    let read: Vec<_> = messages.iter().map(|bytes| decode_log_entry(0, bytes).unwrap()).collect();
    check_text("operations-v1", &read);
    assert_eq!(read, operations.map(LogEntry::Operation));
}

#[test]
fn fleet_limits_are_read_from_commands_and_snapshots() {
    let overrides = FleetLimitOverrides {
        quota_bytes: Some(65_536),
        device_retention: Some(Retention::Forever),
        attempt_retention: Some(Retention::For(Span::from_secs(1))),
    };
    let limits = FleetLimitsChange { product: Some(ProductId::new("os").unwrap()), overrides };
    let command = Command::Settings(SettingsChange { fleet_limits: Some(limits.clone()), ..SettingsChange::default() });
    let record = storage::StateRecord { kind: Some(storage::state_record::Kind::FleetLimits((&limits).into())) };
    let messages = frozen("fleet-limits-v1", || vec![wire::Command::from(&command).encode_to_vec(), record.encode_to_vec()]);
    assert_eq!(Command::try_from(wire::Command::decode(messages[0].as_slice()).unwrap()), Ok(command));
    assert_eq!(storage::StateRecord::decode(messages[1].as_slice()).unwrap(), record);
}

#[test]
fn retention_extends_entries_and_snapshots() {
    let (product, releases) = (ProductId::new("os").unwrap(), vec![tidegate_model::ReleaseId::new("r1").unwrap()]);
    let rule = Some(tidegate_model::RetentionRule { keep: 3, min_age: Span::from_secs(60) });
    let change = tidegate_model::RetentionChange { product: product.clone(), rule };
    let commands =
        [Command::PruneReleases(tidegate_model::PruneReleases { product, releases }), Command::Retention(change.clone())];
    let mut record = storage::StateExtension::default();
    record.retention = Some((&change).into());
    let encoded = commands.iter().map(|command| tidegate_proto::convert::command_out(command).1.unwrap().encode_to_vec());
    let messages = frozen("retention-v1", || encoded.chain([record.encode_to_vec()]).collect());
    let decode = |bytes: &[u8]| tidegate_proto::convert::command_in((None, storage::CoreCommand::decode(bytes).ok())).unwrap();
    assert_eq!([decode(&messages[0]), decode(&messages[1])], commands);
    assert_eq!(storage::StateExtension::decode(&messages[2][..]).unwrap(), record);
}

#[test]
fn rollbacks_extend_an_entry_in_which_older_builds_find_no_command() {
    let release = |id| tidegate_model::ReleaseId::new(id).unwrap();
    let rollback = tidegate_model::Rollback {
        release: release("r2"),
        to: release("r0"),
        others: vec![release("r1")],
        acknowledge: true,
        reason: Some("bad".to_owned()),
    };
    let settings = tidegate_model::RollbackSettings {
        is_automatic: true,
        trusts_anonymous_reports: true,
        without_review_for: Span::from_secs(60),
    };
    let change = tidegate_model::RollbackSettingsChange { product: ProductId::new("os").unwrap(), settings };
    let entries = [Command::Rollback(rollback), Command::RollbackSettings(change.clone())].map(|command| tidegate_model::Entry {
        proposed_at: Timestamp::from_secs(1),
        principal: Principal::new("ops").unwrap(),
        auth_epoch: 1,
        request_id: RequestId::new("q1").unwrap(),
        seed: tidegate_model::Seed([1; 32]),
        command,
    });
    let (mut settings, mut proposed) = (storage::StateExtension::default(), storage::StateExtension::default());
    settings.rollback_settings = Some((&change).into());
    let command = proposed.proposed_command.insert(storage::ProposedCommand::default());
    (command.proposal, command.command) = (7, tidegate_proto::convert::command_out(&entries[0].command).1);
    let records = [settings, proposed];
    let messages = frozen("rollbacks-v1", || {
        entries.iter().map(|entry| encode_entry(0, entry)).chain(records.iter().map(Message::encode_to_vec)).collect()
    });
    for (entry, bytes) in entries.iter().zip(&messages) {
        assert_eq!(decode_entry(0, bytes).as_ref(), Ok(entry));
        assert_eq!(storage::EntryEnvelope::decode(bytes.as_slice()).unwrap().command, None);
    }
    for (record, bytes) in records.iter().zip(&messages[2..]) {
        assert_eq!(storage::StateExtension::decode(bytes.as_slice()).as_ref(), Ok(record));
        assert_eq!(storage::StateRecord::decode(bytes.as_slice()).unwrap().kind, None);
    }
}

#[test]
fn the_gate_fields_of_cluster_version_8_are_read() {
    use tidegate_model::gate::{PrometheusQuery, Threshold};
    let gate = Gate {
        auto_rollback: true,
        trust_anonymous_reports: true,
        prometheus: Some(PrometheusQuery::new("prod", "errors").within(None, Threshold::parse("0.5").ok())),
        learn: true,
        continuous: true,
        ..Gate::default()
    };
    let messages = frozen("gate-v8", || vec![wire::Gate::from(&gate).encode_to_vec()]);
    assert_eq!(Gate::try_from(wire::Gate::decode(messages[0].as_slice()).unwrap()), Ok(gate));
}

#[test]
fn the_features_of_a_product_are_read() {
    use tidegate_model::Feature::{Boards, Lineageos, Mender, NaturalVersions};
    let mut product = Product::new(ProductId::new("os").unwrap());
    [NaturalVersions, Boards, Lineageos, Mender].into_iter().for_each(|feature| product.set(feature, true));
    let messages = frozen("product-features-v8", || vec![wire::Product::from(&product).encode_to_vec()]);
    assert_eq!(Product::try_from(wire::Product::decode(messages[0].as_slice()).unwrap()), Ok(product));
}

#[test]
fn the_limits_of_a_gate_are_read() {
    use tidegate_model::{MaxUnavailable, MetricLimit};
    let metrics = MetricLimit::parse_all(&["a=+20%", "b=-10%", "c=ignore"].map(str::to_owned)).unwrap();
    let gate = Gate { metrics, max_unavailable: MaxUnavailable::parse("25%").ok(), ..Gate::default() };
    let messages = frozen("gate-limits-v8", || vec![wire::Gate::from(&gate).encode_to_vec()]);
    assert_eq!(Gate::try_from(wire::Gate::decode(messages[0].as_slice()).unwrap()), Ok(gate));
}

#[test]
fn a_cascading_deletion_is_an_operation_of_its_own() {
    let command = Command::from(CascadeDelete { product: ProductId::new("os").unwrap(), expected_version: Some(3) });
    let messages = frozen("cascade-delete-v1", || vec![wire::Command::from(&command).encode_to_vec()]);
    let read = wire::Command::decode(messages[0].as_slice()).unwrap();
    assert!(matches!(read.op, Some(wire::command::Op::CascadeDelete(_))));
    assert_eq!(wire::Command::from(&command), read);
    assert_eq!(Command::try_from(read), Ok(command));
}

#[test]
fn counts_of_discarded_reports_are_read() {
    let counts = storage::DiscardedReports {
        product: "os".to_owned(),
        release: "r1".to_owned(),
        unauthenticated: 1,
        decommissioned: 2,
        unauthenticated_checks: 3,
        last_device: "d1".to_owned(),
        last_at_ms: 1_700_000_000_000,
        ..Default::default()
    };
    let messages = frozen("discarded-reports-v1", || vec![counts.encode_to_vec()]);
    check_text("discarded-reports-v1", &[storage::DiscardedReports::decode(messages[0].as_slice()).unwrap()]);
}

#[test]
fn queued_reports_are_read_with_and_without_device_tokens() {
    let report = |authorizations| {
        let event = InstallEvent { event_id: "e1".to_owned(), device: "d1".to_owned(), ..InstallEvent::default() };
        ReportRequest { events: vec![event], authorizations, sightings: Vec::new() }.encode_to_vec()
    };
    let messages = frozen("queued-reports-v1", || vec![report(Vec::new()), report(vec!["Bearer example".to_owned()])]);
    let read: Vec<_> = messages.iter().map(|bytes| ReportRequest::decode(bytes.as_slice()).unwrap()).collect();
    check_text("queued-reports-v1", &read);
}

/// Steps of the controller came later; a tagged pair of their own holds them.
#[test]
fn steps_of_the_controller_are_read() {
    let messages = frozen("steers-v1", || made(commands::steer(), |steer| wire::Steer::from(steer).encode_to_vec()));
    assert_eq!(messages.len(), SAMPLES);
    let read: Vec<ControllerStep> =
        messages.iter().map(|bytes| ControllerStep::try_from(wire::Steer::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("steers-v1", &read);
    for steer in &read {
        assert_eq!(ControllerStep::try_from(wire::Steer::from(steer)).as_ref(), Ok(steer));
    }
}

/// Gates that fail on new problems came later, too: the objects of the first format have none.
#[test]
fn gates_that_fail_on_new_problems_are_read() {
    let messages = frozen("gates-v1", || made(objects::gate(), |gate| wire::Gate::from(gate).encode_to_vec()));
    assert_eq!(messages.len(), SAMPLES);
    let read: Vec<Gate> =
        messages.iter().map(|bytes| Gate::try_from(wire::Gate::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("gates-v1", &read);
    assert!(read.iter().any(|gate| gate.fail_on_new_problem) && read.iter().any(|gate| !gate.fail_on_new_problem));
    for gate in &read {
        assert_eq!(Gate::try_from(wire::Gate::from(gate)).as_ref(), Ok(gate));
    }
}

/// Tests, deadlines and isolation of gates, and pace by proof, came after these.
#[test]
fn stages_that_are_judged_by_a_test_are_read() {
    let stage = |(exposure, gate)| tidegate_model::Stage {
        name: "all".to_owned(),
        selector: tidegate_model::Selector::default(),
        exposure,
        domains: None,
        gate: Some(gate),
    };
    let stages = (objects::exposure(), objects::gate()).prop_map(stage).boxed();
    let messages = frozen("stages-v1", || made(stages, |stage| wire::Stage::from(stage).encode_to_vec()));
    assert_eq!(messages.len(), SAMPLES);
    let read: Vec<tidegate_model::Stage> =
        messages.iter().map(|bytes| wire::Stage::decode(bytes.as_slice()).unwrap().try_into().unwrap()).collect();
    check_text("stages-v1", &read);
    let is_tested = |stage: &tidegate_model::Stage| stage.gate.as_ref().is_some_and(Gate::has_analysis_fields);
    assert!(read.iter().any(is_tested) && read.iter().any(|stage| matches!(stage.exposure, tidegate_model::Exposure::Proven(_))));
    for stage in &read {
        assert_eq!(tidegate_model::Stage::try_from(wire::Stage::from(stage)).as_ref(), Ok(stage));
    }
}

#[test]
fn adaptive_and_manual_gates_are_read() {
    let messages = frozen("adaptive-gates-v1", || made(objects::gate(), |gate| wire::Gate::from(gate).encode_to_vec()));
    let read: Vec<Gate> =
        messages.iter().map(|bytes| Gate::try_from(wire::Gate::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("adaptive-gates-v1", &read);
    for flags in [(false, true), (true, false), (true, true)] {
        assert!(read.iter().any(|gate| (gate.adaptive, gate.manual) == flags), "no sample of {flags:?}");
    }
}

#[test]
fn dismissals_and_held_rollouts_are_read() {
    let messages =
        frozen("adaptive-steps-v1", || made(commands::adaptive_step(), |step| wire::Steer::from(step).encode_to_vec()));
    let read: Vec<ControllerStep> =
        messages.iter().map(|bytes| ControllerStep::try_from(wire::Steer::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("adaptive-steps-v1", &read);
    let has = |is: &dyn Fn(&StepAction) -> bool| read.iter().any(|command| is(&command.step));
    assert!(has(&|step| matches!(step, StepAction::Dismiss(devices) if !devices.is_empty())));
    assert!(has(&|step| *step == StepAction::SetHeld(None)));
    for cause in HeldCause::ALL.into_iter().filter(|cause| *cause != HeldCause::ReportsRefused) {
        assert!(has(&|step| matches!(step, StepAction::SetHeld(Some(held)) if held.cause == cause)), "no sample of {cause:?}");
    }
}

#[test]
fn the_pacing_after_the_last_gate_and_a_typed_hold_are_read() {
    use tidegate_model::{LatePacing, ReleaseId, Rollout, Signal, Timestamp};
    let held =
        Held { signal: Signal::ProvenContact, slice: Some("model corgi".to_owned()), ..Held::new(HeldCause::NoReports, "lost") };
    let pacing = LatePacing {
        since: Timestamp::from_secs(100),
        listed_at: Some(Timestamp::from_secs(200)),
        is_replaced: true,
        trimmed: 7,
    };
    let open_boards = std::collections::BTreeSet::from([String::new(), "pi4".to_owned()]);
    let rollout =
        Rollout { held: Some(held.clone()), late_pacing: Some(pacing), open_boards: open_boards.clone(), ..Rollout::draft() };
    let messages = frozen("late-pacing-v1", || vec![wire::Rollout::from(&rollout).encode_to_vec()]);
    assert_eq!(Rollout::try_from(wire::Rollout::decode(messages[0].as_slice()).unwrap()), Ok(rollout));

    let steps = [
        StepAction::OpenBoards(open_boards),
        StepAction::EndPacing,
        StepAction::TrimRoster { keep: [tidegate_model::DeviceKey::new("d1").unwrap()].into() },
        StepAction::SetHeld(Some(held)),
    ];
    let steps = steps.map(|step| ControllerStep { release: ReleaseId::new("r1").unwrap(), expected_version: 3, step });
    let messages = frozen("late-pacing-steps-v1", || steps.iter().map(|step| wire::Steer::from(step).encode_to_vec()).collect());
    let read = messages.iter().map(|bytes| ControllerStep::try_from(wire::Steer::decode(bytes.as_slice()).unwrap()).unwrap());
    assert_eq!(Vec::from_iter(read), steps);
}

#[test]
fn a_rollout_that_paces_its_stages_is_read() {
    let rollout = Rollout { paces_stages: true, ..Rollout::draft() };
    let messages = frozen("paced-stages-v1", || vec![wire::Rollout::from(&rollout).encode_to_vec()]);
    assert_eq!(Rollout::try_from(wire::Rollout::decode(messages[0].as_slice()).unwrap()), Ok(rollout));
}

#[test]
fn a_failed_test_and_a_hold_that_closes_a_stage_are_read() {
    use tidegate_model::{Evidence, FailedTest, GateTest, Signal};
    let held = Some(Held { signal: Signal::Contact, ..Held::new(HeldCause::NoReports, "lost") });
    let rollout = |test: &GateTest| {
        let failed_test = Some(FailedTest { test: *test, slice: Some("model corgi".to_owned()) });
        Rollout { held: held.clone(), evidence: Evidence { failed_test, ..Evidence::default() }, ..Rollout::draft() }
    };
    let rollouts = Vec::from_iter(GateTest::ALL.iter().map(rollout));
    let messages = frozen("failed-tests-v1", || rollouts.iter().map(|it| wire::Rollout::from(it).encode_to_vec()).collect());
    let read =
        Vec::from_iter(messages.iter().map(|bytes| Rollout::try_from(wire::Rollout::decode(bytes.as_slice()).unwrap()).unwrap()));
    assert!(!read.is_empty() && read.iter().all(|it| rollouts.contains(it)), "{read:?}");
}

#[test]
fn the_held_cause_of_refused_reports_is_read() {
    let held = Held::new(HeldCause::ReportsRefused, "full");
    let messages = frozen("reports-refused-v1", || vec![wire::Held::from(&held).encode_to_vec()]);
    assert_eq!(Held::try_from(wire::Held::decode(messages[0].as_slice()).unwrap()), Ok(held));
}

#[test]
fn the_acknowledgement_of_a_failure_is_read() {
    let messages = frozen("acknowledge-v1", || vec![wire::Command::from(&Command::Acknowledge).encode_to_vec()]);
    assert_eq!(Command::try_from(wire::Command::decode(messages[0].as_slice()).unwrap()), Ok(Command::Acknowledge));
}

/// What a product says of versions came later.
#[test]
fn products_that_say_whether_a_version_identifies_a_release_are_read() {
    let messages = frozen("products-v1", || made(objects::product(), |product| wire::Product::from(product).encode_to_vec()));
    assert_eq!(messages.len(), SAMPLES);
    let read: Vec<Product> =
        messages.iter().map(|bytes| Product::try_from(wire::Product::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("products-v1", &read);
    for said in [None, Some(false), Some(true)] {
        assert!(read.iter().any(|product| product.version_identifies_release == said), "none says {said:?}");
    }
    for product in &read {
        assert_eq!(Product::try_from(wire::Product::from(product)).as_ref(), Ok(product));
    }
}

#[test]
fn the_access_of_products_is_read_and_keeps_its_digest() {
    let products = [Access::Private, Access::Public, Access::PublicByDefault]
        .map(|access| Product { access: Some(access), ..Product::new(ProductId::new("os").unwrap()) });
    let digest = |product: &Product| {
        let document = tidegate_model::Document { spec: Spec::Product(product.clone()), expected_version: None };
        Command::Apply(vec![document]).digest().0.to_vec()
    };
    let messages = frozen("product-access-v9", || {
        products.iter().flat_map(|product| [wire::Product::from(product).encode_to_vec(), digest(product)]).collect()
    });
    assert_eq!(messages.len(), 2 * products.len());
    for (product, sample) in products.iter().zip(messages.chunks(2)) {
        assert_eq!(Product::try_from(wire::Product::decode(&*sample[0]).unwrap()).as_ref(), Ok(product));
        assert_eq!(sample[1], digest(product));
    }
}

/// Default policies of cohorts came later.
#[test]
fn cohorts_with_a_default_policy_are_read() {
    let messages = frozen("cohorts-v1", || made(objects::cohort(), |cohort| wire::Cohort::from(cohort).encode_to_vec()));
    let read: Vec<Cohort> =
        messages.iter().map(|bytes| Cohort::try_from(wire::Cohort::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("cohorts-v1", &read);
    let with = read.iter().filter(|cohort| cohort.default_policy.is_some()).count();
    assert!(0 < with && with < SAMPLES);
}

/// The evidence of verdicts came later, in the log and in store.
#[test]
fn verdicts_with_their_evidence_are_read() {
    let messages = frozen("verdicts-v1", || made(commands::verdict(), |steer| wire::Steer::from(steer).encode_to_vec()));
    let read: Vec<ControllerStep> =
        messages.iter().map(|bytes| ControllerStep::try_from(wire::Steer::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("verdicts-v1", &read);
    let has_evidence = |steer: &&ControllerStep| match &steer.step {
        StepAction::Pass { evidence, .. } | StepAction::Fail { evidence, .. } => !evidence.is_empty(),
        _ => false, // Other steps are no verdicts.
    };
    let with = read.iter().filter(has_evidence).count();
    assert!(0 < with && with < SAMPLES);
    let messages = frozen("rollouts-v1", || made(objects::rollout(), |rollout| wire::Rollout::from(rollout).encode_to_vec()));
    let read: Vec<Rollout> =
        messages.iter().map(|bytes| Rollout::try_from(wire::Rollout::decode(bytes.as_slice()).unwrap()).unwrap()).collect();
    check_text("rollouts-v1", &read);
    assert!(read.iter().any(|rollout| !rollout.evidence.is_empty()));
}

fn a_result(is_carried_out: bool) -> wire::Result {
    let object = Some(wire::ObjectRef { kind: Some(wire::object_ref::Kind::Release("r1".to_owned())) });
    let kind = if is_carried_out {
        wire::result::Kind::Outcome(wire::Outcome {
            config_version: 12,
            objects: vec![wire::ObjectOutcome { object: object.clone(), effect: wire::Effect::Changed.into(), version: 4 }],
            warnings: vec![wire::Warning { code: "POLICY_IGNORED".to_owned(), object, message: "not the latest".to_owned() }],
        })
    } else {
        wire::result::Kind::Rejection(wire::Rejection {
            code: "INVALID_OBJECT".to_owned(),
            object: object.clone(),
            current_version: Some(4),
            fields: vec![wire::FieldViolation {
                document: Some(1),
                field: "stages[0].exposure".to_owned(),
                value: "101".to_owned(),
                rule: "must be 0 to 100".to_owned(),
                object,
            }],
            message: "release r1: stages[0].exposure must be 0 to 100".to_owned(),
        })
    };
    wire::Result { kind: Some(kind) }
}

fn a_request(index: u64, is_carried_out: bool) -> storage::state_record::Kind {
    storage::state_record::Kind::Request(storage::RequestRecord {
        principal: "ops".to_owned(),
        request_id: format!("q{index}"),
        command_digest: vec![1; 32].into(),
        at_ms: 1_700_000_000_000,
        index,
        result: Some(a_result(is_carried_out)),
    })
}

/// One state record of each kind but objects, which have samples of their own.
fn records() -> Vec<storage::state_record::Kind> {
    use storage::state_record::Kind;
    vec![
        Kind::Meta(storage::StateMeta {
            format: 1,
            min_reader: 1,
            cluster_id: vec![2; 16].into(),
            epoch: 3,
            version_base: 1 << 32,
            applied_index: 40,
            config_version: (1 << 32) + 39,
            log_time_ms: 1_700_000_000_000,
            auth_epoch: 5,
            audit_count: 6,
            change_floor: 7,
            catalog_digest: vec![8; 32].into(),
            audit_head: vec![9; 32].into(),
            bare_signatures: true,
        }),
        Kind::Settings(storage::Settings {
            version: 2,
            history_versions_max: 100,
            audit_records_max: 1_000_000,
            cluster_version: 1,
        }),
        Kind::Token(storage::Token {
            name: "ci".to_owned(),
            sha256: vec![3; 32].into(),
            role: wire::Role::Operate.into(),
            version: 1,
            auth_epoch: 5,
        }),
        a_request(11, true),
        a_request(12, false),
        Kind::Change(storage::ChangeRecord {
            config_version: 39,
            objects: vec![wire::ObjectRef { kind: Some(wire::object_ref::Kind::Bundle("b1".to_owned())) }],
        }),
    ]
}

#[test]
fn state_records_of_the_first_format_are_read() {
    let messages = frozen("records-v1", || {
        let mut pieces = Vec::new();
        for kind in records() {
            let record = storage::StateRecord { kind: Some(kind) };
            write_record(&record, |piece| {
                pieces.push(piece.to_vec());
                Ok::<_, ()>(())
            })
            .unwrap();
        }
        pieces
    });
    let mut reader = RecordReader::new();
    let read: Vec<_> = messages.iter().filter_map(|piece| reader.read(piece).unwrap()).collect();
    reader.finish().unwrap();
    assert_eq!(read, records());
}

#[test]
fn journal_rows_of_the_first_format_are_read() {
    let removed = wire::ObjectRef { kind: Some(wire::object_ref::Kind::Hold("h1".to_owned())) };
    let history = storage::HistoryRow {
        index: 40,
        config_version: 39,
        at_ms: 1_700_000_000_000,
        principal: "ops".to_owned(),
        request_id: "q1".to_owned(),
        change: Some(wire::Change { kind: Some(wire::change::Kind::Remove(removed.clone())) }),
        version: 3,
    };
    let audit = |result| storage::AuditRow {
        index: 40,
        number: 6,
        at_ms: 1_700_000_000_000,
        principal: "ops".to_owned(),
        request_id: "q1".to_owned(),
        action: "delete hold h1".to_owned(),
        reason: Some("lifted".to_owned()),
        command_digest: vec![1; 32].into(),
        result: Some(result),
        replayed: true,
        objects: vec![removed.clone()],
        head: vec![9; 32].into(),
    };
    let carried_out = audit(storage::audit_row::Result::ConfigVersion(39));
    let refused = audit(storage::audit_row::Result::Refused("IN_USE".to_owned()));
    let messages = frozen("journal-v1", || vec![history.encode_to_vec(), carried_out.encode_to_vec(), refused.encode_to_vec()]);
    let [first, second, third] = messages.as_slice() else { panic!("three rows were frozen, not {}", messages.len()) };
    let page = storage::JournalPage { history: vec![history.clone()], audit: vec![carried_out.clone(), refused.clone()] };
    assert_eq!(storage::JournalPage::decode(&frozen("journal-page-v1", || vec![page.encode_to_vec()])[0][..]), Ok(page));
    assert_eq!(storage::HistoryRow::decode(first.as_slice()), Ok(history));
    assert_eq!(storage::AuditRow::decode(second.as_slice()), Ok(carried_out));
    assert_eq!(storage::AuditRow::decode(third.as_slice()), Ok(refused));
}
