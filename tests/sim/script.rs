//! Generates a client's writes: successive releases of one cohort, with random operator actions. Clients share the product, but
//! each has its own cohort and so knows every command that its releases received.

use prost::Message as _;
use tidegate_proto::types::v1 as types;
use tidegate_proto::types::v1::document::Spec;
use tidegate_proto::types::v1::transition::Verb;

use crate::seams::SimRng;

/// The one product of a run.
pub const PRODUCT: &str = "os";
/// Devices that check, per cohort.
pub const DEVICES: u64 = 40;

/// The cohort of a client.
pub fn cohort(client: u64) -> String {
    format!("c{client}")
}

/// A release of a client's cohort.
pub fn release(client: u64, number: u64) -> String {
    format!("r{client}-{number}")
}

/// A device of a client's cohort.
pub fn device(client: u64, number: u64) -> String {
    format!("d{client}-{number}")
}

/// How a write affects the offers of a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Once acknowledged, the release is not offered any more.
    Stops(String),
    /// From now on it may be offered again.
    Resumes(String),
    /// Neither.
    Other,
}

/// A command under its request id.
#[derive(Clone, Debug)]
pub struct ScriptedWrite {
    pub request_id: String,
    /// A `types.v1.Command`.
    pub command: Vec<u8>,
    pub effect: Effect,
    /// Later writes depend on it, so it is never abandoned.
    pub is_required: bool,
}

/// The write generator of one client.
pub struct Script {
    client: u64,
    rng: SimRng,
    writes: u64,
    /// Number of the newest release.
    pub release: u64,
    next: Next,
}

enum Next {
    Setup,
    Draft,
    Publish,
    Move { left: u64 },
}

impl Script {
    pub fn new(client: u64, rng: SimRng) -> Self {
        Self { client, rng, writes: 0, release: 0, next: Next::Setup }
    }

    pub fn next(&mut self) -> ScriptedWrite {
        self.writes += 1;
        let (op, effect) = match self.next {
            Next::Setup => {
                self.next = Next::Draft;
                (apply(self.initial_objects()), Effect::Other)
            }
            Next::Draft => {
                self.next = Next::Publish;
                self.release += 1;
                (apply(self.draft()), Effect::Other)
            }
            Next::Publish => {
                self.next = Next::Move { left: 2 + self.rng.below(6) };
                let verb = Verb::Publish(types::Publish { supersede: true, insert_unphased: false });
                (self.transition(verb), Effect::Resumes(self.current()))
            }
            Next::Move { left } => {
                self.next = if left > 1 { Next::Move { left: left - 1 } } else { Next::Draft };
                self.random_action()
            }
        };
        let command = types::Command { op: Some(op) }.encode_to_vec();
        let request_id = format!("w{}-{}", self.client, self.writes);
        ScriptedWrite { request_id, command, effect, is_required: self.writes == 1 }
    }

    fn current(&self) -> String {
        release(self.client, self.release)
    }

    fn transition(&self, verb: Verb) -> types::command::Op {
        let transition = types::Transition { release: self.current(), verb: Some(verb), ..types::Transition::default() };
        types::command::Op::Transition(transition)
    }

    fn random_action(&mut self) -> (types::command::Op, Effect) {
        let (stops, resumes) = (Effect::Stops(self.current()), Effect::Resumes(self.current()));
        match self.rng.below(16) {
            0..4 => (self.transition(Verb::Pause(types::Unit {})), stops),
            4..7 => (self.transition(Verb::Resume(types::Resume { acknowledge: true })), resumes),
            7..9 => (self.transition(Verb::Advance(types::Advance::default())), Effect::Other),
            9 => (self.transition(Verb::Disable(types::Unit {})), stops),
            10 => (self.transition(Verb::Enable(types::Unit {})), resumes),
            11 => (self.transition(Verb::Withdraw(types::Withdraw::default())), stops),
            12 => (self.transition(Verb::Complete(types::Unit {})), Effect::Other),
            // Very different payload sizes exercise segment rotation, byte limits and split packets.
            13 => (apply(self.registered(200)), Effect::Other),
            _ => (apply(self.registered(1)), Effect::Other),
        }
    }

    /// The product, the cohort and a completed first release.
    fn initial_objects(&self) -> Vec<Spec> {
        let product = types::Product {
            id: PRODUCT.into(),
            version_scheme: types::VersionScheme::Semver.into(),
            allow_unregistered: true,
            ..types::Product::default()
        };
        let cohort = types::Cohort {
            id: cohort(self.client),
            product: PRODUCT.into(),
            default_policy: Some(all_at_once()),
            ..types::Cohort::default()
        };
        let mut specs = vec![Spec::Product(product), Spec::Cohort(cohort)];
        specs.extend(self.release_of(0));
        specs
    }

    fn release_of(&self, number: u64) -> [Spec; 2] {
        let (bundle, version) = (format!("b{}-{number}", self.client), Some(format!("1.{number}.0")));
        let notes = "n".repeat(usize::try_from(self.rng.below(2_000)).expect("small"));
        [
            Spec::Bundle(types::Bundle {
                id: bundle.clone(),
                product: PRODUCT.into(),
                version: version.clone(),
                ..types::Bundle::default()
            }),
            Spec::Release(types::ReleaseSpec {
                id: release(self.client, number),
                product: PRODUCT.into(),
                cohort: cohort(self.client),
                bundle,
                version,
                notes,
                adopt: number == 0,
                ..types::ReleaseSpec::default()
            }),
        ]
    }

    /// The next release with stages of its own.
    fn draft(&self) -> Vec<Spec> {
        let stage = |name: &str, share_ppm: u32| {
            let share = types::Percent { share_ppm, basis: types::Basis::Hash.into() };
            let exposure = types::Exposure { kind: Some(types::exposure::Kind::Percent(share)) };
            types::Stage { name: name.into(), exposure: Some(exposure), ..types::Stage::default() }
        };
        let first = u32::try_from(self.rng.below(900_000)).expect("below a million");
        let mut stages = vec![stage("some", first), stage("all", 1_000_000)];
        // The controller advances half of the releases.
        let is_steered = self.rng.below(2) == 0;
        if is_steered {
            let bake_ms = 200 + self.rng.below(1_500);
            stages[0].gate = Some(types::Gate { bake_ms, allow_empty: true, ..types::Gate::default() });
        }
        let policy = types::Policy { release: self.current(), stages, auto_complete: is_steered, ..types::Policy::default() };
        self.release_of(self.release).into_iter().chain([Spec::Policy(policy)]).collect()
    }

    fn registered(&self, count: u64) -> Vec<Spec> {
        let device = |number| {
            Spec::Device(types::Device {
                key: device(self.client, number),
                product: PRODUCT.into(),
                cohort: Some(cohort(self.client)),
                security_epoch: self.rng.below(2),
                ..types::Device::default()
            })
        };
        let first = self.rng.below(DEVICES);
        (first..first + count).map(device).collect()
    }
}

/// The encoded command for a ready bundle with one hosted file.
pub fn hosted_bundle(id: &str, data: &[u8]) -> Vec<u8> {
    let sha256 = tidegate_store::ContentId::of(data).to_string();
    let url = Some(format!("{}{sha256}", tidegate_model::PAYLOADS));
    let artifact = types::Artifact { name: "image".into(), size: data.len() as u64, sha256, url, ..types::Artifact::default() };
    let bundle = types::Bundle { id: id.into(), product: PRODUCT.into(), artifacts: vec![artifact], ..types::Bundle::default() };
    types::Command { op: Some(apply(vec![Spec::Bundle(bundle)])) }.encode_to_vec()
}

fn apply(specs: Vec<Spec>) -> types::command::Op {
    let documents = specs.into_iter().map(|spec| types::Document { expected_version: None, spec: Some(spec) }).collect();
    types::command::Op::Apply(types::Apply { documents })
}

fn all_at_once() -> types::DefaultPolicy {
    types::DefaultPolicy { stages: vec![(&tidegate_model::Stage::everybody()).into()], ..types::DefaultPolicy::default() }
}
