//! The power-loss suite: hundreds of crashes, and the seven broken builds that it must detect.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests print what they showed")]

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_store::testing::FaultVfs;
use tidegate_store::testing::power_loss::{self, Report};
use tidegate_store::{ClusterId, DataDir, Identity, LogOptions, LogStore as _, Op, Sabotage, StoreUuid};

const STORES: u64 = 32;
const LIVES: u64 = 15;

/// How many stores to crash: more than usual if the environment says so.
fn stores() -> u64 {
    std::env::var("TIDEGATE_POWER_LOSS_STORES").ok().and_then(|count| count.parse().ok()).unwrap_or(STORES)
}

#[test]
fn nothing_acknowledged_is_lost_in_hundreds_of_power_losses() {
    let mut total = Report::default();
    for seed in 0..stores() {
        let report = power_loss::run(seed, LIVES, None).unwrap_or_else(|violation| panic!("{violation}"));
        total.power_losses += report.power_losses;
        total.kills += report.kills;
        total.failed_syncs += report.failed_syncs;
        total.acknowledged += report.acknowledged;
        total.snapshots += report.snapshots;
    }
    println!("{total:?}");
    assert!(total.power_losses >= 300, "{total:?}");
    assert!(total.kills >= 30 && total.failed_syncs >= 10 && total.snapshots >= 300, "{total:?}");
    assert!(total.acknowledged >= 100 * (total.power_losses + total.kills), "{total:?}");
}

#[test]
fn every_broken_build_is_detected() {
    for step in Sabotage::ALL {
        let noticed = (0..STORES).find_map(|seed| power_loss::run(seed, LIVES, Some(step)).err());
        let violation = noticed.unwrap_or_else(|| panic!("{step:?} was never noticed"));
        println!("{step:?}: {violation}");
    }
}

/// The vote that a log knows after one was acknowledged and the process was killed.
fn vote_after_a_kill(options: &LogOptions) -> Option<Bytes> {
    let (vfs, identity) = (FaultVfs::new(), Identity { cluster: ClusterId([1; 16]), node: 1, store: StoreUuid([2; 16]) });
    let mut home = DataDir::open(Arc::new(vfs.clone()), Path::new("/node")).unwrap();
    home.initialize(identity, 1, 0, options).unwrap();
    let (log, mut writer) = home.open_log(0, options).unwrap();
    log.submit(Op::SaveVote(Bytes::from_static(b"v")), Box::new(|result| result.unwrap())).unwrap();
    writer.drive().unwrap();
    let home = DataDir::open(Arc::new(vfs.kill()), Path::new("/node")).unwrap();
    home.open_log(0, options).unwrap().0.state().vote
}

#[test]
fn a_killed_process_remembers_its_vote_unless_it_was_not_written() {
    assert_eq!(vote_after_a_kill(&LogOptions::small()).as_deref(), Some(&b"v"[..]));
    assert_eq!(vote_after_a_kill(&LogOptions::small().broken(Sabotage::VoteForgotten)), None);
}

#[test]
fn a_run_can_be_repeated_from_its_seed() {
    let first = power_loss::run(77, 6, None).unwrap();
    assert_eq!(first, power_loss::run(77, 6, None).unwrap());
}
