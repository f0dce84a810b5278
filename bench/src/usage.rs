//! CPU and memory usage of a process, from `/proc`.

use std::time::Duration;

use anyhow::Context as _;

/// `USER_HZ`, the unit of CPU times in `/proc`.
const TICKS_PER_SECOND: u64 = 100;

/// One sample.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// CPU time of all threads, with a resolution of 10 ms.
    pub cpu: Duration,
    /// Resident set size in bytes.
    pub resident_bytes: u64,
    /// The largest resident set size since the process started.
    pub resident_bytes_peak: u64,
}

impl Usage {
    /// Samples a running process.
    pub fn of(pid: u32) -> anyhow::Result<Self> {
        let read =
            |name: &str| std::fs::read_to_string(format!("/proc/{pid}/{name}")).with_context(|| format!("process {pid} is gone"));
        let ticks = ticks(&read("stat")?).context("cannot parse the CPU times")?;
        let status = read("status")?;
        let resident = kib(&status, "VmRSS:").context("VmRSS is missing")?;
        let peak = kib(&status, "VmHWM:").context("VmHWM is missing")?;
        let cpu = Duration::from_millis(ticks * 1_000 / TICKS_PER_SECOND);
        Ok(Self { cpu, resident_bytes: resident * 1_024, resident_bytes_peak: peak * 1_024 })
    }
}

/// CPU usage between two samples, in percent of one core.
pub fn percent(before: &Usage, after: &Usage, elapsed: Duration) -> f64 {
    after.cpu.saturating_sub(before.cpu).as_secs_f64() * 100.0 / elapsed.as_secs_f64()
}

/// User plus system time. The command name before them may contain spaces and parentheses.
fn ticks(stat: &str) -> Option<u64> {
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split_whitespace().collect();
    Some(fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?)
}

fn kib(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn proc_files_are_parsed_whatever_the_command_name() {
        let stat = "7 (a b) c) S 1 7 7 0 -1 4194304 100 0 0 0 123 45 0 0 20 0 4 0 9 1 2 3";
        assert_eq!(ticks(stat), Some(168));
        assert_eq!(ticks("7 (a) S 1 2"), None);
        assert_eq!(kib("VmPeak:\t 9 kB\nVmRSS:\t    2048 kB\n", "VmRSS:"), Some(2_048));
        assert!(Usage::of(std::process::id()).unwrap().resident_bytes > 0);
    }
}
