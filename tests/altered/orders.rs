//! Fault injection commands, one per line of standard input.

use std::io::BufRead as _;
use std::sync::Arc;
use std::time::Duration;

use tidegate_platform::{Clock, Platform};
use tokio::sync::oneshot;

use crate::clock::CommandedClock;
use crate::disk::{CommandedVfs, Mode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    /// `clock MS`: sets the wall clock's offset and stops any drift.
    Clock { ahead_ms: i64 },
    /// `drift PPM`: sets the wall clock's drift rate.
    Drift { ppm: i32 },
    /// `disk go`, `disk stall`, `disk slow MS`, `disk fail`.
    Disk(Mode),
}

fn read(line: &str) -> Option<Order> {
    let words: Vec<&str> = line.split_whitespace().collect();
    Some(match words[..] {
        ["clock", ahead_ms] => Order::Clock { ahead_ms: ahead_ms.parse().ok()? },
        ["drift", ppm] => Order::Drift { ppm: ppm.parse().ok()? },
        ["disk", "go"] => Order::Disk(Mode::Normal),
        ["disk", "stall"] => Order::Disk(Mode::Stalls),
        ["disk", "slow", longer_ms] => Order::Disk(Mode::Slow(Duration::from_millis(longer_ms.parse().ok()?))),
        ["disk", "fail"] => Order::Disk(Mode::Fails),
        _ => return None,
    })
}

/// A platform whose clock and disk follow standard input, and a channel that fires when it closes.
pub fn platform() -> (Platform, oneshot::Receiver<()>) {
    let (clock, disk) = (Arc::new(CommandedClock::default()), CommandedVfs::default());
    let (files, wall) = (Arc::new(disk.clone()), Arc::clone(&clock) as Arc<dyn Clock>);
    let (ended, end) = oneshot::channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            match read(&line) {
                Some(Order::Clock { ahead_ms }) => clock.set(ahead_ms),
                Some(Order::Drift { ppm }) => clock.drift(ppm),
                Some(Order::Disk(mode)) => disk.set(mode),
                None => eprintln!("unknown command {line:?}"),
            }
        }
        ended.send(()).ok();
    });
    (Platform { clock: wall, vfs: files, ..Platform::system() }, end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_order_is_understood_and_nothing_else() {
        let orders = ["clock -5", "drift -200", "disk go", "disk stall", "disk slow 30", "disk fail"].map(read);
        let modes = [Mode::Normal, Mode::Stalls, Mode::Slow(Duration::from_millis(30)), Mode::Fails];
        assert_eq!(orders[..2], [Some(Order::Clock { ahead_ms: -5 }), Some(Order::Drift { ppm: -200 })]);
        assert_eq!(orders[2..], modes.map(|mode| Some(Order::Disk(mode))));
        assert_eq!(["", "clock", "drift fast", "disk slow", "disk melt"].map(read), [None; 5]);
    }
}
