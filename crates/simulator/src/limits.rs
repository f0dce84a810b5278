//! Every bound of the simulator, and what happens at it.

use tidegate_model::Span;

/// Virtual time after which an unfinished rollout counts as waiting.
pub(crate) const DURATION_MAX: Span = Span::from_days(366);
/// The controller runs at most this often per bake period, or per three check intervals if that is shorter.
pub(crate) const TICKS_PER_PERIOD: u64 = 30;
/// Once this many devices are reached, it runs a third as often, so that a pass reads several reports of a device at once.
pub(crate) const REACHED_FOR_LONG_TICKS: u64 = 200;
/// While the devices of a typical fleet only refresh their sightings, it runs at most this often in the time that one update takes.
pub(crate) const IDLE_TICKS_PER_UPDATE: u64 = 24;
/// A rollout that makes no progress for this many bake periods counts as waiting.
pub(crate) const IDLE_PERIODS_MAX: u64 = 12;
/// Attempts after which a device ignores further offers.
pub(crate) const ATTEMPTS_MAX: u8 = 12;
/// Crashes that a device in a crash loop reports.
pub(crate) const CRASHES_MAX: u8 = 12;
/// Checks after a change of a device. Further ones are skipped until they can matter again.
pub(crate) const QUIET_CHECKS_MAX: u8 = 2;
/// How often the cluster logs an unchanged sighting. It equals `SIGHTING_REFRESH_MAX` of `tidegate-gateway`.
pub(crate) const SIGHTING_REFRESH: Span = Span::from_secs(6 * 60 * 60);
/// Known devices beyond those with a roster slot: twice the roster, within these bounds. The upper one exceeds what one command admits.
pub(crate) const SPARE_DEVICES: (u64, u64) = (128, 30_000);
/// Devices simulated for a stage that admits a share: as many as its gate needs, within these bounds. Further ones become weights.
pub(crate) const SAMPLE: (u64, u64) = (6_000, 150_000);
/// Devices of each group in a sample, so that small groups are present.
pub(crate) const GROUP_SAMPLE_MIN: u64 = 10;
/// Keys hashed to find a sample within a tiny share; the sample shrinks to fit.
pub(crate) const KEYS_TRIED_MAX: f64 = 2e7;
/// Devices whose reports on the previous release are simulated.
pub(crate) const HISTORY_DEVICES_MAX: usize = 1_500;
/// The percentage of the willing devices of a typical fleet that have updated when its run ends.
pub(crate) const FINISHED_PERCENT: u64 = 95;
