//! A lock-free copy of the current membership.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;

use crate::node::types::Membership;
use crate::status::{Member, MemberKind};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) member: Member,
    pub(crate) kind: MemberKind,
}

/// One membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    by_id: BTreeMap<u64, Entry>,
}

impl Members {
    pub(crate) fn new(entries: impl IntoIterator<Item = Entry>) -> Self {
        Self { by_id: entries.into_iter().map(|entry| (entry.member.id, entry)).collect() }
    }

    pub(crate) fn of(membership: &Membership) -> Self {
        let voters: std::collections::BTreeSet<u64> = membership.voter_ids().collect();
        Self::new(membership.nodes().map(|(id, record)| Entry {
            member: record.member(*id),
            kind: if voters.contains(id) { MemberKind::Voter } else { MemberKind::Learner },
        }))
    }

    pub(crate) fn get(&self, node: u64) -> Option<&Entry> {
        self.by_id.get(&node)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.by_id.values()
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.iter().filter(|entry| entry.kind == MemberKind::Voter).map(|entry| &entry.member)
    }
}

/// The current [`Members`]; cheap to clone.
pub(crate) type ClusterMembers = Arc<ArcSwap<Members>>;
