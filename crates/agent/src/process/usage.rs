//! Measures the memory and CPU time of a service in `/proc`.

// past the seam: reads /proc
use std::fs;

use super::marks::Process;

/// Finding the processes of a service reads all of `/proc`, so a list that was found twice in a row is kept for this long.
const LIST_AGE_MAX_MS: i64 = 60_000;
/// CPU time is averaged over at least this long.
const CPU_WINDOW_MIN_MS: i64 = 1_000;
/// The unit of CPU times in `/proc`.
const TICK_MS: f64 = 10.0;

/// The resources that the processes of a service use.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usage {
    /// Resident or swapped out.
    pub memory_bytes: u64,
    /// Of one core, since the previous measurement.
    pub cpu_percent: Option<f64>,
}

/// The previous measurement of a service.
#[derive(Debug, Default)]
pub(super) struct Meter {
    processes: Vec<Process>,
    /// `None` if the list had changed: a short-lived child or a worker that is starting may be missing from it.
    listed_ms: Option<i64>,
    /// When, and the ticks so far.
    cpu: Option<(i64, u64)>,
    cpu_percent: Option<f64>,
}

impl Meter {
    /// `None` without `/proc`, or if the service has no process.
    pub(super) fn measure(&mut self, list: impl FnOnce() -> Vec<Process>, now: i64) -> Option<Usage> {
        let is_recent = self.listed_ms.is_some_and(|at_ms| (0..LIST_AGE_MAX_MS).contains(&(now - at_ms)));
        if !is_recent || self.processes.is_empty() || !self.processes.iter().all(Process::is_alive) {
            let before = std::mem::replace(&mut self.processes, list());
            self.listed_ms = (before == self.processes).then_some(now);
        }
        let each = self.processes.iter().filter_map(|process| read(process.pid));
        let (memory_bytes, ticks) = each.reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))?;
        if self.cpu.is_none_or(|(at_ms, _)| !(0..CPU_WINDOW_MIN_MS).contains(&(now - at_ms))) {
            // The sum falls if a process has exited and no other one has waited for it.
            let used = |(at_ms, before): (i64, u64)| {
                Some((ticks.checked_sub(before)? as f64 * TICK_MS, u64::try_from(now - at_ms).ok()?))
            };
            self.cpu_percent = self.cpu.replace((now, ticks)).and_then(used).map(|(cpu_ms, ms)| 100.0 * cpu_ms / ms as f64);
        }
        Some(Usage { memory_bytes, cpu_percent: self.cpu_percent })
    }
}

/// The memory of a process, and its CPU ticks with those of the children that it has waited for.
fn read(pid: i32) -> Option<(u64, u64)> {
    let text = |file| fs::read(format!("/proc/{pid}/{file}")).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let (status, stat) = (text("status")?, text("stat")?);
    let sizes = status.lines().filter_map(|line| line.strip_prefix("VmRSS:").or_else(|| line.strip_prefix("VmSwap:")));
    let kibibytes: u64 = sizes.filter_map(|size| size.split_whitespace().next()?.parse::<u64>().ok()).sum();
    let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(4).filter_map(|field| field.parse::<u64>().ok());
    Some((kibibytes * 1024, ticks.sum()))
}

#[cfg(all(test, target_os = "linux"))]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn memory_and_cpu_time_of_a_process_are_measured() {
        let (mut meter, own) = (Meter::default(), || Vec::from_iter(Process::own()));
        assert_eq!(meter.measure(own, 0).unwrap().cpu_percent, None);
        let (block, ticks) = (std::hint::black_box(vec![1_u8; 64 << 20]), || read(own()[0].pid).unwrap().1);
        let started = ticks();
        while ticks() < started + 2 {}
        let usage = meter.measure(own, 1_000).unwrap();
        assert!(usage.memory_bytes > block.len() as u64 && usage.cpu_percent >= Some(2.0), "{usage:?}");
        assert_eq!(Meter::default().measure(Vec::new, 0), None);
    }

    #[test]
    fn a_list_of_processes_is_kept_only_once_it_has_been_found_twice() {
        let (mut meter, mut listed) = (Meter::default(), Vec::new());
        for secs in 0..100 {
            let list = || {
                listed.push(secs);
                Process::own().into_iter().cycle().take(if secs == 0 { 1 } else { 2 }).collect()
            };
            meter.measure(list, secs * 1_000).unwrap();
        }
        assert_eq!(listed, [0, 1, 2, 62]);
    }
}
