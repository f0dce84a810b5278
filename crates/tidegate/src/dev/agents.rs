//! In-process agents of a development cluster, and the sample service that they update.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use clap::Parser;
use tidegate_agent::agent::{self, Control};
use tidegate_client::{Client, Run};
use tidegate_machine::built_in;
use tidegate_manifest::Source;
use tidegate_model::{Artifact, Document, PAYLOADS, ProductId, Span, Spec};
use tidegate_planning::plural;
use tidegate_platform::Platform;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::ports::Ports;
use crate::commands::upload;
use crate::exit::Outcome;
use crate::local_file::LocalFile;
use crate::lookup;

const MANIFESTS: &str = include_str!("../../sample/hello.yaml");
/// The agents of the sample judge a version within two seconds.
const BAKE: Span = Span::from_secs(5);
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// The sample service. It exits with its parent process. It prefers GNU tail, because each new `sleep` has another resident size,
/// which looks like a leak within the sample's short bake.
const SERVICE: &str =
    "#!/bin/sh\n# hello VERSION\ntail --pid=$PPID -f /dev/null 2>/dev/null\nwhile kill -0 $PPID 2>/dev/null; do sleep 5; done\n";
/// A version that crashes at startup.
const BROKEN: &str = "#!/bin/sh\n# hello VERSION\necho 'hello: cannot read /etc/hello.conf' >&2\nexit 1\n";

/// Agents that run in this process.
pub struct Agents(Vec<(mpsc::Sender<Control>, JoinHandle<()>)>);

/// Parses agent flags, to get their defaults.
#[derive(Debug, Parser)]
struct AgentCli {
    #[command(flatten)]
    arguments: tidegate_agent::Arguments,
}

/// Releases version 1.0.0 of the service and starts `count` agents.
pub async fn start(client: &Client, count: u16, directory: &Path, ports: Ports, nodes: u16) -> Outcome<Agents> {
    let files = write_versions(directory)?;
    release(client, &files[0]).await?;
    let upstreams: Vec<String> = (1..=nodes).map(|node| format!("http://{}", ports.device(node))).collect();
    let mut agents = Vec::new();
    for number in 1..=count {
        let key = format!("agent-{number:02}");
        let dir = directory.join("agents").join(&key);
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let dir = dir.display().to_string();
        let (upstreams, region) = (upstreams.join(","), if number % 2 == 0 { "region=eu" } else { "region=us" });
        let arguments = [
            "agent",
            "--dir",
            &dir,
            "--product",
            "hello",
            "--upstream",
            &upstreams,
            "--device",
            &key,
            "--with",
            region,
            "--run",
            "--health-within",
            "2s",
        ];
        let line = AgentCli::try_parse_from(arguments).context("invalid agent arguments")?;
        let settings = line.arguments.run.settings(line.arguments.dir).context("invalid agent settings")?;
        let (nudge, nudges) = mpsc::channel(1);
        let task = tokio::spawn(async move {
            if let Err(error) = agent::run(settings, Platform::system(), nudges).await {
                println!("{key} exited: {error}");
            }
        });
        agents.push((nudge, task));
    }
    Ok(Agents(agents))
}

/// Waits for the first checks of the agents, because a deployment that matches no known device prints a warning.
pub async fn until_known(client: &Client, count: u16) -> Outcome {
    let (product, deadline) = (ProductId::new("hello").context("invalid sample product")?, Instant::now() + FIRST_CHECK_TIMEOUT);
    while lookup::installed_versions(client, &product).await?.iter().map(|it| it.devices).sum::<u64>() < count.into() {
        if Instant::now() >= deadline {
            crate::output::note("warning: some agents have not checked for updates yet; see `tidegate status hello`");
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

impl Agents {
    /// Stops the agents and their services.
    pub async fn stop(self) {
        for (nudge, _) in &self.0 {
            // Fails only if the agent has already exited.
            nudge.send(Control::Stop).await.ok();
        }
        for (_, task) in self.0 {
            drop(task.await);
        }
    }
}

/// Writes the versions of the service: two that work, and one that does not.
fn write_versions(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let write = |(version, script): (&str, &str)| {
        let path = directory.join(format!("hello-{version}"));
        fs::write(&path, script.replace("VERSION", version)).with_context(|| format!("cannot write {}", path.display()))?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        Ok(path)
    };
    [("1.0.0", SERVICE), ("2.0.0", SERVICE), ("3.0.0", BROKEN)].into_iter().map(write).collect()
}

/// Uploads the initial version and releases it to all devices.
async fn release(client: &Client, path: &Path) -> Outcome {
    let file = LocalFile::read(path, &std::collections::BTreeSet::new())?;
    upload::upload(client, &file).await?;
    let source = Source { name: "sample/hello.yaml".to_owned(), text: MANIFESTS.to_owned() };
    let mut documents: Vec<Document> = tidegate_manifest::parse(&[source])?.into_iter().map(|located| located.value).collect();
    for document in &mut documents {
        if let Spec::Bundle(bundle) = &mut document.spec {
            bundle.artifacts = vec![Artifact { name: "hello".to_owned(), ..file.artifact(None) }];
            debug_assert!(bundle.artifacts[0].url.as_ref().is_some_and(|url| url.starts_with(PAYLOADS)));
        } else if let Spec::Cohort(cohort) = &mut document.spec {
            cohort.default_policy = Some(built_in::gated(BAKE));
        }
    }
    client.apply(&documents, &client.request_id(), Run::Commit).await?;
    Ok(())
}

/// Prints example deployments.
pub fn suggest(binary: &str, directory: &Path, count: u16) {
    let directory = directory.display();
    println!("\nThe service hello 1.0.0 runs on {}. Roll out a new version, canaries first:", plural(count, "device"));
    println!("  {binary} deploy {directory}/hello-2.0.0 --product hello --version 2.0.0");
    println!("Then deploy one that crashes: the first devices roll back, and the rollout pauses:");
    println!("  {binary} deploy {directory}/hello-3.0.0 --product hello --version 3.0.0");
    println!("  {binary} status hello");
}
