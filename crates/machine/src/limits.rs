//! The limits of the replicated state, and what happens when one is exceeded.

use tidegate_model::Span;

/// Entries of the request table. At the limit, writes fail with `REQUEST_TABLE_FULL` until the oldest expire.
pub const REQUESTS_MAX: usize = 1_000_000;
/// Extra entries for stops, so that a full table cannot block an emergency stop.
pub const REQUESTS_RESERVE: usize = 10_000;
/// Objects in a repeated stop that changes nothing. A larger one is an ordinary write, and may not use a reserve.
pub const REPEATED_STOP_OBJECTS_MAX: usize = 16;
/// Retention of a response, in log time.
pub const REQUEST_AGE: Span = Span::from_days(1);
/// The same while the table is full, from cluster version 8. It must outlast any retry, which could otherwise take effect twice.
pub const REQUEST_AGE_MIN: Span = Span::from_secs(15 * 60);
/// Expired responses that one entry evicts, which bounds its latency.
pub const REQUESTS_EVICTED_PER_ENTRY: usize = 16;

/// How far the config version jumps with each new epoch: a config version is only reused if the old cluster made this many writes
/// after the backup.
pub const VERSION_LEAP: u64 = 1 << 32;
/// The largest config version with which an epoch may begin, far below 2^53, which every JSON parser represents exactly. An epoch
/// number that would lead beyond it is refused.
pub const CONFIG_VERSION_MAX: u64 = 1 << 52;

/// References in the change table. Beyond it the oldest config versions are dropped; followers behind them get `Compacted` and
/// resynchronize.
pub const CHANGES_MAX: usize = 100_000;

/// Most documents of one apply; more is `INVALID_OBJECT`.
pub const DOCUMENTS_MAX: usize = 10_000;
/// Most commands of one batch; more is `INVALID_OBJECT`.
pub const BATCH_MAX: usize = 256;
/// Most objects of one cascading deletion; more is `IN_USE`.
pub const CASCADE_OBJECTS_MAX: usize = DOCUMENTS_MAX;
/// Most bytes of their ids; more is `IN_USE`. The outcome names them all, and must fit one record of a snapshot (1 MiB).
pub const CASCADE_ID_BYTES_MAX: usize = 512 * 1024;
/// Broken rules that one refusal names. The rest is only counted.
pub const FIELD_ERRORS_MAX: usize = 100;
/// Warnings of one outcome; further ones are dropped.
pub const WARNINGS_MAX: usize = 100;
/// API tokens; one more is `INVALID_OBJECT`.
pub const TOKENS_MAX: usize = 10_000;
/// Most devices that have consented to one release; one more is `INVALID_OBJECT`.
pub const CONSENTS_MAX: usize = 100_000;
/// Most people who approve one stage; one more is `INVALID_OBJECT`.
pub const APPROVALS_MAX: usize = tidegate_model::limits::APPROVALS_MAX;
/// Maximum of the setting `history_versions_max`.
pub const HISTORY_VERSIONS_MAX: u32 = 100_000;
/// Maximum of the setting `audit_records_max`.
pub const AUDIT_RECORDS_MAX: u64 = 100_000_000;
/// Most objects that an audit action names per verb; the rest are counted. The record's `objects` lists every changed one.
pub const AUDIT_NAMES_MAX: usize = 8;
/// Most characters of free text in an audit record; the rest is cut off.
pub const AUDIT_REASON_CHARS_MAX: usize = 256;

/// Login rules, and the issuers or enrolment tokens of a product.
pub const TRUST_ENTRIES_MAX: usize = 256;
/// Products with guards.
pub const GUARDED_PRODUCTS_MAX: usize = 10_000;
/// Revoked devices, batches and issuers of a product together.
pub const REVOCATIONS_MAX: usize = 10_000;
/// Roots of a TUF repository.
pub const ROOTS_MAX: usize = 100;
/// Tokens from logins. It leaves room for other tokens.
pub const LOGIN_TOKENS_MAX: usize = TOKENS_MAX / 2;
/// Those of one owner. Beyond it, a login revokes the one that expires first.
pub const LOGIN_TOKENS_PER_OWNER_MAX: usize = 500;
/// Used JWTs that have not expired.
pub const USED_JWTS_MAX: usize = 100_000;
/// How long an expired token is kept, so that its holder learns why it is refused.
pub const EXPIRED_TOKEN_AGE: Span = Span::from_days(30);
/// Likewise for a token from a login.
pub const EXPIRED_LOGIN_AGE: Span = Span::from_secs(3_600);
/// How long a proposal stays open.
pub const PROPOSAL_LIFETIME: Span = Span::from_days(1);
/// How long an approved operation can be retried after its first attempt.
pub const PERMIT_RETRY_TIME: Span = Span::from_secs(600);
/// Open proposals of one owner.
pub const PROPOSALS_PER_OWNER_MAX: usize = 64;
/// Stored proposals. The oldest closed one makes room.
pub const PROPOSALS_MAX: usize = 512;
/// Interim holds for unapproved edits of one hold. A further edit that also frees devices waits for its review as a whole.
pub const INTERIM_HOLDS_MAX: u32 = 16;
/// Rollouts of a cohort that continue behind its latest one. Beyond that, a new release supersedes the latest.
pub const OVERTAKEN_MAX: usize = 8;
/// Later releases among which one must replace a release before it can be deleted. Otherwise it stays.
pub const REPLACEMENT_DISTANCE_MAX: usize = 64;
