//! Clusters from `tidegate init` and `tidegate join`. Loopback addresses stand in for machines, and the scripts in `bin` for systemd.

mod certificates;
mod joining;
mod keys;

use std::sync::atomic::{AtomicU8, Ordering};

use tidegate_harness::permit::{self, Permit};

use crate::console;
use crate::guide::Processes;

/// Leaves the printed join commands in the files `node`, `edge` and `agent`.
const ONE_NODE: &str = r"
    $ set-up 1 tidegate init > init.out || cat init.out
    $ for role in node edge agent; do grep tgj1.$role init.out > $role; done";
pub const THREE_NODES: &str = r"
    $ set-up 1 tidegate init > init.out || cat init.out
    $ for role in node edge agent; do grep tgj1.$role init.out > $role; done
    $ for n in 2 3; do set-up $n $(cat node) || exit; done
    ...
    this machine is node 3 of cluster tidegate";
/// The signed product `app`, whose devices check every second, and `ship VERSION`, which offers a file with that text to all.
const SIGNED_PRODUCT: &str = r#"
    $ printf '%s\n' '- {kind: product, id: app, default_cohort: stable, allow_unregistered: true, poll_interval: 1s}' '- {kind: cohort, id: stable, product: app}' > app.yaml
    $ echo 'echo $1 > file; tidegate deploy file --product app --version $1 --sign keys --stages all=100 --no-wait > ship.out 2>&1 && tidegate rollout complete app-$1 --yes --reason test > ship.out 2>&1 || cat ship.out' > ship
    $ tidegate apply -f app.yaml && tidegate trust init --product app --keys keys && tidegate trust set --product app --device-identity all
    ..."#;
/// The flags of a service that copies what it installs to `$HOME/NAME.installed`.
fn service(name: &str) -> String {
    format!("--product app --health true --probation 1s --install 'cp \"$TIDEGATE_FILE\" \"$HOME/{name}.installed\"'")
}

/// A folder and a network for one test.
pub struct Machines {
    pub folder: tempfile::TempDir,
    /// The start of each machine's address.
    pub network: String,
    _permit: Permit,
}

impl Machines {
    pub async fn new() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(1);
        let network = format!("127.{}.{}.", 64 + std::process::id() % 64, NEXT.fetch_add(1, Ordering::Relaxed));
        Self { _permit: permit::shared().await, folder: tempfile::TempDir::new().expect("there is a temporary folder"), network }
    }

    pub fn variables(&self) -> [(&str, String); 2] {
        [("NETWORK", self.network.clone()), ("HOME", self.folder.path().display().to_string())]
    }

    /// Runs a transcript, in which the machines are `10.0.0.N`. A command that ends with `# retry` is repeated until its output matches.
    pub async fn run(&self, transcript: &str) {
        let lines: Vec<_> = ["```console"].into_iter().chain(transcript.trim().lines().map(str::trim)).collect();
        for step in console::steps(&lines.join("\n").replace("10.0.0.", &self.network)) {
            console::run("the transcript", &step, self.folder.path(), &self.variables(), |it| it.ends_with("# retry")).await;
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        drop(Processes(self.folder.path()));
    }
}
