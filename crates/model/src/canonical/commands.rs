//! Canonical encoding of commands: two requests are the same request exactly if these bytes are.

use super::Canonical;
use crate::{
    AmbiguousChange, CascadeDelete, Command, ControllerStep, Delete, Digest, Document, Role, SettingsChange, StepAction,
    TokenChange, Transition, Verb,
};

impl Command {
    /// Identifies the request in the request table and the audit chain, so the digest of an existing command never changes.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut out = Vec::new();
        super::SCHEMA.encode(&mut out);
        self.encode(&mut out);
        Digest::of("command", &out)
    }
}

impl Canonical for Digest {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.0);
    }
}

impl<A: Canonical, B: Canonical> Canonical for (A, B) {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
    }
}

impl<T: Canonical> Canonical for Box<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        (**self).encode(out);
    }
}

impl Canonical for Command {
    fn encode(&self, out: &mut Vec<u8>) {
        let tagged: (u8, &dyn Canonical) = match self {
            Self::Apply(documents) => (1, documents),
            Self::Transition(transition) => (2, transition),
            Self::Delete(delete) => (3, delete),
            Self::Batch(commands) => (4, commands),
            Self::Settings(change) => (5, change),
            // These three share the tag of settings, whose message carries them.
            Self::CascadeDelete(delete) => (5, &((3_u8, delete), SettingsChange::default())),
            Self::Trust(change) => (5, &((4_u8, change), SettingsChange::default())),
            Self::Ambiguous(change) => (5, change),
            Self::Token(change) => (6, change),
            Self::ControllerStep(step) => (7, step),
            Self::Rollback(rollback) => (8, rollback),
            Self::RollbackSettings(change) => (9, change),
            Self::PruneReleases(prune) => (10, prune),
            Self::Retention(change) => (11, change),
            Self::Merge(manifests) => (12, manifests),
            Self::Acknowledge => return 13_u8.encode(out),
        };
        tagged.encode(out);
    }
}

impl Canonical for SettingsChange {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { expected_version, history_versions_max, audit_records_max, cluster_version, fleet_limits } = self;
        // A newer field comes first and only if it is set, behind a tag that no option begins with. The next free tag is 5.
        if let Some(limits) = fleet_limits {
            (2_u8, limits).encode(out);
        }
        ((expected_version, history_versions_max), (audit_records_max, cluster_version)).encode(out);
    }
}

impl Canonical for AmbiguousChange {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { settings, cascade_delete, trust } = self;
        if let Some(delete) = cascade_delete {
            (3_u8, delete).encode(out);
        }
        if let Some(change) = trust {
            (4_u8, change).encode(out);
        }
        settings.encode(out);
    }
}

encode_fields! {
    Document { spec, expected_version }
    Transition { release, expected_version, reason, verb }
    Delete { object, expected_version }
    CascadeDelete { product, expected_version }
    TokenChange { name, grant }
    ControllerStep { release, expected_version, step }
}

encode_variants! {
    Verb {
        1 Publish { supersede, insert_unphased },
        2 Pause,
        3 Resume { acknowledge },
        4 Withdraw { revert_to, revert_share, open_barrier },
        5 Complete,
        6 Advance { domain },
        7 Approve { by, device },
        8 Discard,
        9 Disable,
        10 Enable,
        11 Clear { device },
        12 Promote { to, new_id, keep_version },
    }
    StepAction {
        1 Fire,
        2 OpenCells(domains),
        3 Settle { domain },
        4 Doubt { domain, lack },
        5 Pass { domain, evidence },
        6 Fail { domain, reason, evidence },
        7 Admit { devices, size },
        8 Freeze { since },
        9 Thaw { until },
        10 Complete,
        11 Follow { cohort },
        12 Dismiss(devices),
        13 SetHeld(held),
        14 OpenBoards(boards),
        15 EndPacing,
        16 TrimRoster { keep },
    }
    Role { 1 Read, 2 Operate, 3 Admin, 4 Backup }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::ids::ReleaseId;

    #[test]
    fn fleet_limits_change_only_the_digests_of_commands_that_have_them() {
        let settings = |fleet_limits| Command::Settings(SettingsChange { fleet_limits, ..SettingsChange::default() });
        assert_eq!(settings(None).digest(), Digest::of("command", &[0, 0, 0, 1, 5, 0, 0, 0, 0]));
        assert_ne!(settings(None).digest(), settings(Some(crate::FleetLimitsChange::default())).digest());
    }

    #[test]
    fn different_requests_have_different_digests() {
        let transition = |verb, reason: Option<&str>| {
            let release = ReleaseId::new("r1").unwrap();
            Command::Transition(Transition { release, expected_version: None, reason: reason.map(str::to_owned), verb })
        };
        let pause = transition(Verb::Pause, None);
        assert_eq!(pause.digest(), transition(Verb::Pause, None).digest());
        let others = [
            transition(Verb::Complete, None),
            transition(Verb::Pause, Some("")),
            transition(Verb::Resume { acknowledge: false }, None),
            transition(Verb::Resume { acknowledge: true }, None),
            Command::Batch(vec![pause.clone()]),
            Command::Batch(vec![]),
            Command::Apply(vec![]),
        ];
        for other in others {
            assert_ne!(pause.digest(), other.digest(), "{other:?}");
        }
    }
}
