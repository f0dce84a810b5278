//! Generates requests for a catalog, with one class for each outcome of a decision.

use tidegate_eligibility::{Mode, Reason, Request, Snapshot, decide};

use crate::catalog::World;
use crate::objects::{self, NOW};
use crate::rng::Rng;

/// The outcome of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The ramp admits the device to the latest release.
    Offer,
    /// The device has the latest release. This is the most common outcome.
    UpToDate,
    /// A hold keeps the device where it is.
    Held,
    /// The ramp has not reached the device.
    NotInPhase,
    /// The latest release is paused.
    Paused,
    /// An override gives it a bundle.
    Override,
    /// The device has no record, and its attributes select the cohort.
    Unregistered,
}

impl Class {
    /// All classes, in the order of the tables.
    pub const ALL: [Self; 7] =
        [Self::Offer, Self::UpToDate, Self::Held, Self::NotInPhase, Self::Paused, Self::Override, Self::Unregistered];

    /// Its name in tables and files.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Offer => "offer",
            Self::UpToDate => "nothing new",
            Self::Held => "held",
            Self::NotInPhase => "not in phase",
            Self::Paused => "paused",
            Self::Override => "override",
            Self::Unregistered => "unregistered",
        }
    }

    fn matches(self, reason: Reason) -> bool {
        match self {
            Self::Offer => reason == Reason::OfferLatest,
            Self::UpToDate => reason == Reason::UpToDate,
            Self::Held => matches!(reason, Reason::HoldOptedOut | Reason::HoldQuarantine | Reason::HoldBackoff),
            Self::NotInPhase => reason == Reason::NotInPhase,
            Self::Paused => reason == Reason::Paused,
            Self::Override => reason == Reason::OfferOverride,
            Self::Unregistered => matches!(reason, Reason::OfferLatest | Reason::OfferCandidate),
        }
    }
}

/// One request, owned.
#[derive(Clone, Debug)]
pub struct OwnedRequest {
    product: String,
    device: String,
    release: Option<String>,
    bundle: Option<String>,
    version: Option<String>,
    attributes: Vec<(&'static str, String)>,
}

/// Requests of one class.
#[derive(Clone, Debug)]
pub struct RequestSet {
    /// Their outcome.
    pub class: Class,
    requests: Vec<OwnedRequest>,
}

/// Attempts to generate one request with the wanted outcome.
const ATTEMPTS_MAX: usize = 200;

/// Generates `count` requests of each class, deterministically for a seed. Classes that the catalog cannot produce are omitted.
#[must_use]
pub fn generate(world: &World, snapshot: &Snapshot, count: usize, seed: u64) -> Vec<RequestSet> {
    let of_class = |class: Class| {
        let rng = &mut Rng::new(seed ^ class as u64);
        let one = |rng: &mut Rng| {
            let mut tries = (0..ATTEMPTS_MAX).filter_map(|_| candidate(world, class, rng));
            tries.find(|candidate| candidate.with(|request| class.matches(decide(snapshot, request, NOW).reason)))
        };
        let requests = (0..count).map_while(|_| one(rng)).collect();
        RequestSet { class, requests }
    };
    Class::ALL.into_iter().map(of_class).filter(|set| set.requests.len() == count).collect()
}

/// A request that probably has this outcome; `None` if the catalog cannot produce it.
fn candidate(world: &World, class: Class, rng: &mut Rng) -> Option<OwnedRequest> {
    let shape = &world.shape;
    let depth = shape.depth();
    let plain = |rng: &mut Rng| match world.plain_devices() {
        0 => shape.devices + shape.overrides + shape.holds + 10 + rng.below(1_000),
        plain => rng.below(plain),
    };
    let device = match class {
        Class::Override if shape.overrides == 0 => return None,
        Class::Override => world.overridden(rng.below(shape.overrides)),
        Class::Held if shape.holds == 0 => return None,
        Class::Held => world.held(rng.below(shape.holds)),
        // A device that no record, override or hold names.
        Class::Unregistered => shape.devices + shape.overrides + shape.holds + 10 + rng.below(1_000_000),
        Class::Offer | Class::UpToDate | Class::NotInPhase | Class::Paused => plain(rng),
    };
    let place = match class {
        Class::UpToDate => depth - 1,
        // A device that is further behind is offered the previous release.
        Class::NotInPhase | Class::Paused => depth - 2,
        Class::Offer | Class::Held | Class::Override | Class::Unregistered => behind(depth, rng),
    };
    Some(OwnedRequest::of(device, device % shape.cohorts(), place, rng))
}

/// A position before the latest. Nine in ten devices run one of the last twelve releases.
fn behind(depth: usize, rng: &mut Rng) -> usize {
    let reach = if rng.below(10) == 0 { depth - 1 } else { (depth - 1).min(12) };
    depth - 2 - rng.below(reach)
}

impl OwnedRequest {
    /// Three in five devices report their release, one its bundle, and one only a version.
    fn of(device: usize, cohort: usize, place: usize, rng: &mut Rng) -> Self {
        let by = rng.below(5);
        Self {
            product: objects::product_id(0).to_string(),
            device: objects::device_key(device),
            release: (by < 3).then(|| objects::release_id(0, cohort, place).to_string()),
            bundle: (by == 3).then(|| objects::bundle_id(0, cohort, place).to_string()),
            version: (by == 4 || by == 0).then(|| objects::version(place)),
            attributes: vec![
                ("model", objects::model(device).to_owned()),
                ("os", "13.1".to_owned()),
                ("region", objects::region(device).to_owned()),
                ("channel", objects::channel(cohort)),
                ("customer", objects::customer(device)),
            ],
        }
    }

    fn attributes(&self) -> Vec<(&str, &str)> {
        self.attributes.iter().map(|(name, value)| (*name, value.as_str())).collect()
    }

    fn request<'r>(&'r self, attributes: &'r [(&'r str, &'r str)]) -> Request<'r> {
        Request {
            product: &self.product,
            device: Some(&self.device),
            release: self.release.as_deref(),
            bundle: self.bundle.as_deref(),
            version: self.version.as_deref(),
            attributes,
            mode: Mode::Background,
            security_epoch: Some(1),
            ..Request::default()
        }
    }

    fn with<R>(&self, read: impl FnOnce(&Request<'_>) -> R) -> R {
        read(&self.request(&self.attributes()))
    }
}

impl RequestSet {
    /// Number of requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    /// True if there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Calls `read` with the borrowed requests that `decide` takes, so that building them is not measured.
    pub fn with<R>(&self, read: impl FnOnce(&[Request<'_>]) -> R) -> R {
        let attributes: Vec<_> = self.requests.iter().map(OwnedRequest::attributes).collect();
        let requests: Vec<_> =
            self.requests.iter().zip(&attributes).map(|(owned, attributes)| owned.request(attributes)).collect();
        read(&requests)
    }
}
