//! Runs the guides as tests: every command of every `console` block, in order, in an empty folder against a new `tidegate dev`.
//! See `console` for the syntax.

use std::path::Path;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::{permit, ports};

use crate::console::{self, Step};
use crate::dev::Dev;
use crate::runbook;
use crate::setup::{Machines, THREE_NODES};

const GUIDES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guide");

/// Whether a command is read-only and so may be retried.
fn is_read_only(command: &str) -> bool {
    [
        "check",
        "get",
        "rollout list",
        "rollout status",
        "audit",
        "device list",
        "device get",
        "device versions",
        "diff",
        "history",
        "export",
        "cluster status",
        "rollout outcomes",
        "bundle list",
        "agent status",
    ]
    .iter()
    .any(|verb| command.starts_with(&format!("tidegate {verb}")))
}

/// The path, from the guides, of a transcript with checks that a reader of the manual does not need.
fn session(name: &str) -> String {
    format!("../../tests/cluster/sessions/{name}.txt")
}

async fn follow(name: &str) {
    follow_with_flags(&[name], &[]).await;
}

/// Runs guides in sequence, with extra flags for `tidegate dev`.
async fn follow_with_flags(names: &[&str], more: &[&str]) {
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let dev = Dev::start(folder.path(), more).await;
    let endpoints: Vec<String> = (1..=3).map(|node| format!("http://{}", dev.address(7_500 + node))).collect();
    let _processes = Processes(folder.path());
    for name in names {
        let mut text = std::fs::read_to_string(Path::new(GUIDES).join(name)).expect("the guide is part of the repository");
        for port in 7_401..=7_403 {
            text = text.replace(&format!("127.0.0.1:{port}"), &dev.address(port));
        }
        let steps = console::steps(&text);
        assert!(steps.len() > 4, "{name} has commands");
        let mut variables = vec![("TIDEGATE_ENDPOINT", endpoints.join(","))];
        for step in &steps {
            match console::exported(&step.command) {
                Some(exported) => variables.extend(exported),
                None => console::run(&format!("docs/guide/{name}"), step, folder.path(), &variables, is_read_only).await,
            }
        }
    }
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn services() {
    follow_with_flags(&["services.md"], &["--agents", "20"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn configuration_in_git() {
    follow("configuration-in-git.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn updaters_with_default_settings() {
    let cluster = Cluster::start_with(1, "products.public = false").await;
    let variables = [("TIDEGATE_ENDPOINT", cluster.endpoints()), ("SERVER", format!("http://{}", cluster.device(0).address()))];
    crate::updaters::phones::build(cluster.folder.path(), &["heron", "egret"], 1);
    for entry in std::fs::read_dir(Path::new(GUIDES).join("updaters")).expect("the guides are part of the repository") {
        let path = entry.expect("it can be read").path();
        let steps = console::steps(&std::fs::read_to_string(&path).expect("it can be read"));
        assert!(steps.len() > 4, "{} has commands", path.display());
        for step in &steps {
            let may_repeat = |command: &str| {
                is_read_only(command) || ["curl -s ", "sh machine "].iter().any(|start| command.starts_with(start))
            };
            console::run(&path.to_string_lossy(), step, cluster.folder.path(), &variables, may_repeat).await;
        }
    }
}

/// Kills, on drop, the processes whose ids are in the `*.pid` files of a folder.
pub struct Processes<'f>(pub &'f Path);

impl Drop for Processes<'_> {
    fn drop(&mut self) {
        let files = std::fs::read_dir(self.0).into_iter().flatten().flatten().map(|entry| entry.path());
        for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "pid")) {
            let pid = std::fs::read_to_string(file).unwrap_or_default();
            if let Some(pid) = pid.trim().parse().ok().and_then(rustix::process::Pid::from_raw) {
                // The guide has normally stopped it already.
                rustix::process::kill_process(pid, rustix::process::Signal::KILL).ok();
            }
        }
    }
}

/// The installation guide starts its own cluster. Its addresses are replaced by free ones.
#[tokio::test(flavor = "multi_thread")]
async fn installation() {
    const PAGE: &str = "install.md";
    let _permit = permit::shared().await;
    let mut text = std::fs::read_to_string(Path::new(GUIDES).join(PAGE)).expect("the guide is part of the repository");
    let before_tokens = text.find("## Create the first token").expect("the guide has this section");
    text.insert_str(before_tokens, include_str!("sessions/first-release.txt"));
    let mut endpoints = Vec::new();
    for node in 1..=3 {
        for base in [7_400, 7_500, 7_600] {
            let address = ports::free_address().to_string();
            text = text.replace(&format!("127.0.0.1:{}", base + node), &address);
            if base == 7_500 {
                endpoints.push(format!("http://{address}"));
            }
        }
    }
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let _nodes = Processes(folder.path());
    let variables = [("TIDEGATE_ENDPOINT", endpoints.join(","))];
    let may_repeat = |command: &str| is_read_only(command) || command.starts_with("tail ") || command.starts_with("curl -s ");
    let steps = console::steps(&text);
    assert!(steps.len() > 10, "{PAGE} has commands");
    for step in &steps {
        console::run(&format!("docs/guide/{PAGE}"), step, folder.path(), &variables, may_repeat).await;
    }
}

/// It begins after the five commands, which the suite `five-commands` runs under systemd.
#[tokio::test(flavor = "multi_thread")]
async fn production() {
    const PAGE: &str = "production.md";
    let machines = Machines::new().await;
    machines.run(THREE_NODES).await;
    let text = std::fs::read_to_string(Path::new(GUIDES).join(PAGE)).expect("the guide is part of the repository");
    let steps = console::steps(&text.replace("10.0.0.", &machines.network));
    assert!(steps.len() > 10, "{PAGE} has commands");
    let may_repeat = |command: &str| {
        is_read_only(command)
            || ["tidegate cluster verify", "tidegate doctor", "curl -s "].iter().any(|it| command.starts_with(it))
    };
    for step in &steps {
        console::run(&format!("docs/guide/{PAGE}"), step, machines.folder.path(), &machines.variables(), may_repeat).await;
    }
}

/// Three loopback addresses stand in for three machines.
#[tokio::test(flavor = "multi_thread")]
async fn own_certificates() {
    const PAGE: &str = "own-certificates.md";
    let _permit = permit::shared().await;
    let network = format!("127.{}.0.", 64 + std::process::id() % 64);
    let text = std::fs::read_to_string(Path::new(GUIDES).join(PAGE)).expect("the guide is part of the repository");
    let text = [
        ("10.0.0.", network.as_str()),
        ("/var/lib/tidegate\"", "data-@N@\""),
        ("\"/etc/tidegate/node.", "\"node-@N@."),
        ("\"/etc/tidegate/ca.pem", "\"ca.pem"),
        // As on an address that is not loopback.
        ("\n\n[tls]", "\nauth.required = true\n[tls]"),
        ("s/@N@/$n/", "s/@N@/$n/g"),
    ]
    .iter()
    .fold(text, |text, (documented, actual)| text.replace(documented, actual));
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let _nodes = Processes(folder.path());
    let may_repeat = |command: &str| {
        let retryable =
            ["tidegate cluster verify", "tidegate cluster join", "tidegate doctor", "tidegate cluster grant-admin", "curl -s "];
        is_read_only(command) || retryable.iter().any(|start| command.starts_with(start))
    };
    let mut variables = Vec::new();
    let steps = console::steps(&text);
    assert!(steps.len() > 10, "{PAGE} has commands");
    for step in &steps {
        if step.command.starts_with("tidegate cluster restore") {
            let fault = Step { command: runbook::LOSE_CLUSTER.to_owned(), ..Step::default() };
            console::run("the fault", &fault, folder.path(), &variables, |_| false).await;
        }
        match console::exported(&step.command) {
            Some(exported) => variables.extend(exported),
            None => console::run(&format!("docs/guide/{PAGE}"), step, folder.path(), &variables, may_repeat).await,
        }
    }
    // The Kubernetes page pipes the token, which can be read only once.
    let command = "cat ops.token | tidegate --token-file /dev/stdin doctor".to_owned();
    let piped = Step { line: 0, command, output: vec!["...".to_owned()] };
    console::run("a piped token", &piped, folder.path(), &variables, |_| true).await;
    for (command, message) in MISTAKES {
        let output = vec![format!("error: {}", message.replace("10.0.0.", &network)), "...".to_owned()];
        let step = Step { line: 0, command: command.replace("10.0.0.", &network), output };
        console::run("a mistake", &step, folder.path(), &variables, |_| false).await;
    }
}

/// Likely mistakes when setting up a cluster by hand, and their error messages.
const MISTAKES: [(&str, &str); 17] = [
    ("tidegate --token-file '' get product", "a value is required for '--token-file <FILE>' but none was supplied"),
    ("echo tidegate_00 > old.token; tidegate --token-file old.token get product", "UNAUTHENTICATED: [..]"),
    ("tidegate cluster token create --role admin ops --secret-file ops.token", "ALREADY_EXISTS: token ops already exists [..]"),
    ("tidegate cluster token create --role read ci --secret-file ops.token", "--secret-file: cannot create ops.token: [..]"),
    (": > empty.token; tidegate --token-file empty.token get product", "empty.token: the token file is empty[..]"),
    ("tidegate --token-file ca.pem get product", "ca.pem: token must be [..]"),
    ("tidegate cluster token create ops2 --role amdin", "--role: \"amdin\" must be [..]; did you mean admin?"),
    ("tidegate --endpoint http://10.0.0.1:7500 get product", "--endpoint: \"http://10.0.0.1:7500\" must begin with https://[..]"),
    ("tidegate --endpoint https://10.0.0.1:7400 get product", "UNIMPLEMENTED: [..] probably https://10.0.0.1:7500)"),
    ("tidegate --timeout 1 --endpoint https://10.0.0.9:7500 get product", "UNREACHABLE: [..]10.0.0.9:7500[..]"),
    ("tidegate --timeout 1 --ca node-1.pem get product", "UNREACHABLE: [..]not signed by the configured CA: UnknownIssuer[..]"),
    ("tidegate --ca ops.token get product", "ops.token holds no certificate in PEM"),
    ("tidegate cluster init 10.0.0.1:7600", "ALREADY_INITIALIZED: [..]"),
    ("tidegate cluster backup backups/none/a.backup", "backups/none must be a directory; create it first"),
    ("touch b; tidegate cluster backup b", "b already exists"),
    ("tidegate cluster restore --backup ca.pem --config node-1.toml", "BACKUP_UNREADABLE: ca.pem is damaged[..]"),
    ("tidegate config check --config node.toml", "node.toml:4:[..]"),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_release_is_named_and_changes_nothing() {
    const SESSION: &str = r#"```console
$ echo firmware > a.bin; tidegate deploy a.bin --product thermo --version 1.3.1 --url https://downloads.example/a --draft
...
$ tidegate deploy a.bin --product termo --version 1.3.1 --url https://downloads.example/a --dry-run > /dev/null
warning: creating product termo; did you mean thermo?
...
$ tidegate deploy a.bin --product thermo --version 1.3.1 --url https://downloads.example/b
error: ALREADY_EXISTS: bundle thermo-1.3.1 already exists and has another URL; nothing was changed. Use a new version
...
$ tidegate deploy b.bin --product thermo --version 1.4.0 --url https://downloads.example/a
error: cannot open b.bin: No such file or directory (os error 2)
$ tidegate deploy a.bin --product thermo --version 1.4.0 --url https://downloads.example/a --stages canary=10,broad=5
error: --stages: "broad=5" must exceed the previous stage's 10%
$ tidegate get release thermo-1.4.0
error: NOT_FOUND: [..]
...
```"#;
    let cluster = Cluster::start(1).await;
    let variables = [("TIDEGATE_ENDPOINT", cluster.endpoints())];
    let steps = console::steps(SESSION);
    assert_eq!(steps.len(), 6);
    for step in &steps {
        console::run("a mistake", step, cluster.folder.path(), &variables, is_read_only).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn embedded() {
    follow("embedded.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn desktop() {
    follow("desktop.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_os_release_in_stages() {
    follow(&session("manual-stages")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn staged_click_packages() {
    follow(&session("app-after-image")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sparkle_appcast() {
    follow(&session("appcast")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn services_by_fault_domain() {
    follow_with_flags(&["services-by-fault-domain.md", session("fault-domains").as_str()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollouts_that_judge_themselves() {
    follow_with_flags(&["rollouts-that-judge-themselves.md", session("gates").as_str()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cohorts_and_release_graphs() {
    follow_with_flags(&["cohorts-and-release-graphs.md", session("release-graphs").as_str()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_demo() {
    follow("console.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signed_and_reviewed_release() {
    follow("signed-release.md").await;
}

#[test]
fn every_guide_is_in_the_index_and_has_a_test() {
    let index = std::fs::read_to_string(Path::new(GUIDES).join("README.md")).expect("there is an index");
    let this = include_str!("guide.rs");
    let names = |folder: &str| -> Vec<String> {
        let entries = std::fs::read_dir(Path::new(GUIDES).join(folder)).expect("there are guides");
        entries.map(|entry| entry.expect("the folder can be read").file_name().to_string_lossy().into_owned()).collect()
    };
    for name in names("") {
        match name.as_str() {
            "README.md" => {}
            // One test runs every page in this folder.
            "updaters" => names(&name)
                .iter()
                .for_each(|one| assert!(index.contains(&format!("({name}/{one})")), "{one} is not in the index")),
            _ => {
                assert!(index.contains(&format!("({name})")), "{name} is not in the index");
                assert!(this.contains(&format!("\"{name}\"")), "{name} has no test");
            }
        }
    }
}
