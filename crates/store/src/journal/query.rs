//! Row and query types.

use bytes::Bytes;

use super::keys::RowKey;
use super::table::Order;

/// One row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Its key.
    pub key: RowKey,
    /// Its content, opaque here.
    pub body: Bytes,
}

/// Which rows a query is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rows {
    /// All versions of one object.
    HistoryOf {
        /// Kind of the object.
        kind: String,
        /// Its id.
        id: String,
    },
    /// Audit records of the entries from the first index to the last, both included.
    Audit {
        /// First index.
        first: u64,
        /// Last index.
        last: u64,
    },
}

/// A query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// Which rows.
    pub rows: Rows,
    /// Only rows of entries up to this index.
    pub index_max: u64,
    /// From which end.
    pub order: Order,
    /// How many rows, at most `limits::SCAN_ROWS_MAX`.
    pub limit: usize,
}
