//! Every bound of the controller, and what happens at it.

/// Deduplication window for event ids, in days.
pub const EVENT_ID_DAYS: u16 = 30;
/// Ids scanned for expiry per ingested event. More than one, so that expiry outpaces ingestion.
pub const EVENT_IDS_SWEPT: usize = 4;
/// Ids scanned per idle sweep.
pub const EVENT_IDS_SWEPT_AT_ONCE: usize = 4_096;
/// Seen devices over all products. At the limit, new devices are not recorded and cannot join a roster.
pub const SIGHTINGS_MAX: usize = 4_000_000;
/// Distinct sets of device facts that are interned.
pub const SHARED_FACTS_MAX: usize = 10_000;
/// Attributes, and tags, stored per sighting; the rest is ignored.
pub const SIGHTED_FACTS_MAX: usize = 64;
/// Stored attempts. At the limit, those of finished releases are evicted; if there are none, new attempts are not counted.
pub const TRIALS_MAX: usize = 6_000_000;
/// Maximum skew of a device clock. Later timestamps are replaced by the ingestion time.
pub const CLOCK_AHEAD_SECS_MAX: u64 = 24 * 60 * 60;
/// Outcomes retained per attempt; the oldest is dropped.
pub const OUTCOMES_MAX: usize = 16;
/// Failures retained per device and release. The oldest is dropped, which only affects retry limits above this value.
pub const FAILURES_MAX: usize = 1_024;
/// Stored local rollbacks. Further ones get no hold.
pub const ROLL_BACKS_MAX: usize = 1_000_000;
/// Failure codes stored per release. Further ones fail no gate, and count as new for the next release.
pub const CODES_MAX: usize = 256;
/// Reporting devices stored per code and stage. Only their cells are blamed for a new problem.
pub const REPORTERS_MAX: usize = 64;
/// Keys that one entry adds to a roster; the rest follows in the next entries.
pub const ADMIT_KEYS_MAX: usize = 10_000;
/// Keys on a roster; it grows no further.
pub const ROSTER_KEYS_MAX: usize = tidegate_model::limits::DEVICE_KEYS_MAX;
/// Holds that one entry writes; the rest follows in the next entries.
pub const HOLDS_MAX: usize = 1_000;
/// Commands of one round; what else is due follows in the next round.
pub const COMMANDS_MAX: usize = 1_024;
/// Maximum delay of a sighting. Within this time after a success, a check from the previous release implies no rollback.
pub const SIGHTING_DELAY_MAX: tidegate_model::Span = tidegate_model::Span::from_secs(10 * 60);
/// Successor releases searched to detect a local rollback.
pub const STEPS_BACK_MAX: usize = 1_000;
/// Attributes that define the control group for crashes and silence.
pub const COMPARISON_ATTRIBUTES: [&str; 2] = ["model", "region"];
/// Time without contact after which a device is silent, unless its product's `active_window` is shorter.
pub const SILENT_AFTER_MAX: tidegate_model::Span = tidegate_model::Span::from_secs(24 * 60 * 60);
/// False-positive rate of the crash and silence comparisons.
pub const COMPARISON_FALSE_ALARMS: f64 = 0.01;
/// Hours with crashes or restarts retained per release; the oldest is dropped.
pub const CRASH_HOURS_MAX: usize = 720;
/// Retention of the device counts per release, in days.
pub const VERSION_DAYS: u32 = 90;
/// Probability that a sequential test stops a release that fails at the tolerated rate.
pub const FALSE_ALARMS: f64 = 0.001;
/// Probability that it passes a release that fails at the stop rate.
pub const MISSED_FAILURES: f64 = 0.05;
/// False-positive budget for late failures, divided among the devices of the rollout.
pub const LATE_FALSE_ALARMS: f64 = 0.1;
/// Failures counted per `site` and hour, so that one power cut does not fail a gate.
pub const SITE_FAILURES_MAX: u32 = 3;
/// Attribute values isolated per release; after that its gate fails.
pub const ISOLATED_VALUES_MAX: usize = 3;
/// A value can be isolated if at most one in this many known devices has it.
pub const ISOLATED_KNOWN_PART: u64 = 4;
/// Deadlines and soaks end at a multiple of this time, so that devices share a counter.
pub const DEADLINE_BUCKET: tidegate_model::Span = tidegate_model::Span::from_secs(1);
/// Shorter deadlines and soaks are not rounded.
pub const DEADLINE_EXACT_BELOW: tidegate_model::Span = tidegate_model::Span::from_secs(100);
/// Buckets per time until a device is silent. A device counts as silent up to one bucket late.
pub const SILENCE_BUCKETS: u64 = 96;
/// How long a progress report makes a device count as healthy, if the gate has no deadline and no shorter bake.
pub const IN_PROGRESS_MAX: tidegate_model::Span = tidegate_model::Span::from_secs(60 * 60);
/// Times since installation that are tested separately and share [`FALSE_ALARMS`]: enough for a year.
pub const AGES_TESTED: f64 = 136.0;
/// A gate with only `max_failure_percent` tests parts of the fleet against this multiple of its limit.
pub const IMPLIED_STOP_FACTOR: f64 = 5.0;
