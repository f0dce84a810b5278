//! The limits of this crate. Unless stated otherwise, input that exceeds one is rejected entirely, with an error that names the
//! limit.

/// Most bytes of manifest text in one call, all sources together. Beyond it: one error, nothing is read.
pub const MANIFEST_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Leading bytes of a file that are inspected to detect its type and encoding.
pub const HEAD_BYTES_MAX: usize = 64 * 1024;
/// Most documents in one call. Beyond it: an error at the first excess document.
pub const DOCUMENTS_MAX: usize = 100_000;
/// Most nodes (scalars, lists and maps) that the trees of one call may hold, expanded aliases included. Beyond it: an
/// error at the node; the rest of the source is not read.
pub const NODES_MAX: usize = 2_000_000;
/// Deepest nesting of lists and maps, expanded aliases included. Beyond it: an error at the node; the rest of the source
/// is not read.
pub const DEPTH_MAX: usize = 32;
/// Most errors that are reported for one call. Beyond it: a final error counts the rest.
pub const ERRORS_MAX: usize = 200;

/// Most releases in one document of a foreign update stream. Beyond it: the document is refused.
pub const STREAM_RELEASES_MAX: usize = 10_000;
/// Most attempts at one version of a foreign update stream. Beyond it: the document is refused.
pub const ATTEMPTS_MAX: usize = 1_000;

/// Longest line of the notes of a feed's item (title, links), in bytes. Beyond it: it is left out, with a warning.
pub const APPCAST_LINE_BYTES_MAX: usize = 512;
/// Longest notes of a feed's item, in bytes. Beyond it: the description is left out, with a warning.
pub const APPCAST_NOTES_BYTES_MAX: usize = 4_000;
/// Longest URL of an enclosure, in bytes. Beyond it: the feed is refused.
pub const APPCAST_URL_BYTES_MAX: usize = 2_048;
/// Longest name of an enclosure's file, in bytes. Beyond it: the file is named `update`.
pub const APPCAST_NAME_BYTES_MAX: usize = 128;
/// Most channels of one feed. Beyond it: the feed is refused.
pub const APPCAST_CHANNELS_MAX: usize = 64;
