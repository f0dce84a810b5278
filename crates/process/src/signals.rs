//! Stop and reload signals.

use std::io::{self, Read as _};

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// SIGXFSZ, which has this number on all supported Linux architectures and on macOS.
const FILE_SIZE_SIGNAL: i32 = 25;

/// The installed signal handlers.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    reload: Signal,
    stdin_end: Option<oneshot::Receiver<()>>,
}

impl Signals {
    /// Installs the handlers. SIGHUP no longer kills the process, and exceeding `ulimit -f` becomes a write error.
    /// With `stops_with_stdin`, the end of standard input counts as a stop signal.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn listen(stops_with_stdin: bool) -> io::Result<Self> {
        // Installing the handler is enough: the writer gets `EFBIG`.
        drop(signal(SignalKind::from_raw(FILE_SIZE_SIGNAL))?);
        let stdin_end = stops_with_stdin.then(|| {
            let (ended, stdin_end) = oneshot::channel();
            // A thread of its own, past the seam: a blocking read of standard input would hold up the runtime's shutdown.
            std::thread::spawn(move || {
                let mut sink = [0; 256];
                while matches!(io::stdin().lock().read(&mut sink), Ok(count) if count > 0) {}
                ended.send(()).ok();
            });
            stdin_end
        });
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            reload: signal(SignalKind::hangup())?,
            stdin_end,
        })
    }

    /// Waits for a stop (`true`) or reload (`false`) signal.
    pub(crate) async fn next_is_stop(&mut self) -> bool {
        let stdin_end = async {
            match &mut self.stdin_end {
                Some(ended) => drop(ended.await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => true,
            _ = self.interrupt.recv() => true,
            () = stdin_end => true,
            _ = self.reload.recv() => false,
        }
    }
}
