//! The policies that apply where nobody has written one. Replaying the log depends on their values.

pub use tidegate_model::pacing::CANARIES;
use tidegate_model::pacing::SLOTS_PER_PROOF;
use tidegate_model::{
    DefaultPolicy, Exposure, Gate, OnGateFail, Ppm, Product, Proven, Ramp, SequentialTest, Span, Stage, Updater,
};

/// The bake period of the gated policy, unless the operator sets one.
pub const DEFAULT_BAKE: Span = Span::from_secs(15 * 60);
/// The interval of the time-based policy, unless the operator sets one. Desktop apps usually check once a day.
pub const DEFAULT_INTERVAL: Span = Span::from_days(1);
/// The only ramp that a Sparkle feed can express has seven groups.
pub const GROUPS: u32 = 7;
/// The failure rate at which a release may pass.
pub const TOLERATE_PPM: u32 = 10_000;
/// A release is stopped at this multiple of the tolerated rate.
pub const STOP_FACTOR: u32 = 10;

/// The built-in policy of a product.
#[must_use]
pub fn of(product: &Product) -> DefaultPolicy {
    if can_report(product) { gated(DEFAULT_BAKE) } else { time_based(DEFAULT_INTERVAL) }
}

/// Whether a gate can get evidence. False if the product serves other updaters, and none of them can say how an update went.
#[must_use]
pub fn can_report(product: &Product) -> bool {
    let reports = |updater| match updater {
        Updater::Sparkle | Updater::Openfeature => false,
        Updater::Omaha
        | Updater::Cincinnati
        | Updater::Tauri
        | Updater::Electron
        | Updater::Ddi
        | Updater::Lineageos
        | Updater::Mender => true,
    };
    product.updaters().next().is_none() || product.updaters().any(reports)
}

/// A roster that grows with the number of healthy devices. Its second stage paces the devices that come late.
#[must_use]
pub fn gated(bake: Span) -> DefaultPolicy {
    let exposure = Exposure::Proven(Proven { first: CANARIES, factor: SLOTS_PER_PROOF, soak: bake });
    let stage =
        |name: &str| Stage { name: name.to_owned(), exposure: exposure.clone(), gate: Some(gate(bake)), ..Stage::everybody() };
    with_stages(vec![stage("canary"), stage("everybody")])
}

/// A ramp that admits another seventh of the devices every `interval`.
#[must_use]
pub fn time_based(interval: Span) -> DefaultPolicy {
    let exposure = Exposure::Ramp(Ramp::Groups { groups: GROUPS, interval });
    with_stages(vec![Stage { name: "ramp".to_owned(), exposure, ..Stage::everybody() }])
}

/// The interval of these stages, if they end with the ramp of [`time_based`].
#[must_use]
pub fn interval(stages: &[Stage]) -> Option<Span> {
    let Stage { exposure: Exposure::Ramp(Ramp::Groups { groups: GROUPS, interval }), gate: None, .. } = stages.last()? else {
        return None;
    };
    Some(*interval)
}

/// The gate of each stage of [`gated`].
#[must_use]
pub fn gate(bake: Span) -> Gate {
    let rate = |ppm| Ppm::new(ppm).expect("both rates are below 100%");
    let sequential_test = Some(SequentialTest { tolerate: rate(TOLERATE_PPM), stop: rate(TOLERATE_PPM * STOP_FACTOR) });
    Gate { bake, adaptive: true, learn: true, continuous: true, sequential_test, deadline: Some(bake), ..Gate::default() }
}

/// A policy that pauses when a gate fails, and completes after its last stage.
#[must_use]
pub fn with_stages(stages: Vec<Stage>) -> DefaultPolicy {
    DefaultPolicy {
        stages,
        on_gate_fail: OnGateFail::Pause,
        auto_complete: true,
        interactive_bypasses_phase: false,
        critical_ignores_domains: false,
    }
}
