//! Command-line arguments.

use std::path::PathBuf;

use tidegate_consensus::freshness::Sabotage as Freshness;
use tidegate_store::Sabotage as Log;

pub const USAGE: &str = "usage: sim --seed N [--json] [--dump FILE] [--leak] [--verbose]
           [--sabotage clock-first|reused-start|no-quorum-round|never-expires|ack-before-sync|vote-unsynced|vote-forgotten
                      |events-count-again|events-dropped|snapshot-truncated
                      |files-not-stored|pieces-withheld|downloads-corrupted|idle]";

/// What to run.
#[derive(Clone, Debug, Default)]
pub struct Arguments {
    pub seed: u64,
    pub json: bool,
    pub verbose: bool,
    /// One node uses the OS random source instead of its seed.
    pub leak: bool,
    pub dump: Option<PathBuf>,
    pub broken: Broken,
}

/// Deliberate bugs in the nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Broken {
    pub freshness: Option<Freshness>,
    pub log: Option<Log>,
    pub defect: Option<Defect>,
}

/// A defect that the oracles of events and files must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// Events are not deduplicated across entries.
    EventsCountAgain,
    /// Every fifth entry of the event log is acknowledged but not applied.
    EventsDropped,
    /// Only the header of an event log snapshot is installed.
    SnapshotTruncated,
    /// Peers report files that they do not store.
    FilesNotStored,
    /// Node 3 cannot fetch pieces.
    PiecesWithheld,
    /// One bit of each download is flipped.
    DownloadsCorrupted,
    /// No client sends events or files.
    Idle,
}

pub fn parse(mut words: impl Iterator<Item = String>) -> Result<Arguments, String> {
    let mut arguments = Arguments::default();
    let mut seed = None;
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        match word.as_str() {
            "--seed" => seed = Some(value()?.parse().map_err(|error| format!("--seed: {error}"))?),
            "--dump" => arguments.dump = Some(value()?.into()),
            "--sabotage" => arguments.broken = broken(&value()?)?,
            "--json" => arguments.json = true,
            "--leak" => arguments.leak = true,
            "--verbose" => arguments.verbose = true,
            _ => return Err(format!("unknown argument {word}")),
        }
    }
    arguments.seed = seed.ok_or("--seed is missing")?;
    Ok(arguments)
}

fn broken(name: &str) -> Result<Broken, String> {
    let freshness = |how| Broken { freshness: Some(how), ..Broken::default() };
    let log = |how| Broken { log: Some(how), ..Broken::default() };
    let defect = |how| Broken { defect: Some(how), ..Broken::default() };
    Ok(match name {
        "clock-first" => freshness(Freshness::ClockReadFirst),
        "reused-start" => freshness(Freshness::ReusedStart),
        "no-quorum-round" => freshness(Freshness::NoQuorumRound),
        "never-expires" => freshness(Freshness::NeverExpires),
        "ack-before-sync" => log(Log::AckBeforeSync),
        "vote-unsynced" => log(Log::VoteUnsynced),
        "vote-forgotten" => log(Log::VoteForgotten),
        "events-count-again" => defect(Defect::EventsCountAgain),
        "events-dropped" => defect(Defect::EventsDropped),
        "snapshot-truncated" => defect(Defect::SnapshotTruncated),
        "files-not-stored" => defect(Defect::FilesNotStored),
        "pieces-withheld" => defect(Defect::PiecesWithheld),
        "downloads-corrupted" => defect(Defect::DownloadsCorrupted),
        "idle" => defect(Defect::Idle),
        _ => return Err(format!("unknown sabotage {name}")),
    })
}
