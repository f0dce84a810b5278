//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Open connections. More wait to be accepted.
pub const CONNECTIONS_MAX: usize = 1_024;
/// A connection that sends nothing for this long is closed.
pub const READ_TIMEOUT: Duration = Duration::from_secs(75);
/// Size of a form, without its files. A larger one is refused.
pub const FORM_BYTES_MAX: usize = 4 << 20;
/// The same before a sign-in.
pub const SIGN_IN_BYTES_MAX: usize = 256 << 10;
/// Fields of a form. More are refused.
pub const FIELDS_MAX: usize = 512;
/// Size of an edited manifest. A larger one is refused.
pub const MANIFEST_BYTES_MAX: usize = 512 << 10;
/// Rows of a table. Further ones are on the next page.
pub const PAGE_ROWS: usize = 50;
/// Rows of a summary or a chart. The page says how many it leaves out.
pub const SUMMARY_ROWS: usize = 10;
/// Choices of a list box. With more, it becomes a text field.
pub const CHOICES_MAX: usize = 200;
/// Characters of a value in a diff. A longer one ends in an ellipsis.
pub const DIFF_CHARS_MAX: usize = 4_000;
/// Audit records that one page searches. The next page continues.
pub const AUDIT_SCAN_MAX: usize = 10_000;
