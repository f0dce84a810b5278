//! Every bound of the fleet state, and what happens at it.

use tidegate_model::Span;

/// Deduplication window for event ids, in days.
pub const EVENT_ID_DAYS: u16 = 30;
/// Keys of changed devices and attempts that are retained: so many for each device, within these bounds. A controller that falls
/// further behind reads all devices again.
pub const ROW_CHANGES_PER_DEVICE: usize = 4;
/// At least this many.
pub const ROW_CHANGES_MIN: usize = 1 << 15;
/// At most this many.
pub const ROW_CHANGES_MAX: usize = 1 << 19;
/// Attributes, and tags, stored per sighting; the rest is ignored.
pub const SIGHTED_FACTS_MAX: usize = 64;
/// A device's timestamp that is further ahead is replaced by the ingestion time.
pub const CLOCK_AHEAD_MAX: Span = Span::from_days(1);
/// A device's timestamp that is further behind is replaced by the ingestion time.
pub const CLOCK_BEHIND_MAX: Span = Span::from_days(30);
/// Crashes retained per attempt: the first, and the latest ones.
pub const CRASHES_MAX: usize = 3;
/// A device's crashes within this time count once in the comparison between releases. Within [`CRASH_HOURS_MAX`], one
/// device then never reaches the bound.
pub const CRASH_INTERVAL_MIN: Span = Span::from_days(3);
/// A failure without a phase whose code contains one of these is a download error, unless the installation had begun.
pub const DOWNLOAD_ERROR_WORDS: [&str; 8] =
    ["DOWNLOAD", "NETWORK", "DNS", "CONNECTION", "NO_SPACE", "ENOSPC", "DISK_FULL", "DISK_FAILED"];
/// The wait before a device whose client has no backoff of its own downloads a third time. It grows fourfold with each further failure.
pub const DOWNLOAD_RETRY_WAIT: Span = Span::from_secs(60);
/// The longest such wait.
pub const DOWNLOAD_RETRY_WAIT_MAX: Span = Span::from_days(1);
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
/// Assumed delay of a sighting without a timestamp, and the longest margin between an outcome and a check that overrules it.
pub const SIGHTING_DELAY_MAX: Span = Span::from_secs(10 * 60);
/// Successor releases searched to detect a local rollback.
pub const STEPS_BACK_MAX: usize = 1_000;
/// Attributes that define the control group for crashes and silence.
pub const COMPARISON_ATTRIBUTES: [&str; 2] = ["model", "region"];
/// Time without contact after which a device is silent, unless its product's `active_window` is shorter.
pub const SILENT_AFTER_MAX: Span = Span::from_secs(24 * 60 * 60);
/// A device that checks regularly is overdue after this many of its usual intervals.
pub const OVERDUE_INTERVALS: u64 = 3;
/// During an update, it is silent this much later. A node or an edge suppresses an unchanged check for as long.
pub const UPDATE_SILENCE: Span = Span::from_secs(60 * 60);
/// The devices that become silent during an update share a counter for each period of this length.
pub const UPDATE_SILENCE_BUCKET: Span = Span::from_secs(15 * 60);
/// False-positive rate of the crash and silence comparisons.
pub const COMPARISON_FALSE_ALARMS: f64 = 0.01;
/// Hours with crashes or restarts retained per release; the oldest is dropped.
pub const CRASH_HOURS_MAX: usize = 720;
/// Retention of the device counts per release, in days.
pub const VERSION_DAYS: u32 = 90;
/// Deadlines and soaks end at a multiple of this time, so that devices share a counter.
pub const DEADLINE_BUCKET: Span = Span::from_secs(1);
/// Shorter deadlines and soaks are not rounded.
pub const DEADLINE_EXACT_BELOW: Span = Span::from_secs(100);
/// A check overrules an outcome only if it was made at least this fraction of a bake later.
pub const CHECK_MARGINS_PER_BAKE: u64 = 6;
/// The usual delay of a sighting. A slot's lease is longer by this much, so that a recent offer is known when it expires.
pub const SIGHTING_LAG: Span = Span::from_secs(2);
/// The unit of the limits below, for a stage with neither a bake nor a soak.
pub const PERIOD_DEFAULT: Span = Span::from_secs(60 * 60);
/// By how much the check that got an offer can seem to follow a quick success, because different nodes date them.
pub const OFFER_CLOCK_SKEW: Span = Span::from_secs(1);
/// A measured check interval of up to so many poll intervals may be due to a load balancer or an absence.
pub const OVERESTIMATE_MAX: u64 = 32;
/// Bytes of a register with its key. A larger one is not written. This is a part of the event log's format.
pub const REGISTER_BYTES_MAX: usize = 64 * 1024;
/// In a larger one, a device that misses its deadline is reported as silent up to this much later.
pub const TALLY_PROGRESS_BUCKET: Span = Span::from_secs(60);
/// In a larger one, a device that stops checking is reported as silent up to this much later.
pub const TALLY_SEEN_BUCKET: Span = Span::from_secs(15 * 60);
/// Devices with an attribute value or a tag from which it is no longer indexed.
pub const INDEX_COMMON_DEVICES: u32 = 4_096;
/// Attribute names of a product whose values are counted. Those of others are always indexed.
pub const INDEX_NAMES_MAX: usize = 64;
/// A name that fewer devices have gives way to a new one at that limit.
pub const INDEX_RARE_NAME_DEVICES: u32 = 16;
/// Values of one attribute that are counted. Others are always indexed.
pub const INDEX_VALUES_MAX: usize = 1_024;
/// A device that crashes twice within this time is in a crash loop, until as long after the last crash.
pub const CRASH_LOOP_GAP_MAX: Span = Span::from_secs(15 * 60);
/// A census ends a crash loop up to this much later.
pub const CRASH_LOOP_BUCKET: Span = Span::from_secs(60);
/// Counters of a census per time until a device is silent. A device is silent, or has departed, up to one of them later.
pub const CENSUS_SEEN_BUCKETS: u64 = 24;
/// Devices of each place that are read to tell whether a release fits any. They are chosen by a hash of their key.
pub const FIT_SAMPLE_ROWS: usize = 2_048;
/// Rows of a breakdown. A larger one is refused.
pub const BREAKDOWN_ROWS_MAX: usize = 10_000;
/// Devices that are read to find those of a host name.
pub const NAME_SEARCH_ROWS: usize = 1_024;
/// Devices of one product that a host name finds; the others are left out.
pub const NAMED_DEVICES_MAX: usize = 10;
/// The ranges of keys into which a report tries to split a fleet, so that its threads finish at about the same time.
pub(crate) const KEY_RANGES_MIN: u64 = 32;
/// The most ranges. The last one has all further keys.
pub(crate) const KEY_RANGES_MAX: usize = 512;
/// The longest prefix by which keys are split. Keys that share more are in one range.
pub(crate) const KEY_PREFIX_CHARS_MAX: usize = 48;
/// The failed installations after which a device has failed a release, for gates and for offers. Many first failures have a cause that
/// passes, such as a low battery, and taking them as final would stop good releases.
pub const STRIKES_MAX: usize = 2;
