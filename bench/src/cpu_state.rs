//! The state of the CPUs during a write benchmark. If the CPU that handles disk interrupts is in a deep idle state, an fsync can
//! take milliseconds instead of 0.1 ms.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;

/// The PM QoS file for the maximum wake-up latency, in microseconds. The limit applies while the file is open.
const LATENCY_REQUEST: &str = "/dev/cpu_dma_latency";

/// What the CPUs do besides the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CpuState {
    /// Idle CPUs may sleep.
    MaySleep,
    /// Idle CPUs poll instead of sleeping.
    KeptAwake,
    /// Each CPU also runs a busy loop at the lowest priority.
    Busy,
}

/// Keeps the state until dropped.
pub enum Guard {
    None,
    #[expect(dead_code, reason = "the limit applies while the file is open")]
    Awake(File),
    Busy(Vec<Child>),
}

impl CpuState {
    /// All states, the quietest first.
    pub const ALL: [Self; 3] = [Self::MaySleep, Self::KeptAwake, Self::Busy];

    /// Its name in row names.
    pub const fn name(self) -> &'static str {
        match self {
            Self::MaySleep => "processors left alone",
            Self::KeptAwake => "processors kept awake",
            Self::Busy => "beside busy processes",
        }
    }

    /// Enters the state. Keeping CPUs awake fails without the permission to do so.
    pub fn enter(self) -> anyhow::Result<Guard> {
        match self {
            Self::MaySleep => Ok(Guard::None),
            Self::KeptAwake => {
                let mut request = OpenOptions::new().write(true).open(LATENCY_REQUEST).context(LATENCY_REQUEST)?;
                request.write_all(&0_i32.to_ne_bytes()).context(LATENCY_REQUEST)?;
                Ok(Guard::Awake(request))
            }
            Self::Busy => {
                let count = std::thread::available_parallelism().map_or(1, usize::from);
                Ok(Guard::Busy((0..count).map(|_| busy()).collect::<anyhow::Result<_>>()?))
            }
        }
    }
}

fn busy() -> anyhow::Result<Child> {
    let mut command = Command::new("nice");
    command.args(["-n", "19", "sh", "-c", "while :; do :; done"]).stdin(Stdio::null());
    command.spawn().context("cannot start a busy process")
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Self::Busy(children) = self {
            for child in children {
                child.kill().ok();
                child.wait().ok();
            }
        }
    }
}
