//! A history: the features that are on, the size of the fleet, and what happens in order.
//!
//! Steps refer to releases by cohort and age, so a history stays meaningful when the shrinker removes any of them.

use std::collections::BTreeSet;

/// Virtual time, in check intervals.
pub type Tick = u32;
pub const TICK_SECS: u64 = 5 * 60;
pub const BAKE_TICKS: Tick = 2;
pub const MAX_UNAVAILABLE: usize = 6;

#[derive(Clone, Debug)]
pub struct History {
    /// Decides the devices and the salts.
    pub seed: u64,
    pub features: BTreeSet<Feature>,
    pub devices: usize,
    pub steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Deployments go to `env=test` and `env=prod`.
    Environments,
    /// A beta cohort, from which releases are promoted.
    Promotion,
    /// A cohort that follows the stable one.
    Followers,
    /// Some releases have no file for some devices.
    Platforms,
    /// The large site has a maintenance window.
    Windows,
    /// A cohort whose policy goes site by site.
    Domains,
    Registered,
    Review,
    /// The operator's token has the role `operate` for this product only.
    ScopedRoles,
    /// The large site checks through an edge, which can be cut off.
    Edge,
    /// Most devices first appear during the history.
    Latecomers,
    /// The cluster refuses reports for a while.
    Outages,
    /// The operator uses `rollback`, and some releases break a service without the device going back by itself.
    Rollbacks,
    /// The gates of the stable cohort have a Prometheus query, and some releases leak memory.
    Queries,
    /// Deployments have `max_unavailable`.
    Limits,
    /// Devices report their memory, and some releases multiply it.
    Metrics,
    /// Versions follow the natural scheme, and files name their boards.
    Images,
    /// Deployments have `--stages`, so that each stage fills a share.
    Shares,
}

impl Feature {
    pub const ALL: [Self; 18] = [
        Self::Environments,
        Self::Promotion,
        Self::Followers,
        Self::Platforms,
        Self::Windows,
        Self::Domains,
        Self::Registered,
        Self::Review,
        Self::ScopedRoles,
        Self::Edge,
        Self::Latecomers,
        Self::Outages,
        Self::Rollbacks,
        Self::Queries,
        Self::Limits,
        Self::Metrics,
        Self::Images,
        Self::Shares,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Wait(Tick),
    Deploy {
        ring: Ring,
        to: Option<Env>,
        build: Build,
        supersede: bool,
    },
    /// Deploys the newest stable version to more devices.
    Widen(Option<Env>),
    /// Deploys a version below the newest stable one.
    Hotfix(Build),
    /// From beta to stable, through the release operation or the low-level verbs.
    Promote {
        is_low_level: bool,
    },
    Act(Action, Which),
    Freeze {
        scope: Scope,
        only: Option<Which>,
        ticks: Option<Tick>,
    },
    /// Pins devices to the first version.
    Pin(Group),
    /// Deletes all freezes and pins.
    Lift,
    Register(Group),
    Move(Group, Ring),
    /// Applies the product and its cohorts again, as a pipeline does on every merge.
    Apply,
    Backup,
    Restore,
    ChangeLeader,
    /// From now on, the newest stable release breaks the devices that install it, as it might a new batch of hardware.
    Spoil(Quality),
    /// The latecomers come online.
    Arrive,
    CutEdge(Tick),
    RefuseReports(Tick),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Pause,
    Resume,
    Disable,
    Enable,
    Undo,
    /// Under review, the second person may never approve it.
    UndoAndRevert {
        is_approved: bool,
    },
    Rollback {
        is_approved: bool,
    },
    Recall,
    Advance,
}

/// One of the releases that the operator made for a ring; 0 is the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Which {
    pub ring: Ring,
    pub age: usize,
}

impl Which {
    pub const NEWEST_STABLE: Self = Self { ring: Ring::Stable, age: 0 };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Build {
    pub quality: Quality,
    pub has_arm_file: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quality {
    Good,
    /// Devices report that they reboot, and never return.
    Bricks,
    /// Devices report that they install, and never return.
    BricksMidway,
    /// Devices die before their first report.
    BricksSilently,
    /// Devices report success, and never check again.
    CutsOff,
    /// The same, but only after the check that proves them.
    CutsOffLater,
    RollsBack,
    /// Devices report a failure, and stay unhealthy until they install something else.
    BreaksService,
    /// Devices succeed and keep checking. Only Prometheus sees the fault.
    LeaksMemory,
    /// It works, but devices report several times as much memory.
    Bloats,
    /// It bricks every device but the first.
    WorksOnBench,
}

impl Quality {
    /// Whether the device reports an installation, and then fails or never checks with the release.
    pub fn breaks_visibly(self, device: usize) -> bool {
        match self {
            Self::Bricks | Self::BricksMidway | Self::CutsOff | Self::RollsBack | Self::BreaksService => true,
            Self::WorksOnBench => device > 0,
            Self::Good | Self::BricksSilently | Self::CutsOffLater | Self::LeaksMemory | Self::Bloats => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Product,
    Cohort(Ring),
    Devices(Group),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    Bench,
    /// Site `c`, which has four fifths of the devices.
    LargeSite,
    SmallSites,
    EveryThird,
}

/// The cohorts that the operator has declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ring {
    Stable,
    Beta,
    Mirror,
    Racks,
}

impl Ring {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Beta => "beta",
            Self::Mirror => "mirror",
            Self::Racks => "racks",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Env {
    Test,
    Prod,
}

impl Env {
    pub const ALL: [Self; 2] = [Self::Test, Self::Prod];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Test => "test",
            Self::Prod => "prod",
        }
    }
}

impl History {
    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    pub fn rings(&self) -> Vec<Ring> {
        let optional = [(Feature::Promotion, Ring::Beta), (Feature::Followers, Ring::Mirror), (Feature::Domains, Ring::Racks)];
        let present = optional.into_iter().filter(|(feature, _)| self.has(*feature)).map(|(_, ring)| ring);
        [Ring::Stable].into_iter().chain(present).collect()
    }

    /// Whether the features that a step uses are on.
    pub fn allows(&self, step: Step) -> bool {
        let has_ring = |ring| self.rings().contains(&ring);
        match step {
            Step::Deploy { ring, to, .. } => has_ring(ring) && (to.is_none() || self.has(Feature::Environments)),
            Step::Widen(_) => self.has(Feature::Environments),
            Step::Promote { .. } => self.has(Feature::Promotion),
            Step::Freeze { scope: Scope::Cohort(ring), .. } => has_ring(ring),
            Step::Register(_) => self.has(Feature::Registered),
            Step::Move(_, ring) => self.has(Feature::Registered) && has_ring(ring),
            Step::Act(Action::Rollback { .. }, _) => self.has(Feature::Rollbacks),
            Step::Arrive => self.has(Feature::Latecomers),
            Step::CutEdge(_) => self.has(Feature::Edge),
            Step::RefuseReports(_) => self.has(Feature::Outages),
            _ => true, // The others use no optional feature.
        }
    }
}
