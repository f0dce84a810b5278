//! What is really on a device, and what all models of clients share.

use super::node::Node;
use super::{apps, hawkbit, mender, omaha};
use crate::device::Version;

/// The image with which devices leave the factory. It was never released.
pub const FACTORY: &str = "0.9.0";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    Swupdate,
    Rauc,
    Zephyr,
    Mender3,
    Mender4,
    /// Mender with an update module that cannot roll back.
    MenderInPlace,
    Omaha,
    Lineageos,
    Electron,
    Tauri,
    Sparkle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    Good,
    FailsToInstall,
    /// A boot loader falls back to the previous system. Software without one runs it.
    FailsToBoot,
}

/// The circumstances of one tick.
pub struct Turn<'a> {
    pub node: &'a Node,
    pub builds: &'a [Build],
    pub is_offline: bool,
    /// Whether a pending restart happens now.
    pub restarts: bool,
    pub loses_download: bool,
}

pub struct Machine {
    pub client: Client,
    pub key: String,
    /// `None` for the factory image.
    pub runs: Option<Version>,
    /// Installed, and waiting for a restart.
    pub staged: Option<Version>,
    /// A failed installation that could not be undone.
    pub damaged_by: Option<Version>,
    /// What it has yet to tell the server about its last restart: whether the new system came up.
    pub boot_outcome: Option<bool>,
    pub boots: u32,
    /// The action or deployment that it has begun last, perhaps for another server.
    pub action: String,
    /// The turns in which it has reached the server since its software last changed.
    pub contacts: u32,
    /// It has changed in a way of which nothing has told the server, or has reported a success that did not happen.
    pub has_misled: bool,
    /// It has been offered something else, or nothing, since it staged its version.
    pub is_staged_outdated: bool,
    /// The version that it has begun to download in this turn.
    pub downloads: Option<Version>,
    pub happened: Vec<&'static str>,
}

impl Client {
    pub const ALL: [Self; 11] = [
        Self::Swupdate,
        Self::Rauc,
        Self::Zephyr,
        Self::Mender3,
        Self::Mender4,
        Self::MenderInPlace,
        Self::Omaha,
        Self::Lineageos,
        Self::Electron,
        Self::Tauri,
        Self::Sparkle,
    ];

    /// Whether it installs a lower version.
    pub fn can_go_back(self) -> bool {
        !matches!(self, Self::Lineageos | Self::Tauri | Self::Sparkle)
    }

    /// What must happen to it in some history, besides updates.
    pub fn habit(self) -> Option<&'static str> {
        match self {
            Self::Swupdate => Some("confirms another server's update"),
            Self::Zephyr => Some("confirms a cancellation too late"),
            Self::Rauc | Self::Mender3 | Self::Mender4 | Self::Omaha => Some("falls back"),
            Self::MenderInPlace => Some("is repaired"),
            Self::Lineageos | Self::Electron => Some("starts an update that is no longer offered"),
            Self::Tauri | Self::Sparkle => None,
        }
    }

    fn has_boot_loader(self) -> bool {
        !matches!(self, Self::MenderInPlace | Self::Electron | Self::Tauri | Self::Sparkle)
    }
}

impl Turn<'_> {
    pub fn build(&self, version: Version) -> Build {
        self.builds[version.minor as usize]
    }
}

impl Machine {
    /// A device that `has_moved` has just installed the update that brought it from another server.
    pub fn new(client: Client, has_moved: bool) -> Self {
        Self {
            client,
            key: format!("{client:?}").to_lowercase(),
            runs: Some(Version::default()),
            staged: None,
            damaged_by: None,
            boot_outcome: has_moved.then_some(true),
            boots: 0,
            action: if has_moved { "1".to_owned() } else { String::new() },
            contacts: 0,
            has_misled: false,
            is_staged_outdated: false,
            downloads: None,
            happened: Vec::new(),
        }
    }

    pub fn version(&self) -> String {
        self.runs.map_or(FACTORY.to_owned(), |version| version.to_string())
    }

    pub async fn wake(&mut self, turn: &Turn<'_>) {
        // Apps check whenever they start.
        let is_app = matches!(self.client, Client::Electron | Client::Sparkle);
        if let Some(staged) = self.staged.filter(|_| turn.restarts && !(is_app && turn.is_offline)) {
            self.restart(turn, staged);
        }
        if turn.is_offline {
            return;
        }
        self.contacts += 1;
        self.has_misled &= self.staged.is_some() || self.contacts < super::knowledge::CONTACTS;
        match self.client {
            Client::Swupdate => hawkbit::swupdate(self, turn).await,
            Client::Rauc => hawkbit::rauc(self, turn).await,
            Client::Zephyr => hawkbit::zephyr(self, turn).await,
            Client::Mender3 | Client::Mender4 | Client::MenderInPlace => mender::wake(self, turn).await,
            Client::Omaha => omaha::wake(self, turn).await,
            Client::Lineageos | Client::Electron | Client::Tauri | Client::Sparkle => apps::wake(self, turn).await,
        }
    }

    /// Only for a client whose checks name its version. A hawkBit client sends that when it is asked, which may take many polls.
    pub fn reflash(&mut self, node: &Node) {
        if !matches!(self.client, Client::Swupdate | Client::Rauc | Client::Zephyr) {
            *self = Self { runs: None, has_misled: true, boots: self.boots + 1, ..Self::new(self.client, false) };
            node.note(&self.key, "is reflashed");
        }
    }

    pub fn stage(&mut self, turn: &Turn<'_>, version: Version) {
        (self.staged, self.is_staged_outdated, self.contacts) = (Some(version), false, 0);
        self.note(turn, "waits for a restart");
    }

    pub fn run(&mut self, turn: &Turn<'_>, version: Version) {
        let what = match (self.damaged_by.take(), self.runs > Some(version)) {
            (Some(_), _) => "is repaired",
            (None, true) => "goes back",
            (None, false) => "updates",
        };
        (self.runs, self.contacts) = (Some(version), 0);
        self.note(turn, what);
    }

    pub fn note(&mut self, turn: &Turn<'_>, what: &'static str) {
        self.happened.push(what);
        turn.node.note(&self.key, &format!("{what}; runs {}", self.version()));
    }

    fn restart(&mut self, turn: &Turn<'_>, staged: Version) {
        let comes_up = turn.build(staged) != Build::FailsToBoot || !self.client.has_boot_loader();
        (self.staged, self.boot_outcome, self.contacts) = (None, Some(comes_up), 0);
        self.boots += 1;
        if comes_up {
            self.run(turn, staged)
        } else {
            self.note(turn, "falls back")
        }
        if self.is_staged_outdated {
            self.note(turn, "starts an update that is no longer offered");
        }
    }
}

/// The highest version whose file a response links to.
pub fn offered_in(body: &str) -> Option<Version> {
    let names = body.split("app-").filter_map(|rest| rest.split_once(".swu").map(|(version, _)| version));
    names.filter(|name| name.chars().all(|letter| letter.is_ascii_digit() || letter == '.')).map(Version::parse).max()
}
