//! A simulated device. It checks once per tick, and an installation takes one tick.

use std::fmt;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::history::{Env, Feature, Group, History, Ring, Tick};

const CODE_NAME: &str = "heron";
pub const BOARDS: [&str; 3] = ["pi4", "pi4-64", "gw100"];

/// `1.MINOR.PATCH`. All devices start on the default, 1.0.0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    pub minor: u32,
    pub patch: u32,
    /// It is written as a code name, whose text gives it no order.
    pub is_named: bool,
}

#[derive(Clone, Debug)]
pub struct Device {
    pub index: usize,
    pub key: String,
    /// The ring that it reports. A record can move it to another.
    pub ring: Ring,
    pub env: Env,
    pub site: &'static str,
    pub is_arm: bool,
    pub has_window: bool,
    /// Whether its checks name the installed bundle, besides the version.
    pub names_bundle: bool,
    pub runs: Version,
    pub runs_since: Tick,
    /// The release whose offer it installed last.
    pub installed_from: Option<String>,
    /// The release that broke its service, and its version.
    pub unhealthy: Option<(String, Version)>,
    /// The versions from which it has fallen back by itself.
    pub fell_back_from: Vec<Version>,
    pub life: Life,
    /// The memory that its checks report, if any.
    pub memory: Option<String>,
    /// The version that it ran before.
    pub previous: Version,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Life {
    NotShipped,
    Idle,
    Installing(Offer),
    Bricked,
}

/// The response to a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    Offer(Offer),
    NoUpdate,
    /// It lacks only an update slot of this cohort.
    Queued(String),
    /// The server could not vouch for its answer.
    Stale,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    pub version: Version,
    /// `None` for a pin.
    pub release: Option<String>,
    pub is_revert: bool,
}

pub fn fleet(history: &History) -> Vec<Device> {
    let mut dice = ChaCha8Rng::seed_from_u64(!history.seed);
    let (rings, shipped) = (history.rings(), [0, 1, 3, 8][dice.random_range(0..4)]);
    let device = |index| {
        // The number of draws is fixed, so that switching a feature off changes nothing else.
        let [ring, env, site, arch, names] = [(); 5].map(|()| dice.random_range(0..10));
        let ring =
            [Ring::Beta, Ring::Mirror, Ring::Mirror, Ring::Racks].get(ring).filter(|ring| index > 0 && rings.contains(ring));
        Device {
            index,
            key: format!("d{index}"),
            ring: ring.copied().unwrap_or(Ring::Stable),
            env: if env < 3 { Env::Test } else { Env::Prod },
            site: ["a", "b", "c"][if index == 0 { 0 } else { site.min(2) }],
            is_arm: history.has(Feature::Platforms) && arch < 4,
            has_window: history.has(Feature::Windows) && index > 0 && site >= 2,
            names_bundle: names < 5,
            runs: Version::default(),
            runs_since: 0,
            installed_from: None,
            unhealthy: None,
            fell_back_from: Vec::new(),
            memory: history.has(Feature::Metrics).then(|| "1".to_owned()),
            previous: Version::default(),
            life: if history.has(Feature::Latecomers) && index >= shipped { Life::NotShipped } else { Life::Idle },
        }
    };
    (0..history.devices).map(device).collect()
}

impl Device {
    pub fn board(&self) -> &'static str {
        BOARDS[self.index % BOARDS.len()]
    }

    pub fn attributes(&self) -> [(&'static str, &'static str); 5] {
        let arch = if self.is_arm { "aarch64" } else { "x86_64" };
        [("arch", arch), ("board", self.board()), ("env", self.env.name()), ("ring", self.ring.name()), ("site", self.site)]
    }

    /// The attributes of its checks.
    pub fn reported(&self) -> Vec<(&str, &str)> {
        let unhealthy = self.unhealthy.iter().map(|(release, _)| ("tidegate.unhealthy", release.as_str()));
        let memory = self.memory.iter().map(|bytes| ("tidegate.metric.memory_bytes", bytes.as_str()));
        self.attributes().into_iter().chain(unhealthy).chain(memory).collect()
    }

    pub fn is_in(&self, group: Group) -> bool {
        match group {
            Group::Bench => self.index == 0,
            Group::LargeSite => self.site == "c",
            Group::SmallSites => self.site != "c",
            Group::EveryThird => self.index.is_multiple_of(3),
        }
    }

    /// The version that it is installing, or else runs.
    pub fn next_version(&self) -> Version {
        if let Life::Installing(offer) = &self.life { offer.version } else { self.runs }
    }

    pub fn is_online(&self) -> bool {
        matches!(self.life, Life::Idle | Life::Installing(_))
    }
}

impl Response {
    pub fn offer(&self) -> Option<&Offer> {
        if let Self::Offer(offer) = self { Some(offer) } else { None }
    }
}

impl Version {
    pub fn parse(text: &str) -> Self {
        let mut parts = text.split('.').skip(1).map(|part| part.parse().expect("the test wrote this version"));
        Self { minor: parts.next().unwrap_or(0), patch: parts.next().unwrap_or(0), is_named: text.starts_with(CODE_NAME) }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", if self.is_named { CODE_NAME } else { "1" }, self.minor, self.patch)
    }
}
