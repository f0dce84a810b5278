//! Every bound of the controller, and what happens at it.

use tidegate_model::Span;

/// Rows that the leader scans between two verdicts, shared equally between products: about 80 ms from disk. The rest follows later.
pub const SCAN_ROWS_MAX: u64 = 16_384;
/// Keys that one entry adds to a roster; the rest follows in the next entries.
pub const ADMIT_KEYS_MAX: usize = 10_000;
/// Bytes of the keys or holds in one entry: half of what a log entry may have.
pub const STEP_BYTES_MAX: usize = 256 * 1024;
/// Keys on a roster; it grows no further.
pub const ROSTER_KEYS_MAX: usize = tidegate_model::limits::DEVICE_KEYS_MAX;
/// Holds or failures that one command writes. The rest follows in further commands.
pub const STEP_OBJECTS_MAX: usize = 1_000;
/// A completed rollout keeps up to this many slots that no device needs. Beyond that, they are deleted.
pub const UNTRIMMED_SLOTS_MAX: usize = 64;
/// Boards that one step opens. The rest follows in further steps.
pub const STEP_BOARDS_MAX: usize = 128;
/// Devices that have missed an update slot, and for which a stage no longer waits. It does wait for further ones.
pub const MISSED_TURNS_MAX: usize = 2_000;
/// Commands of one round; what else is due follows in the next round.
pub const COMMANDS_MAX: usize = 1_024;
/// Probability that a sequential test stops a release that fails at the tolerated rate.
pub const FALSE_ALARMS: f64 = 0.001;
/// The fewest failures that stop a release by being the majority of a small fleet. Over time, any fleet has one or two.
pub const MAJORITY_FAILURES_MIN: u64 = 3;
/// Final failures from which a gate that cannot pass fails at once. A single device may still recover while the others update.
pub const EARLY_VERDICT_FAILURES_MIN: u64 = 2;
/// Probability that it passes a release that fails at the stop rate.
pub const MISSED_FAILURES: f64 = 0.05;
/// False-positive budget for late failures, divided among the devices of the rollout.
pub const LATE_FALSE_ALARMS: f64 = 0.1;
/// Failures counted per `site` and hour, so that one power cut does not fail a gate.
pub const SITE_FAILURES_MAX: u32 = 3;
/// Slices that are stopped for one release; after that its gate fails.
pub const STOPPED_SLICES_MAX: usize = 3;
/// A slice is stopped alone if at most one in this many targets is in it.
pub const STOPPED_SLICE_PART: u64 = 4;
/// And if chance explains its difference from the other devices with less than this probability.
pub const SLICE_STOP_FALSE_ALARMS: f64 = 0.003;
/// Buckets per time until a device is silent. A device counts as silent up to one bucket late.
pub const SILENCE_BUCKETS: u64 = 96;
/// Times since installation that are tested separately and share [`FALSE_ALARMS`]: enough for a year.
pub const AGES_TESTED: f64 = 136.0;
/// A gate with only `max_failure_percent` tests parts of the fleet against this multiple of its limit.
pub const IMPLIED_STOP_FACTOR: f64 = 5.0;
/// Bakes without a success after which a rollout that cannot pass is held.
pub const HELD_AFTER_PERIODS: u64 = 5;
/// Devices that keep checking and have not begun hold a rollout only after this time, which covers a nightly window.
pub const PATIENCE_MAX: Span = Span::from_secs(25 * 60 * 60);
/// Or after this many deadlines, if that is shorter.
pub const PATIENCE_DEADLINES: u64 = 100;
/// Bakes for which a gate waits for most admitted devices to check. Then it takes the others to be absent.
pub const ABSENT_AFTER_PERIODS: u64 = 4;

/// Bakes of presence tracking after which a device that has not checked gets no roster slot.
pub const PRESENCE_PERIODS: u64 = 2;

/// The time that nodes and edges need to begin presence tracking and to deliver its sightings.
pub const PRESENCE_LAG: Span = Span::from_secs(10);

/// The control group for silence has one in this many devices of a product, within the next two limits, or up to twice as many.
pub const CONTACT_CONTROL_PART: u64 = 32;
/// Its least and its greatest size. The least is also the number of first canaries that are watched after their proof.
pub const CONTACT_CONTROL_DEVICES: (u64, u64) = (100, 1_000);
/// These are also tested without the later devices, which would outvote them: all, their first quarter, and the first quarter of that.
pub const CANARY_GROUPS: usize = 3;
/// Fewer overdue ones hold no rollout: they may have been retired.
pub const LOST_PROVEN_MIN: u64 = 3;
/// A gate holds a rollout whose devices lose contact this many times as often as is tolerated or usual.
pub const LOST_CONTACT_FACTOR: f64 = 3.0;
/// One of them is overdue after this many of its usual intervals, so that an outage shows there first.
pub const CONTROL_OVERDUE_INTERVALS: u64 = 2;
/// After this many it is gone. Only those make a loss of contact usual, because the others mostly return.
pub const CONTROL_GONE_INTERVALS: u64 = 5;
/// Deadlines after which a gate no longer expects a stalled device to finish.
pub const LOST_AFTER_DEADLINES: u64 = 5;
/// A lease lasts at least this fraction of the stage's age, so that devices that check rarely get their turn.
pub const LEASES_PER_STAGE_AGE: u64 = 4;
/// A paced roster grows by at least this fraction of its size while more devices soak, because each step rewrites all of it.
pub const GROWTH_PART_MIN: usize = 16;
/// The attribute by which a gate tests and admits devices separately.
pub const MODEL_ATTRIBUTE: &str = "model";
/// The name of the slices by previous release.
pub(crate) const PREVIOUS_RELEASE: &str = "previous release";
/// The same for a version that has no release.
pub(crate) const PREVIOUS_VERSION: &str = "previous version";
/// The name of the slice of devices with a maintenance window.
pub(crate) const WINDOWED_SLICE: &str = "maintenance window";
/// The other attributes by which it does so.
pub const SLICED_ATTRIBUTES_MAX: usize = 7;
/// An attribute with more values is no slice.
pub const SLICE_VALUES_MAX: usize = 64;
/// Nor is one with fewer devices per value, on average.
pub const SLICE_DEVICES_MIN: u64 = 10;
/// The completed releases from which a gate learns.
pub const HISTORY_RELEASES_MAX: usize = 4;
/// With fewer earlier outcomes, no failures are taken to be usual.
pub const HISTORY_OUTCOMES_MIN: u64 = 50;
/// The percentile of earlier installation times that a gate learns.
pub const INSTALL_PERCENTILE: u64 = 95;
/// The highest failure rate that earlier releases can make a gate tolerate.
pub const USUAL_FAILURES_MAX: f64 = 0.05;
/// A lease lasts at least this many of the fleet's check intervals.
pub const LEASE_INTERVALS: u64 = 2;
/// Its devices may be silent for this many deadlines while they install, if earlier installations took that long or are unknown.
pub const SILENT_DEADLINES_MAX: u64 = 6;
/// A release installs promptly if this percentage of its successes take at most [`PROMPT_INTERVALS`].
pub const PROMPT_PERCENTILE: u64 = 80;
/// In check intervals.
pub const PROMPT_INTERVALS: u64 = 2;
/// If installations are slow, a roster is limited for up to this many deadlines.
pub const EARLY_DEADLINES: u64 = 4;
/// It then has at most this multiple of its first slots.
pub const EARLY_FACTOR: u64 = 10;
/// Until it is clear that few devices lose contact, a roster has at most this multiple of those whose loss would have shown.
pub const UNCLEAR_LOSS_FACTOR: u64 = 4;
/// It may always have this many. A rate of loss that is still unclear then harms only tens of them.
pub const UNCLEAR_LOSS_DEVICES: u64 = 1_000;
/// Until it is clear that few of its devices stall, it grows by this fraction, and waits for their outcomes.
pub const ROUND_PART: u64 = 2;
/// A shorter time until a rollout finishes is not worth an estimate.
pub const ESTIMATE_MIN: Span = Span::from_secs(30 * 60);
/// While all its canaries wait like that, it may admit one in this many known devices.
pub const SPARE_KNOWN_PART: u64 = 5;
/// The devices that try a release at a time, while neither it nor the rollout behind it has a proven one. With one, a device that
/// vanishes by chance would hold a fix.
pub const STACKED_CANARIES_MAX: u64 = 2;
/// With more updated devices than this for each other one, those may not show an outage of one slice.
pub const UPDATED_PER_CONTROL_MAX: u64 = 3;
/// Crashes on this many devices of a control group excuse only those devices.
pub const ANECDOTAL_CRASHES_MAX: u64 = 2;
/// A device's third crash is frequent if it follows the second within this many crash windows.
pub const FREQUENT_WINDOWS: u64 = 4;
/// If at most one in this many crashes of a control group is a repeat although most devices had one, an outage caused them.
pub const OUTAGE_REPEATS_PART: u64 = 10;
/// So many devices that are not updated show whether a fleet checks regularly.
pub const REGULAR_DEVICES_MIN: u64 = 3;
/// Behind a load balancer, it takes this many poll intervals until one node has measured a device's interval.
pub const MEASURING_POLLS: u64 = 12;
/// A gate waits for that for at most this many soaks.
pub const MEASURING_SOAKS_MAX: u64 = 4;
/// It waits only if the soak is at least this many poll intervals.
pub const SOAK_POLLS_MIN: u64 = 2;
/// Crashes recur if they begin within this many crash windows of the update, and follow each other as closely.
pub const RECURRENCE_WINDOWS: u64 = 48;
/// The limit of that time.
pub const RECURRENCE_MAX: Span = Span::from_secs(24 * 60 * 60);
/// They do not count on a device that crashed within this many times as long before its update. At an unchanged rate of crashes,
/// whatever it is, less than 1% of the devices then have a strike.
pub const RECURRENCE_LOOKBACKS: u64 = 7;
/// The tolerated and the unacceptable share of devices with one failed attempt or one early crash, unless the gate's are higher.
pub const STRIKE_RATES: (f64, f64) = (0.1, 0.5);
/// The tolerated and the unacceptable share of devices that do not finish downloading and installing.
pub const STALL_RATES: (f64, f64) = (0.05, 0.2);
/// The unacceptable share for a slice in which most devices are overdue. A fault of a slice hits nearly all of it.
pub(crate) const SLICE_STALL_RATE: f64 = 0.9;
/// Probability that stalled devices at the tolerated rate keep a stage from growing and passing.
pub const STALL_FALSE_ALARMS: f64 = 0.05;
/// The percentage of its quota below which a product's rollouts continue.
pub const QUOTA_RESUME_PERCENT: u64 = 85;
/// A shorter outage gets no grace period: nodes retry a report for this long, which covers a change of leader.
pub const OUTAGE_MIN: Span = Span::from_secs(5);
/// The agent doubles its backoff, less up to half for jitter. So its delay can grow by this multiple of an outage.
pub const BACKOFF_PER_OUTAGE: u64 = 2;
/// The agent's longest backoff. Devices that resend later may miss their deadline.
pub const BACKOFF_MAX: Span = Span::from_secs(3_600);
/// For how long after an outage further ones prolong its grace period.
pub const FLAPPING_MAX: Span = Span::from_secs(5 * 60);
/// How long a refused report takes to return: the agent's first backoff of up to 30 s, which exceeds `Retry-After`, and its delivery.
pub const RESEND_DELAY_MAX: Span = Span::from_secs(35);
/// A product with at most this many devices has its outcomes counted by a scan, with exact times.
pub const TALLY_EXACT_DEVICES_MAX: u64 = 10_000;
/// Findings that a status lists: those of all devices, and then the worst of the cells and slices.
pub const FINDINGS_MAX: usize = 30;
/// Missing and silent devices that a status names.
pub const MISSING_NAMES_MAX: usize = 10;
/// Failed devices that a status names after an acknowledgement, when each needs a hold.
pub const FAILED_NAMES_MAX: usize = 100;
/// The devices that it reads to find them.
pub const MISSING_SEARCH_MAX: usize = 2_000;
/// Devices of overrides whose cohorts a status looks up. Further overrides are reported for all cohorts of their product.
pub const STATUS_PINNED_DEVICES_MAX: usize = 1_024;
/// Rows that one step of a query reads.
pub const QUERY_STEP_ROWS: usize = 4_096;
/// Devices that a search lists. It counts the others.
pub const SEARCH_HITS_MAX: usize = 1_000;
/// Points of a timeline. Beyond that, neighbours are merged.
pub const TIMELINE_POINTS_MAX: usize = 128;
/// Models that a timeline counts separately. The others are counted as one without a name.
pub const TIMELINE_MODELS_MAX: usize = 1_024;
/// Devices that the progress of a rollback names for each state.
pub const ROLLBACK_NAMES_MAX: usize = 100;
/// After a failed installation, a rollback waits this long for a check that names the release as unhealthy.
pub const ROLLBACK_FOLLOW_UP: Span = Span::from_secs(10);
/// A rollback waits at least this long for the outcome of an installation.
pub const ROLLBACK_INSTALL_MIN: Span = Span::from_secs(60);
/// A device that checks with its old version this long after it began to install has given that up.
pub const ROLLBACK_INSTALL_MAX: Span = Span::from_secs(60 * 60);
/// A failed device that is still offered the old version gets this many checks to retry.
pub const ROLLBACK_RETRY_CHECKS: u64 = 2;
/// The devices of a rollback whose silence is tested.
pub const ROLLBACK_SAMPLE_MAX: usize = 1_000;
/// A device that goes back may be silent for this many times as long as its earlier installations took.
pub const ROLLBACK_SILENCE_INSTALLS: u64 = 3;

/// How often a gate runs its Prometheus query per bake, within the next two limits.
pub const QUERIES_PER_BAKE: u64 = 10;
/// The shortest interval between two queries of one gate.
pub const QUERY_INTERVAL_MIN: Span = Span::from_secs(1);
/// The longest one.
pub const QUERY_INTERVAL_MAX: Span = Span::from_secs(60);
/// The time limit of one query.
pub const QUERY_TIMEOUT: Span = Span::from_secs(10);
/// A result counts for this many intervals, plus the time limit.
pub const QUERY_FRESH_INTERVALS: u64 = 2;
/// This many results out of bounds fail a gate, and this many without data hold it.
pub const QUERY_MISSES_MAX: u32 = 3;

/// A device's metrics are logged whenever the age of its release has doubled, up to 2 to this power of soaks.
pub const METRIC_AGES: u32 = 5;
/// Beyond this many attempts at a release, only for the devices on its roster or, after completion, a sample of this size.
pub const METRIC_DEVICES_MAX: u64 = 10_000;
/// From one to two times this many of the other devices have their metrics logged once per soak.
pub const METRIC_CONTROL_DEVICES: u64 = 500;
/// A metric fails a gate if it is this many standard errors beyond its limit.
pub const METRIC_FAIL_ERRORS: f64 = 4.0;
/// After this many soaks, a mean beyond the limit suffices: a small sample would keep the rollout waiting for good.
pub const METRIC_LASTING_SOAKS: f64 = 8.0;
/// The standard errors for growth, which mostly only delays a rollout.
pub const METRIC_DOUBT_ERRORS: f64 = 2.5;
/// The assumed deviation between devices: of the change since the update, and of that between two samples.
pub const METRIC_PRIORS: (f64, f64) = (0.25, 0.05);
/// Growth is harmless if it would not reach the limit within this many soaks.
pub const METRIC_HORIZON_SOAKS: f64 = 96.0;

/// A freed update slot stays empty for this long if its device may still have got an offer from a node or edge that lags.
pub const UPDATE_SLOT_COOLDOWN: Span = Span::from_secs(10);
