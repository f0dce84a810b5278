//! The typical fleets, and how their devices check and install.

use tidegate_model::{Ppm, Span, Timestamp, named_enum};

use crate::agenda::{Random, percent_of};
use crate::fleet::Fleet;
use crate::habits::{Habits, Wait};

const MINUTE: Span = Span::from_secs(60);
const HOUR: Span = Span::from_secs(60 * 60);
const DAY: Span = Span::from_days(1);
/// A maintenance window opens at midnight UTC.
const WINDOW: Span = Span::from_secs(2 * 60 * 60);

named_enum! {
    /// A typical fleet.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Kind {
        /// They check every minute, and install in a minute.
        Servers = "servers",
        /// They check every 5 minutes, and install in 40 minutes in a nightly two-hour window.
        Gateways = "gateways",
        /// They check hourly, and wait up to four hours for a reboot lock.
        ContainerHosts = "container-hosts",
        /// They wake every 6 hours, miss a fifth of their checks, and install over two wake-ups.
        Sensors = "sensors",
        /// They check daily, and wait up to five days for their user. 15% never install.
        Phones = "phones",
        /// They check at a daily launch except at weekends, install at the next launch, and send no events.
        DesktopApps = "desktop-apps",
    }
}

impl Kind {
    /// Gives a fleet this timing and behaviour.
    pub fn apply(self, fleet: &mut Fleet) {
        let share = |percent: u32| Ppm::new(percent * 10_000).ok();
        let base = Habits { has_history: true, is_typical: true, ..Habits::default() };
        let (check_interval, install, habits) = match self {
            Self::Servers => (MINUTE, MINUTE, base),
            Self::Gateways => (MINUTE.times(5), MINUTE.times(40), Habits { wait: Wait::Window, ..base }),
            Self::ContainerHosts => (HOUR, MINUTE.times(5), Habits { wait: Wait::Restart(HOUR.times(4)), ..base }),
            Self::Sensors => (HOUR.times(6), MINUTE, Habits { wait: Wait::NextCheck, missed_checks: share(20), ..base }),
            Self::Phones => (DAY, MINUTE.times(5), Habits { wait: Wait::Restart(DAY.times(5)), unwilling: share(15), ..base }),
            Self::DesktopApps => {
                (DAY, Span::from_secs(1), Habits { wait: Wait::NextCheck, skips_weekends: true, sends_no_events: true, ..base })
            }
        };
        (fleet.check_interval, fleet.install_in, fleet.habits) = (check_interval, (percent_of(install, 80), install), habits);
    }
}

impl Fleet {
    /// The fleet of one seed: a typical one has all its times scaled by a factor between 1/√3 and √3, and its power cut begins at a random time up to the given one.
    pub(crate) fn of_seed(&self, seed: u64) -> Self {
        if !self.habits.is_typical {
            return self.clone();
        }
        let percent = (100.0 * 3_f64.powf(Random::new(!seed).below(1_001) as f64 / 1_000.0 - 0.5)) as u64;
        let scaled = |span| percent_of(span, percent);
        let wait = if let Wait::Restart(max) = self.habits.wait { Wait::Restart(scaled(max)) } else { self.habits.wait };
        let power_cut =
            self.habits.power_cut.map(|(latest, length)| (Random::new(seed ^ 1).between(Span::ZERO, latest), scaled(length)));
        let (check_interval, install_in) = (scaled(self.check_interval), (scaled(self.install_in.0), scaled(self.install_in.1)));
        Self { check_interval, install_in, habits: Habits { wait, power_cut, ..self.habits }, ..self.clone() }
    }

    /// The longest usual time from an offer to the end of the installation.
    pub(crate) fn update_max(&self) -> Span {
        self.install_in.1.plus(match self.habits.wait {
            Wait::Nothing => Span::ZERO,
            Wait::Window => DAY,
            Wait::NextCheck => self.check_interval.times(3),
            Wait::Restart(max) => max,
        })
    }

    /// When a device that downloads at `now`, during a check, goes on to install.
    pub(crate) fn resumes_at(&self, now: Timestamp, random: &mut Random) -> Timestamp {
        match self.habits.wait {
            Wait::Nothing => now,
            Wait::Window => match Span::from_millis(now.as_millis().unsigned_abs() % DAY.as_millis()) {
                time if time < WINDOW => now,
                time => now.plus(Span::from_millis(DAY.as_millis() - time.as_millis())),
            },
            Wait::NextCheck => {
                let mut checks = (1..).map(|number| now.plus(self.check_interval.times(number)));
                let next = checks.find(|at| !self.misses_check(*at, random)).expect("some check happens");
                // It has installed when it checks.
                Timestamp::from_millis(next.as_millis().saturating_sub_unsigned(2 * self.install_in.1.as_millis())).max(now)
            }
            Wait::Restart(max) => now.plus(random.between(Span::ZERO, max)),
        }
    }

    pub(crate) fn misses_check(&self, at: Timestamp, random: &mut Random) -> bool {
        // 1970 began on a Thursday.
        let is_weekend = matches!(at.as_millis().unsigned_abs() / DAY.as_millis() % 7, 2 | 3);
        self.habits.skips_weekends && is_weekend || self.habits.missed_checks.is_some_and(|share| random.happens(share))
    }
}
