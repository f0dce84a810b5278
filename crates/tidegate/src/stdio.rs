//! Print macros that tolerate a closed pipe, as in `tidegate get release | head -1`, where the standard ones panic.
//!
//! Further output is dropped and the command finishes, so its exit code stays accurate. Endless commands poll [`is_open`] or await
//! [`closed`]. Any other write error, such as a full disk, exits with 1.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

static IS_CLOSED: AtomicBool = AtomicBool::new(false);

macro_rules! print {
    ($($text:tt)*) => { $crate::stdio::out(format_args!($($text)*)) };
}

macro_rules! println {
    () => { $crate::stdio::out(format_args!("\n")) };
    ($($text:tt)*) => { $crate::stdio::out(format_args!("{}\n", format_args!($($text)*))) };
}

macro_rules! eprintln {
    ($($text:tt)*) => { $crate::stdio::err(format_args!("{}\n", format_args!($($text)*))) };
}

/// False once a write to standard output has hit a broken pipe.
pub fn is_open() -> bool {
    !IS_CLOSED.load(Ordering::Relaxed)
}

/// Completes when the reader closes standard output, without writing to it. Never completes for a regular file.
#[expect(deprecated, reason = "the descriptor must stay open, and standard output does")]
pub async fn closed() {
    if let Ok(stdout) = AsyncFd::with_interest(io::stdout(), Interest::ERROR)
        && stdout.ready(Interest::ERROR).await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Writes to standard output.
pub fn out(text: Arguments<'_>) {
    if !is_open() {
        return;
    }
    match write(io::stdout().lock(), text) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => IS_CLOSED.store(true, Ordering::Relaxed),
        Err(error) => {
            err(format_args!("error: cannot write to standard output: {error}\n"));
            std::process::exit(1);
        }
    }
}

/// Writes to standard error. Failures have nowhere to be reported.
pub fn err(text: Arguments<'_>) {
    write(io::stderr().lock(), text).ok();
}

/// Flushes immediately, because errors of the flush at exit are lost.
fn write(mut to: impl Write, text: Arguments<'_>) -> io::Result<()> {
    to.write_fmt(text)?;
    to.flush()
}
