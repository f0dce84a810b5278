//! The audit log: one record per entry, including rejected ones, hash-chained so that removals are detectable.

mod description;
mod guards;

use tidegate_model::{Digest, ObjectRef, Principal, RequestId, Timestamp};

pub(crate) use self::description::{Description, effect_of_step};
pub(crate) use self::guards::action_on_guards;

/// What one entry did, for the caller to store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// The cluster-wide sequence number, from 1.
    pub number: u64,
    /// Log index of the entry.
    pub index: u64,
    /// Log time of the entry.
    pub at: Timestamp,
    /// The caller.
    pub principal: Principal,
    /// The request id.
    pub request_id: RequestId,
    /// Verbs and objects, such as `pause r1` or `recall bundle b1`.
    pub action: String,
    /// The reason that the caller gave.
    pub reason: Option<String>,
    /// Digest of the command.
    pub command: Digest,
    /// The config version after the entry, or why it was refused.
    pub result: AuditResult,
    /// Whether it was a retry, served from the request table.
    pub replayed: bool,
    /// The objects that changed.
    pub objects: Vec<ObjectRef>,
    /// Hash over the previous record's head and this record.
    pub head: Digest,
}

/// The result in an audit record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditResult {
    /// An operation has started; a later record has its result.
    Started,
    /// It succeeded; the config version afterwards.
    Done(u64),
    /// It was refused with this error code.
    Refused(String),
}

/// How many records there are, and the hash of the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditHead {
    /// Number of records.
    pub count: u64,
    /// Head of the chain.
    pub head: Digest,
}

impl AuditHead {
    /// No record yet.
    #[must_use]
    pub fn empty() -> Self {
        Self { count: 0, head: Digest::of("audit", &[]) }
    }

    /// Adds `record` to the chain.
    pub(crate) fn append(&mut self, record: &mut AuditRecord) {
        record.head = record.chain(self.head);
        *self = Self { count: record.number, head: record.head };
    }
}

/// `COUNT:HASH`.
impl std::fmt::Display for AuditHead {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.count, self.head)
    }
}

impl AuditRecord {
    /// The head of the chain with this record on top of `previous`.
    #[must_use]
    pub fn chain(&self, previous: Digest) -> Digest {
        self.chain_with(previous, self.objects.iter().map(ToString::to_string))
    }

    /// Likewise with its objects as text, as in an export.
    #[must_use]
    pub fn chain_with(&self, previous: Digest, objects: impl Iterator<Item = String>) -> Digest {
        let mut out = previous.0.to_vec();
        let mut text = |text: &str| {
            out.extend((text.len() as u64).to_be_bytes());
            out.extend(text.as_bytes());
        };
        text(self.principal.as_str());
        text(self.request_id.as_str());
        text(&self.action);
        text(self.reason.as_deref().unwrap_or_default());
        text(&match &self.result {
            AuditResult::Started => String::new(),
            AuditResult::Done(config_version) => config_version.to_string(),
            AuditResult::Refused(code) => code.clone(),
        });
        objects.for_each(|object| text(&object));
        out.extend(self.number.to_be_bytes());
        out.extend(self.index.to_be_bytes());
        out.extend(self.at.as_millis().to_be_bytes());
        out.extend([u8::from(self.reason.is_some()), u8::from(self.replayed)]);
        out.extend(self.command.0);
        Digest::of("audit", &out)
    }
}
