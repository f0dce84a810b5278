//! Member reachability, from this node's own calls or from the leader's record.
//!
//! Only responses count: a member that can send but not receive is down. A node calls all others only as leader or candidate.
//! Otherwise it copies the leader's record, so that a new leader knows how long a member has been away.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tidegate_platform::{BootTime, Clock};

use crate::limits::{AWAY_AFTER, CONTACT_AGE_MAX, REASON_CHARS_MAX};
use crate::peer::link::CallError;
use crate::status::Presence;

/// One instant on both clocks: boot time for ages, wall time for display.
#[derive(Clone, Copy, Debug)]
struct Instants {
    boot: BootTime,
    wall_ms: i64,
}

/// The reachability of one member.
#[derive(Clone, Debug, Default)]
struct Contact {
    /// Its last response.
    last_response: Option<Instants>,
    /// The failure since then.
    failure: Option<Failure>,
    /// Its own reason for not serving checks.
    unready: Option<String>,
}

#[derive(Clone, Debug)]
struct Failure {
    since: Instants,
    /// When it was last observed.
    last_seen: BootTime,
    why: String,
}

/// All contacts; bounded by the number of nodes that ever were members.
pub(crate) struct Contacts {
    clock: Arc<dyn Clock>,
    by_id: Mutex<BTreeMap<u64, Contact>>,
}

impl Contacts {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, by_id: Mutex::default() }
    }

    fn now(&self) -> Instants {
        Instants { boot: self.clock.boot(), wall_ms: self.clock.wall_ms() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Contact>> {
        self.by_id.lock().expect("no panic happens under this lock")
    }

    /// Records the outcome of a call to `node`.
    pub(crate) fn note<T>(&self, node: u64, outcome: &Result<T, CallError>) {
        match outcome {
            Ok(_) => self.mark_up(node),
            Err(error) => self.failed(node, why(error)),
        }
    }

    /// Marks `node` as up.
    pub(crate) fn mark_up(&self, node: u64) {
        let now = self.now();
        let mut contacts = self.lock();
        let contact = contacts.entry(node).or_default();
        (contact.last_response, contact.failure) = (Some(now), None);
    }

    fn failed(&self, node: u64, why: String) {
        let now = self.now();
        let mut contacts = self.lock();
        let contact = contacts.entry(node).or_default();
        contact.unready = None;
        let since = contact.failure.as_ref().map_or(now, |failure| failure.since);
        contact.failure = Some(Failure { since, last_seen: now.boot, why });
    }

    /// Records the leader's report that `node` is away.
    pub(crate) fn away(&self, node: u64, since_ms: i64, why: String) {
        let now = self.clock.boot();
        let since = Instants { boot: BootTime(now.0.saturating_sub(AWAY_AFTER)), wall_ms: since_ms };
        let failure = Some(Failure { since, last_seen: now, why });
        self.lock().insert(node, Contact { last_response: None, failure, unready: None });
    }

    /// Records why `node` serves no checks; empty if it does.
    pub(crate) fn set_unready(&self, node: u64, unready: &str) {
        let unready = Some(unready).filter(|text| !text.is_empty()).map(|text| text.chars().take(REASON_CHARS_MAX).collect());
        self.lock().entry(node).or_default().unready = unready;
    }

    /// Whether `node` is up, and the reason if it is away or not ready.
    pub(crate) fn presence(&self, node: u64) -> (Presence, Option<String>) {
        let now = self.clock.boot();
        let contacts = self.lock();
        let Some(Contact { last_response, failure, unready }) = contacts.get(&node) else { return (Presence::Unknown, None) };
        if last_response.is_some_and(|last_response| now.since(last_response.boot) <= AWAY_AFTER) {
            return (Presence::Up, unready.clone());
        }
        // A failure must persist: the first call after this process was suspended fails spuriously.
        let is_persistent = |failure: &&Failure| {
            now.since(failure.since.boot) >= AWAY_AFTER / 2 && now.since(failure.last_seen) <= CONTACT_AGE_MAX
        };
        match failure.as_ref().filter(is_persistent) {
            Some(Failure { since, why, .. }) => {
                let since_ms = last_response.unwrap_or(*since).wall_ms;
                (Presence::Away { since_ms }, Some(why.clone()))
            }
            None => (Presence::Unknown, None),
        }
    }
}

/// Describes a failed call, to follow the member's name in a sentence.
fn why(error: &CallError) -> String {
    use std::io::ErrorKind;
    match error {
        CallError::NotConnected(error) if error.kind() == ErrorKind::ConnectionRefused => "refuses connections".to_owned(),
        CallError::NotConnected(error) if error.kind() == ErrorKind::TimedOut => "does not respond".to_owned(),
        CallError::NotConnected(error) => truncate(&format!("cannot be reached: {error}")),
        CallError::Broken(_) => "drops connections".to_owned(),
        CallError::TimedOut(_) => "does not respond".to_owned(),
        CallError::Remote(status) => truncate(&format!("refuses the calls of this cluster: {}", status.message())),
    }
}

fn truncate(text: &str) -> String {
    text.chars().take(REASON_CHARS_MAX).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;
    const EPOCH_MS: i64 = 1_700_000_000_000;

    #[derive(Default)]
    struct ManualClock(Mutex<Duration>);

    impl ManualClock {
        fn pass(&self, by: Duration) {
            *self.0.lock().unwrap() += by;
        }
    }

    impl Clock for ManualClock {
        fn boot(&self) -> BootTime {
            BootTime(Duration::from_secs(100) + *self.0.lock().unwrap())
        }

        fn wall_ms(&self) -> i64 {
            EPOCH_MS + i64::try_from(self.0.lock().unwrap().as_millis()).unwrap()
        }
    }

    fn contacts() -> (Arc<ManualClock>, Contacts) {
        let manual = Arc::new(ManualClock::default());
        let contacts = Contacts::new(Arc::clone(&manual) as Arc<dyn Clock>);
        (manual, contacts)
    }

    fn refused() -> Result<(), CallError> {
        Err(CallError::NotConnected(std::io::ErrorKind::ConnectionRefused.into()))
    }

    #[test]
    fn a_member_is_away_since_its_last_response() {
        let (manual, contacts) = contacts();
        assert_eq!(contacts.presence(2), (Presence::Unknown, None));
        contacts.note(2, &Ok(()));
        for _ in 0..10 {
            manual.pass(MS(100));
            contacts.note(2, &refused());
        }
        assert_eq!(contacts.presence(2).0, Presence::Up, "a moment without an answer is none");
        manual.pass(AWAY_AFTER);
        let away = (Presence::Away { since_ms: EPOCH_MS }, Some("refuses connections".to_owned()));
        assert_eq!(contacts.presence(2), away);
        contacts.note(2, &Err::<(), _>(CallError::TimedOut(MS(100))));
        assert_eq!(contacts.presence(2), (away.0, Some("does not respond".to_owned())), "since when stays, why may change");
        contacts.mark_up(2);
        assert_eq!(contacts.presence(2), (Presence::Up, None));
    }

    #[test]
    fn a_local_suspend_marks_no_peer_away() {
        let (manual, contacts) = contacts();
        contacts.mark_up(2);
        manual.pass(Duration::from_secs(30));
        contacts.note(2, &Err::<(), _>(CallError::TimedOut(MS(100))));
        assert_eq!(contacts.presence(2), (Presence::Unknown, None));
    }

    #[test]
    fn a_new_leader_knows_since_when_a_member_has_been_away() {
        let (manual, contacts) = contacts();
        contacts.away(3, EPOCH_MS - 60_000, "refuses connections".to_owned());
        assert_eq!(contacts.presence(3).0, Presence::Away { since_ms: EPOCH_MS - 60_000 });
        manual.pass(MS(1_500));
        contacts.note(3, &refused());
        assert_eq!(contacts.presence(3).0, Presence::Away { since_ms: EPOCH_MS - 60_000 });
        manual.pass(CONTACT_AGE_MAX * 2);
        assert_eq!(contacts.presence(3).0, Presence::Unknown, "nobody has looked since");
    }

    #[test]
    fn a_reachable_member_reports_why_it_is_not_ready() {
        let (_, contacts) = contacts();
        contacts.set_unready(2, "draining");
        contacts.mark_up(2);
        assert_eq!(contacts.presence(2), (Presence::Up, Some("draining".to_owned())));
        contacts.set_unready(2, "");
        assert_eq!(contacts.presence(2), (Presence::Up, None));
        contacts.set_unready(2, "draining");
        contacts.note(2, &refused());
        contacts.mark_up(2);
        assert_eq!(contacts.presence(2), (Presence::Up, None), "what it said before it went is of no use");
    }
}
