//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// How long the body of a refused HTTP/2 request is discarded; after that the stream is reset.
pub const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
/// Largest message that the admin listener reads; a larger one is refused.
pub const ADMIN_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Largest message of an upload; a larger one is refused.
pub const UPLOAD_MESSAGE_BYTES_MAX: usize = tidegate_payloads::limits::PIECE_BYTES as usize + 64 * 1024;
/// Logins in flight.
pub const LOGINS_MAX: usize = 256;
/// The size of a login request.
pub const LOGIN_BYTES_MAX: usize = 64 * 1024;
/// The time for receiving and answering one.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Refused callers are logged at most this often.
pub const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Warnings in the metadata of a response, which clients limit to 8 KiB. Further ones are dropped.
pub const METADATA_WARNINGS_MAX: usize = 8;
