//! A program written against the SDK of commit 411c108. Frozen: if it stops compiling, fix the SDK, not this file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidegate_client::{self as sdk, Client, Consistency, Run, admin::v1 as admin, device::v1 as device, edge::v1 as edge};
use tidegate_eligibility::{self as eligibility, Reason, Request, Snapshot, Stamp};
use tidegate_model::*;
use tidegate_platform::Platform;

type Fallible<T = ()> = Result<T, Box<dyn std::error::Error>>;

const NOW: Timestamp = Timestamp::from_secs(1_767_268_800);

/// Runs everything that needs no cluster.
pub fn main() -> Fallible {
    let specs = specs()?;
    assert_eq!(specs.iter().map(Spec::kind).collect::<BTreeSet<_>>().len(), 10);
    let mut catalog = Catalog::default();
    for spec in &specs {
        assert_eq!(spec.validate(), []);
        assert_eq!(spec.validate_versions(VersionScheme::SemVer), []);
        let object = object(spec.clone())?;
        let name: ObjectRef = spec.reference(&Principal::new("ops")?);
        assert_eq!(ObjectRef::parse(name.kind(), &name.id())?, object.reference());
        assert_eq!((object.wanted().kind(), object.version(), object.created().seq), (spec.kind(), 1, 0));
        assert_eq!(catalog.apply(&CatalogChange::Put(object.clone())), None);
        assert_eq!(catalog.get(&name), Some(object));
    }
    assert_eq!((catalog.len(), catalog.releases().len()), (specs.len(), 2));
    decisions(&catalog)?;
    values()?;
    let commands = commands()?;
    assert_eq!(commands.iter().map(Command::digest).collect::<BTreeSet<Digest>>().len(), commands.len());
    assert_eq!(commands.iter().filter(|command| command.only_stops()).count(), 5);
    assert!(commands.iter().any(|command| matches!(command, Command::ControllerStep(_))));
    assert_eq!(options()?.endpoints[0].authority(), "127.0.0.1:7501");
    assert!(matches!(sdk::Options::new(&["http://a:1", "https://a:1"]), Err(sdk::OptionsError::MixedSchemes)));
    let attempt = sdk::Attempt { endpoint: "a:1".to_owned(), reason: "down".to_owned() };
    assert_eq!(describe(&sdk::Error::Unreachable(vec![attempt])), "UNREACHABLE a:1");
    Ok(())
}

fn set(values: &[&str]) -> BTreeSet<String> {
    values.iter().map(|value| value.to_string()).collect()
}

fn specs() -> Fallible<Vec<Spec>> {
    let os = ProductId::new("os")?;
    let product = Product {
        id: os.clone(), version_scheme: VersionScheme::SemVer, allow_unregistered: true,
        default_cohort: Some(CohortId::new("stable")?), max_staleness: Some(Span::from_secs(30)),
        required_attestations: BTreeSet::from([AttestationKind::new("qa")?]), poll_interval: Some(Span::from_secs(600)),
        trusted_keys: BTreeSet::new(), client_phased: false, active_window: Product::ACTIVE_WINDOW_DEFAULT,
        retry: Some(Retry { limit: 3, backoff: Span::from_days(1) }), flatten_reasons: false,
        version_identifies_release: Some(true), protocols: BTreeSet::from([Protocol::Ddi]), gateway_token_sha256: None,
    };
    assert!(ObjectSpec::validate(&product).is_empty() && product.validate().is_empty());
    assert_eq!(ObjectBody::reference(&product), product.target(&Principal::new("ops")?));
    let default_policy = DefaultPolicy {
        stages: vec![Stage::everybody()], on_gate_fail: OnGateFail::Withdraw, auto_complete: true,
        interactive_bypasses_phase: false, critical_ignores_domains: false,
    };
    let cohort = Cohort {
        id: CohortId::new("stable")?, product: os.clone(), rules: vec![selector()], entry_release: None, follows: None,
        fixed_salt: Some(Salt([7; 16])), default_policy: Some(default_policy),
    };
    let device = Device {
        key: DeviceKey::new("retired")?, product: os.clone(), cohort: None,
        attributes: Attributes::from([("region".to_owned(), "eu".to_owned())]), tags: set(&["lab"]),
        state: DeviceState::Decommissioned, security_epoch: 0, token_sha256: None,
    };
    let window = Window { cron: "0 2 * * *".to_owned(), duration: Span::from_secs(3_600), timezone: Some("UTC".to_owned()) };
    assert!(eligibility::window_is_readable(&window) && eligibility::window_fault(&window).is_none());
    let hold = HoldSpec {
        id: HoldId::new("night")?, product: os.clone(), scope: HoldScope::Device(DeviceKey::new("held")?),
        kind: HoldKind::Window, release: None, bundle: None, from: Some(NOW), until: None, window: Some(window),
        critical_pierces: false, reason: "business hours".to_owned(),
    };
    let pin = OverrideSpec {
        id: OverrideId::new("pin")?, product: os, target: OverrideTarget::Devices(BTreeSet::from([DeviceKey::new("pinned")?])),
        bundle: BundleId::new("b2")?, starts_at: Some(NOW), ends_at: None, force: true, allow_downgrade: false,
    };
    let exclusion = Exclusion {
        id: ExclusionId::new("pairs")?, key: "region".to_owned(), groups: vec![set(&["eu", "us"])], scope: ExclusionScope::Global,
    };
    let attestation =
        AttestationSpec { bundle: BundleId::new("b2")?, kind: AttestationKind::new("qa")?, by: None, evidence: "run 7".to_owned() };
    Ok(vec![
        Spec::Product(product), Spec::Cohort(cohort), Spec::Bundle(bundle(1)?), Spec::Bundle(bundle(2)?),
        Spec::Release(Box::new(release(1, Some(ReleaseId::new("r2")?))?)), Spec::Release(Box::new(release(2, None)?)),
        Spec::Policy(policy()?), Spec::Device(device), Spec::Hold(hold), Spec::Override(pin), Spec::Exclusion(exclusion),
        Spec::Attestation(attestation),
    ])
}

fn selector() -> Selector {
    Selector {
        attributes: BTreeMap::from([("region".to_owned(), set(&["eu", "us"]))]), tags_any_of: set(&[]), tags_all_of: set(&[]),
        tags_none_of: set(&["lab"]), devices: BTreeSet::new(), ..Default::default()
    }
}

fn bundle(number: u32) -> Fallible<Bundle> {
    let sha256 = "ab".repeat(32);
    let artifact = Artifact {
        name: "image".to_owned(), size: 1_024, url: Some(format!("{PAYLOADS}{sha256}")), sha256, base_sha256: None,
        digests: Digests { md5: Some("ab".repeat(16)), sha1: None, sha512: None, ..Default::default() },
        signature: None, platform: Some("linux-x86_64".to_owned()),
    };
    assert!(artifact.is_kept() && artifact.has_more());
    assert_eq!(Protocol::Ddi.missing(&artifact), ["sha1"]);
    let requires = Requirement {
        attributes: BTreeMap::new(), os_min: Some(DottedVersion::parse("12")?), os_max: None,
        frameworks: vec![Framework { name: "gui".to_owned(), min: DottedVersion::parse("5")? }], ..Default::default()
    };
    Ok(Bundle {
        id: BundleId::new(&format!("b{number}"))?, product: ProductId::new("os")?, version: None, artifacts: vec![artifact],
        requires, provides: vec![Provides { name: "gui".to_owned(), version: DottedVersion::parse("6.1")? }], security_epoch: 0,
        state: BundleState::Ready, signatures: vec![Signature { key: "k1".to_owned(), signature: Some("c2ln".to_owned()) }],
    })
}

fn release(number: u32, next: Option<ReleaseId>) -> Fallible<ReleaseSpec> {
    Ok(ReleaseSpec {
        id: ReleaseId::new(&format!("r{number}"))?, product: ProductId::new("os")?, cohort: CohortId::new("stable")?,
        bundle: BundleId::new(&format!("b{number}"))?, version: Some(VersionText::new(&format!("{number}.0.0"))?),
        version_requirement: Some(">=0.1".to_owned()), required: false, disabled: None, dead_end: false,
        requirement: Default::default(), urgency: Urgency::CriticalBelow(VersionText::new("0.5.0")?),
        install_mode: InstallMode::Ask { auto_from: Some(VersionText::new("1.0.0")?) }, published_at: None,
        notes: String::new(), previous: BTreeSet::new(), next, adopt: true, replace: false,
    })
}

fn policy() -> Fallible<Policy> {
    let (share, day) = (Ppm::new(100_000)?, Span::from_days(1));
    let gate = Gate {
        bake: day, min_sample: 10, max_failure_share: Some(share), max_failures: Some(3), min_success_share: Some(share),
        approvals: 1, allow_empty: false, fail_on_new_problem: true, deadline: Some(day), isolate: vec!["model".to_owned()],
        sequential_test: Some(SequentialTest { tolerate: Ppm::new(10_000)?, stop: share }), site: None, ..Default::default()
    };
    let domains =
        Domains { key: "region".to_owned(), values: vec!["eu".to_owned()], order: DomainOrder::Listed, parallel: 1, gate_each: true };
    let exposures = [
        Exposure::Tags(set(&["canary"])), Exposure::Count(5), Exposure::Percent { share, basis: Basis::Hash },
        Exposure::Proven(Proven { first: 5, factor: 2, soak: day }), Exposure::Ramp(Ramp::Apple),
        Exposure::Ramp(Ramp::Steps(vec![RampStep { offset: Span::ZERO, share }])),
        Exposure::Ramp(Ramp::Groups { groups: 7, interval: day }), Exposure::Ramp(Ramp::Linear { from: share, duration: day }),
        Exposure::All,
    ];
    let stages = exposures.into_iter().enumerate().map(|(index, exposure)| Stage {
        name: format!("s{index}"), selector: selector(), exposure, domains: Some(domains.clone()), gate: Some(gate.clone()),
    });
    Ok(Policy {
        release: ReleaseId::new("r2")?, trigger: Trigger::At(NOW), stages: stages.collect(), on_gate_fail: OnGateFail::Pause,
        auto_complete: true, interactive_bypasses_phase: false, critical_ignores_domains: false,
    })
}

fn stored<T: StoredBody>(body: T) -> Object {
    T::into_object(Arc::new(Stored { version: 1, created: Created { config_version: 1, seq: 0 }, body }))
}

/// The object that a cluster would store for a spec.
fn object(spec: Spec) -> Fallible<Object> {
    let author = Principal::new("ops")?;
    Ok(match spec {
        Spec::Product(body) => stored(body),
        Spec::Cohort(body) => stored(body),
        Spec::Bundle(body) => stored(body),
        Spec::Policy(body) => stored(body),
        Spec::Device(body) => stored(body),
        Spec::Exclusion(body) => stored(body),
        Spec::Release(spec) => stored(Release {
            id: spec.id, product: spec.product, cohort: spec.cohort, bundle: spec.bundle, version: spec.version,
            version_requirement: spec.version_requirement, required: false, disabled: false, dead_end: false,
            requirement: spec.requirement, urgency: spec.urgency, install_mode: spec.install_mode, published_at: None,
            notes: spec.notes, consents: BTreeSet::new(), place: GraphPlacement::Latest, linked: true, next: spec.next,
            rollout: Rollout { state: RolloutState::Completed, was_completed: true, salt: Some(Salt([7; 16])), ..Rollout::draft() },
        }),
        Spec::Hold(HoldSpec { id, product, scope, kind, release, bundle, until, window, critical_pierces, reason, .. }) => {
            stored(Hold { id, product, scope, kind, release, bundle, from: NOW, until, window, critical_pierces, reason, author })
        }
        Spec::Override(OverrideSpec { id, product, target, bundle, ends_at, force, allow_downgrade, .. }) => {
            stored(Override { id, product, target, bundle, starts_at: NOW, ends_at, force, allow_downgrade })
        }
        Spec::Attestation(AttestationSpec { bundle, kind, evidence, .. }) => {
            stored(Attestation { bundle, kind, by: author, at: NOW, evidence })
        }
        _ => return Err("unknown kind".into()),
    })
}

struct Phone;

impl DeviceFacts for Phone {
    fn key(&self) -> Option<&str> { Some("phone") }
    fn attribute(&self, name: &str) -> Option<&str> { (name == "region").then_some("eu") }
    fn has_tag(&self, _tag: &str) -> bool { false }
}

struct Trace<'s>(Vec<eligibility::Entry<'s>>);

impl<'s> eligibility::TraceSink<'s> for Trace<'s> {
    fn record(&mut self, entry: eligibility::Entry<'s>) { self.0.push(entry); }
}

fn decisions(catalog: &Catalog) -> Fallible {
    let stamp = Stamp { config_version: 1, epoch: 1, applied_index: 1, ..Default::default() };
    let changes: Vec<CatalogChange> = catalog.objects().map(CatalogChange::Put).collect();
    let snapshot = eligibility::compile(&Snapshot::empty(), catalog, &changes, stamp);
    assert_eq!((snapshot.digest(), snapshot.stamp()), (Snapshot::of(catalog, stamp).catalog().digest(), stamp));
    let request = Request {
        product: "os", device: Some("phone"), release: None, bundle: None, version: Some("1.0.0"),
        attributes: &[("os", "14"), ("framework.gui", "6")], tags: &["beta"], mode: eligibility::Mode::Background,
        security_epoch: None, min_config_version: Some(1), group: None, pending: None, ..Default::default()
    };
    let decision: eligibility::Decision<'_> = eligibility::decide(&snapshot, &request, NOW).public();
    let target: eligibility::Target<'_> = decision.target.ok_or("no offer")?;
    assert_eq!((decision.reason, target.release.map(ReleaseId::as_str)), (Reason::OfferLatest, Some("r2")));
    assert_eq!((target.bundle.id.as_str(), target.version.map(VersionText::as_str)), ("b2", Some("2.0.0")));
    assert_eq!((decision.urgency.as_str(), decision.install_mode.as_str()), ("normal", "auto"));
    assert_eq!((decision.source, decision.retry_after), (Some(eligibility::Source::Release), Span::from_secs(600)));
    assert_eq!(eligibility::decide_plain(&snapshot, &request, NOW), decision);
    for (key, code) in [("retired", "DEVICE_DECOMMISSIONED"), ("held", "HOLD_WINDOW"), ("pinned", "OFFER_OVERRIDE")] {
        let reason = eligibility::decide(&snapshot, &Request { device: Some(key), ..request }, NOW).reason;
        assert_eq!((reason.as_str(), Some(reason)), (code, Reason::parse(code)));
    }
    let mut trace = Trace(Vec::new());
    assert_eq!(eligibility::decide_traced(&snapshot, &request, NOW, &mut trace), decision);
    assert_eq!(trace.0.last().and_then(eligibility::Entry::code), Some(Reason::OfferLatest));
    assert!(eligibility::explain(&decision, &trace.0)[0].starts_with("OFFER_LATEST"));
    let membership = eligibility::Membership::of(catalog, snapshot.product("os").ok_or("no product")?);
    assert_eq!(membership.cohort(None, &Phone).map(CohortId::as_str), Some("stable"));
    assert!(eligibility::copies(catalog, &ReleaseId::new("r2")?).is_empty() && eligibility::copies_of_paused(catalog).is_empty());
    Ok(())
}

fn values() -> Fallible {
    use eligibility::spelling::{self, Tidy};
    assert!(selector().matches(&Phone) && selector().tidied().is_tidy());
    assert_eq!((spelling::plain(" eu\n").as_str(), spelling::attribute_name("Model")), ("eu", "model"));
    let position: Position = Salt::from_hex("000102030405060708090a0b0c0d0e0f")?.position("dev-0001");
    assert!(position.smallest_share().get() == 406_038 && Ppm::EVERYBODY.admits(position));
    assert_eq!(Ramp::Apple.admitted_from(NOW, Some(position)), Some(NOW.plus(Span::from_days(5))));
    assert_eq!(format!("{NOW} {}", Span::from_millis(90_000)), "2026-01-01T12:00:00Z 1m30s");
    let version = Version::read(VersionScheme::SemVer, "v1.2").ok_or("no version")?;
    assert!(version.is_below(&Version::parse(VersionScheme::SemVer, "1.10.0")?));
    assert!(VersionRequirement::parse(VersionScheme::SemVer, "^1")?.accepts(&version));
    assert!(matches!(ProductId::new("no id"), Err(Invalid { field, value, .. }) if field == "id" && value == "no id"));
    assert!(Role::Admin.includes(Role::Backup) && HoldKind::Freeze.is_hard());
    Ok(())
}

fn commands() -> Fallible<Vec<Command>> {
    let release = ReleaseId::new("r2")?;
    let verbs = [
        Verb::Publish { supersede: false, insert_unphased: false }, Verb::Pause, Verb::Resume { acknowledge: true },
        Verb::Withdraw { revert_to: Some(ReleaseId::new("r1")?), revert_share: Ppm::EVERYBODY, open_barrier: false },
        Verb::Complete, Verb::Advance { domain: None }, Verb::Approve { by: None, device: None }, Verb::Discard, Verb::Disable,
        Verb::Enable, Verb::Clear { device: DeviceKey::new("phone")? },
        Verb::Promote { to: CohortId::new("lts")?, new_id: None, keep_version: true },
    ];
    let transition = |verb| Transition { release: release.clone(), expected_version: Some(1), reason: None, verb };
    let mut commands = Vec::from(verbs.map(transition).map(Command::Transition));
    let evidence = Evidence { stage: Outcomes { attempted: 2, failed: 1, ..Default::default() }, ..Default::default() };
    let step = StepAction::Fail { domain: None, reason: LATE_TROUBLE.to_owned(), evidence };
    commands.extend([
        Command::Apply(documents()?),
        Command::Batch(Vec::new()),
        Command::Delete(Delete { object: ObjectRef::Policy(release.clone()), expected_version: None }),
        Command::Settings(SettingsChange { cluster_version: Some(5), ..Default::default() }),
        Command::Token(TokenChange { name: Principal::new("ci")?, grant: Some((Digest([1; 32]), Role::Operate)) }),
        Command::ControllerStep(ControllerStep { release, expected_version: 1, step }),
    ]);
    Ok(commands)
}

fn documents() -> Fallible<Vec<Document>> {
    Ok(specs()?.into_iter().map(|spec| Document { spec, expected_version: Some(0) }).collect())
}

fn options() -> Result<sdk::Options, sdk::OptionsError> {
    let endpoints = vec![sdk::Endpoint::parse("http://127.0.0.1:7501")?];
    Ok(sdk::Options { endpoints, token: Some(sdk::Token::new("secret")?), deadline: Duration::from_secs(5) })
}

fn describe(error: &sdk::Error) -> String {
    let detail = match error {
        sdk::Error::Refused(refusal) => format!("{} {:?}", refusal.message, refusal.current_version),
        sdk::Error::UnknownOutcome { request_id, detail, .. } => format!("{request_id:?} {detail}"),
        sdk::Error::Unreachable(attempts) => attempts[0].endpoint.clone(),
        sdk::Error::Answer(detail) => detail.clone(),
        _ => error.to_string(),
    };
    format!("{} {detail}", error.code())
}

// The rest is only compiled.

/// Calls can be spawned on a multi-threaded runtime.
fn spawnable(client: Client) -> impl Future<Output = Result<(), sdk::WatchError>> + Send + 'static {
    async move {
        let mut tail: sdk::EventTail = client.tail_events(0, Default::default());
        let _: (Vec<admin::RecordedEvent>, u64) = (tail.next().await?, tail.position());
        let from = sdk::WatchPosition { epoch: 0, config_version: 0, ..Default::default() };
        let mut watch: sdk::Watch = client.watch(from, sdk::Filter { kinds: vec![ObjectKind::Release], ..Default::default() });
        let changes: sdk::Changes = watch.next().await?;
        let _: (Vec<CatalogChange>, bool) = (changes.changes, changes.place == watch.place());
        client.apply(&[], &client.request_id(), Run::Dry).await?;
        Ok(())
    }
}

async fn catalog_calls(product: &ProductId, release: &ReleaseId, name: &ObjectRef, transition: &Transition) -> Fallible {
    let platform = Platform::system();
    let client = Client::new(options()?, &platform, platform.network.clone());
    let client: Client = client.with_options(client.options().clone());
    let id: RequestId = client.request_id();
    client.wait_ready(Duration::from_secs(10)).await?;
    let written: sdk::Written = client.apply(&documents()?, &id, Run::Commit).await?;
    let _: (u64, Vec<sdk::ObjectOutcome>, Vec<sdk::Warning>) = (written.config_version, written.objects, written.warnings);
    let _: sdk::Written = client.batch(&commands()?, &id, Run::Dry).await?;
    let _: sdk::Written = client.delete(name, Some(1), &id).await?;
    let moved: sdk::Moved = client.transition(transition, &id).await?;
    let _: (u64, Option<RolloutState>, sdk::Written) = (moved.version, moved.state, moved.written);
    let read: sdk::Read<Object> = client.get(name, Consistency::Linearizable).await?;
    let _: (u64, u64) = (read.config_version, each_kind!(Object, read.value, stored => stored.version));
    let _: Vec<Object> = client.list(ObjectKind::Bundle, Some(product), Consistency::Local).await?.value;
    let _: Vec<Object> = client.export(None, Default::default()).await?.value;
    let _: Vec<sdk::storage::v1::HistoryRow> = client.history(name, 10).await?;
    let _: Vec<sdk::storage::v1::AuditRow> = client.audit(Some("ci"), 10).await?;
    let status: sdk::RolloutStatus = client.rollout_status(release, Consistency::Local).await?.value;
    let _: (Object, Option<u32>, Option<admin::RolloutProgress>) = (status.release, status.share_ppm, status.progress);
    let local: sdk::LocalSnapshot = client.snapshot(&[product.clone()]).await?;
    let now: Timestamp = local.decision_time(platform.clock.wall_ms(), platform.clock.boot());
    let _: sdk::eligibility::Decision<'_> = local.decide(&Request { product: "os", ..Default::default() }, now);
    let _: (Option<Duration>, &Snapshot) = (local.staleness(platform.clock.boot()), local.snapshot());
    Ok(())
}

async fn fleet_calls(client: &Client, product: &ProductId, release: &ReleaseId, key: &DeviceKey) -> Fallible {
    let local = Consistency::Local;
    let check = device::CheckRequest { product: "os".to_owned(), device: Some("phone".to_owned()), ..Default::default() };
    let checked: sdk::Checked = client.check(&check, Some(NOW)).await?;
    let _: (bool, String, Option<String>) = (checked.decision.eligible, checked.decision.reason, checked.decision.target_release);
    let _: device::CheckResponse = client.ask_as_device(&check).await?;
    let _: admin::CheckFleetResponse = client.check_fleet("os", &[check], &[NOW], local).await?;
    let kind = device::InstallEventKind::Succeeded.into();
    let event = device::InstallEvent { event_id: "e1".to_owned(), device: "phone".to_owned(), kind, ..Default::default() };
    let _: u32 = client.report_as_device(vec![event.clone()]).await?.accepted;
    let _: u32 = client.record_install_events(vec![event]).await?.duplicates;
    let filter = admin::EventFilter { product: Some("os".to_owned()), ..Default::default() };
    let _: sdk::Events = client.events(Some(0), &filter, 100, local).await?;
    let _: Vec<admin::RecordedEvent> = client.newest_events(&filter, 10).await?.events;
    let filter = sdk::DeviceFilter { runs: Some(release.clone()), ..Default::default() };
    let _: Vec<admin::KnownDevice> = client.known_devices(product, &filter, 10, local).await?;
    let _: admin::KnownDevice = client.known_device(product, key, local).await?;
    let _: admin::CountVersionsResponse = client.versions(product, Some("region"), Some(NOW), local).await?;
    let _: admin::CountOutcomesResponse = client.outcomes(release, Some("region"), local).await?;
    let _: Vec<admin::RebootGroup> = client.reboots().await?;
    client.set_reboot_slots("default", 2).await?;
    client.release_reboot("default", "phone").await?;
    Ok(())
}

async fn file_calls(client: &Client) -> Fallible {
    let client: Client = client.for_files();
    let list = admin::PieceList { sha256: vec![0; 32].into(), size: sdk::PIECE_BYTES.into(), ..Default::default() };
    let _: Vec<u32> = client.begin_upload(&list).await?;
    client.put_piece(&admin::PutPieceRequest { data: vec![0].into(), ..Default::default() }).await?;
    let _: bool = client.finish_upload(&list).await?.ready;
    let _: Vec<u64> = client.payload("ab").await?.nodes;
    let _: edge::FetchPieceListResponse = client.piece_list([0; 32]).await?;
    let _: edge::FetchPieceResponse = client.piece(&edge::FetchPieceRequest::default()).await?;
    Ok(())
}

async fn cluster_calls(client: &Client, name: &Principal, id: &RequestId) -> Fallible {
    let _: bool = client.cluster_status().await?.ready;
    let _: Vec<admin::WebhookStatus> = client.webhooks().await?;
    let _: admin::InitResponse = client.cluster_init(&["a:7601".to_owned()]).await?;
    let _: admin::JoinResponse = client.cluster_join("b:7601").await?;
    let _: admin::AddLearnerResponse = client.cluster_add_learner("c:7601").await?;
    client.cluster_promote(3).await?;
    client.cluster_remove(3).await?;
    let _: u64 = client.cluster_transfer_leader(Some(2)).await?;
    let _: admin::VerifyResponse = client.cluster_verify().await?;
    let mut backup: sdk::Backup = client.cluster_backup().await?;
    let _: Option<Vec<u8>> = backup.next().await?;
    let _: admin::GetSettingsResponse = client.cluster_settings(Consistency::Local).await?;
    let _: admin::UpdateSettingsResponse = client.cluster_update_settings(&SettingsChange::default(), id).await?;
    let _: admin::PutTokenResponse = client.put_token(name, Role::Read, &Digest([1; 32]), id).await?;
    let _: admin::RevokeTokenResponse = client.revoke_token(name, id).await?;
    let _: admin::ListTokensResponse = client.tokens().await?;
    Ok(())
}
