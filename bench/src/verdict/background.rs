//! Ordinary checks and success reports at a fixed rate. The loop is open, so a slow cluster gets the same load as a fast one.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidegate_client::device::v1::{CheckRequest, InstallEvent, InstallEventKind};
use tidegate_client::{Client, Error};
use tidegate_platform::{Random as _, SeededRandom};

use super::setup::Roster;
use super::shuffle;
use super::sites::{self, Sites};

/// One in this many requests is a success report, while admitted devices remain that have sent none.
const REQUESTS_PER_REPORT: usize = 4;

/// The devices that go about their business while some rollouts fail.
pub struct Background {
    /// The requests that have finished.
    pub traffic: Traffic,
    sites: Sites,
    random: SeededRandom,
    /// Admitted devices that have not reported yet.
    installing: Vec<usize>,
    /// Devices that have reported success. A check with the old release would imply a rollback.
    updated: BTreeSet<usize>,
}

/// Requests by their result.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    /// Checks that got a decision.
    pub checks: u64,
    /// Success reports that were acknowledged.
    pub reports: u64,
    /// Requests of either kind that failed.
    pub errors: u64,
}

enum Request {
    Check(CheckRequest),
    Report(InstallEvent),
}

impl Background {
    /// All devices check, and those on the `healthy` rosters report success.
    pub fn new(sites: Sites, healthy: &[Roster], seed: u64) -> Self {
        let random = SeededRandom::new(seed);
        let mut installing: Vec<usize> = healthy.iter().flat_map(|roster| roster.admitted.iter().copied()).collect();
        shuffle(&mut installing, &random);
        Self { traffic: Traffic::default(), sites, random, installing, updated: BTreeSet::new() }
    }

    /// Sends `rate` requests per second, to each of the `nodes` in turn, until it is dropped.
    pub async fn run(&mut self, nodes: &[Client], rate: u32) -> Infallible {
        let mut ticks = tokio::time::interval(Duration::from_secs(1) / rate);
        let (mut in_flight, mut number) = (FuturesUnordered::new(), 0);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    in_flight.push(self.request(number).send(&nodes[number % nodes.len()]));
                    number += 1;
                }
                Some(result) = in_flight.next() => match result {
                    Ok(Request::Check(_)) => self.traffic.checks += 1,
                    Ok(Request::Report(_)) => self.traffic.reports += 1,
                    Err(_) => self.traffic.errors += 1,
                },
            }
        }
    }

    fn request(&mut self, number: usize) -> Request {
        if number.is_multiple_of(REQUESTS_PER_REPORT)
            && let Some(device) = self.installing.pop()
        {
            self.updated.insert(device);
            let release = sites::new_release(self.sites.site_of(device));
            return Request::Report(sites::event(device, release, InstallEventKind::Succeeded));
        }
        let device = (self.random.u64() % self.sites.devices as u64) as usize;
        let release = if self.updated.contains(&device) { sites::new_release } else { sites::old_release };
        Request::Check(self.sites.check(device, release(self.sites.site_of(device))))
    }
}

impl Request {
    async fn send(self, node: &Client) -> Result<Self, Error> {
        match &self {
            Self::Check(check) => drop(node.check_as_device(check).await?),
            Self::Report(event) => node.report_as_device(vec![event.clone()]).await.map(drop)?,
        }
        Ok(self)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn each_healthy_device_reports_once_and_then_checks_with_the_new_release() {
        let healthy = [Roster { site: 1, admitted: vec![1, 3, 5], bystander: 7 }];
        let mut background = Background::new(Sites::new(2, 48).unwrap(), &healthy, 7);
        let (mut reported, mut updated_checks) = (BTreeSet::new(), 0);
        for number in 0..1_000 {
            match background.request(number) {
                Request::Report(event) => assert!(event.release() == "new-1" && reported.insert(event.device)),
                Request::Check(check) => {
                    assert_eq!(check.release() == "new-1", reported.contains(check.device()));
                    updated_checks += usize::from(check.release() == "new-1");
                }
            }
        }
        assert_eq!(reported, [1, 3, 5].map(sites::key).into());
        assert!(updated_checks > 0);
    }
}
