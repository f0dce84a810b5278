//! Threads for blocking work, which are reused while work of the same name keeps coming.
//!
//! A new thread starts with an empty heap, and what it has allocated is slow to free once it has ended. Tokio's pool does not fit: its
//! runtime waits for it at shutdown, and work must inherit the priority of the thread that starts it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::Duration;

type Work = Box<dyn FnOnce() + Send>;

/// An idle thread ends after this time, and frees its memory. The periodic tasks of an idle node are rarer.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_millis(400);

thread_local! {
    /// The threads that this one has started. Their channels have no buffer, so only an idle thread accepts work.
    static STARTED: RefCell<BTreeMap<&'static str, Vec<SyncSender<Work>>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Starts `work` at once, on an idle thread or a new one.
pub(crate) fn spawn(name: &'static str, keep_alive: Duration, mut work: Work) -> io::Result<()> {
    STARTED.with_borrow_mut(|started| {
        let (threads, mut index) = (started.entry(name).or_default(), 0);
        while let Some(thread) = threads.get(index) {
            match thread.try_send(work) {
                Ok(()) => return Ok(()),
                Err(TrySendError::Full(refused)) => (work, index) = (refused, index + 1),
                Err(TrySendError::Disconnected(refused)) => (work, _) = (refused, threads.swap_remove(index)),
            }
        }
        let (sender, receiver) = sync_channel(0);
        threads.push(sender);
        let run = move || {
            std::iter::once(work).chain(std::iter::from_fn(|| receiver.recv_timeout(keep_alive).ok())).for_each(|work| work())
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::mpsc::channel;
    use std::sync::{Arc, Barrier};
    use std::thread::{ThreadId, current};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn thread_of_work(keep_alive: Duration) -> ThreadId {
        let (sender, id) = channel();
        spawn("work", keep_alive, Box::new(move || sender.send(current().id()).unwrap())).unwrap();
        id.recv().unwrap()
    }

    #[test]
    fn an_idle_thread_is_reused() {
        let first = thread_of_work(HOUR);
        assert!((0..1_000_000).any(|_| thread_of_work(HOUR) == first));
    }

    #[test]
    fn work_never_waits_for_other_work() {
        let all = Arc::new(Barrier::new(5));
        for all in std::iter::repeat_n(Arc::clone(&all), 4) {
            spawn("work", HOUR, Box::new(move || _ = all.wait())).unwrap();
        }
        all.wait();
        assert_eq!(STARTED.with_borrow(|started| started["work"].len()), 4);
    }

    #[test]
    fn threads_that_end_or_panic_lose_no_work_and_are_forgotten() {
        spawn("work", HOUR, Box::new(|| panic!("on purpose"))).unwrap();
        (0..1_000).for_each(|number| _ = thread_of_work(Duration::from_micros(number % 20)));
        assert!(STARTED.with_borrow(|started| started["work"].len()) < 500);
    }
}
