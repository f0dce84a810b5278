//! The agent's event loop: feeds the [`Machine`], persists its state, and executes its decisions.
//!
//! Each iteration saves changes, starts due work, and waits for the next event. No work starts before the state that led to it is
//! on disk.

use std::ffi::OsString;
use std::future::{Future, pending};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use tidegate_http::{Client, Config};
use tidegate_platform::freshness::offset_ms;
use tidegate_platform::{Platform, TlsError, VfsFile};
use tokio::sync::{mpsc, watch};

use crate::answer::{Answer, Question, Target};
use crate::download::Downloads;
use crate::folder::{Folder, FolderError};
use crate::health::prove;
use crate::limits::{ANSWER_WAIT_MAX, CLOCK_STEP_MS, SLEEP_MAX};
use crate::machine::{Asked, Batch, Ending, Exit, FetchFailure, Machine, Proof, Wanted};
use crate::process::{Running, Start, end_leftovers};
use crate::settings::{Job, Payload, Settings};
use crate::share;
use crate::state::State;
use crate::talk::{Answered, Receipt, Upstreams};
use crate::token::{self, TokenError};

/// Delay before a failed state write is retried.
const SAVE_PAUSE: Duration = Duration::from_secs(30);

/// A message to a running agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nudge {
    /// Reload the user's choices.
    Look,
    /// Stop the payload and exit.
    Stop,
}

/// Why an agent cannot start.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The data directory is unusable.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The CA file cannot be loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The device token cannot be read.
    #[error(transparent)]
    Token(#[from] TokenError),
}

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

enum Talked {
    Check(Asked, Box<Answered<Answer>>),
    Report(Batch, Answered<Receipt>),
}

struct Agent {
    settings: Settings,
    platform: Platform,
    folder: Folder,
    machine: Machine,
    /// The state on disk.
    saved: State,
    /// Wall clock minus boot clock.
    offset_ms: i64,
    upstreams: Upstreams,
    /// Index of the upstream that last responded.
    upstream: usize,
    downloads: Downloads,
    talk: Option<Work<Talked>>,
    download: Option<(String, Work<Result<(), FetchFailure>>)>,
    proof: Option<(Proof, Work<()>)>,
    payloads: Vec<(String, Running)>,
    hook: Option<Running>,
    /// Digests of the files that the last cleanup retained.
    kept: Vec<String>,
    /// Dropping it stops the server for peers.
    _running: watch::Sender<()>,
    _lock: Arc<dyn VfsFile>,
}

/// Runs an agent until it receives a stop message or the channel closes.
///
/// # Errors
/// The directory is locked or unwritable, or the CA or token file cannot be read.
pub async fn run(settings: Settings, platform: Platform, mut nudges: mpsc::Receiver<Nudge>) -> Result<(), AgentError> {
    let mut agent = Agent::begin(settings, platform).await?;
    loop {
        let is_saved = agent.save();
        let now = agent.now();
        agent.listen();
        agent.machine.tick(now);
        agent.run_payloads(now, is_saved).await;
        if is_saved {
            agent.run_hook(now).await;
            agent.start_work(now);
        }
        if is_saved && agent.is_changed() {
            continue;
        }
        if agent.wait(&mut nudges, is_saved, now).await == Some(Nudge::Stop) {
            agent.stop().await;
            return Ok(());
        }
    }
}

impl Agent {
    async fn begin(settings: Settings, platform: Platform) -> Result<Self, AgentError> {
        let folder = Folder::new(Arc::clone(&platform.vfs), settings.folder.clone());
        let lock = folder.take()?;
        let token = settings.device_token_file.as_deref().map(|path| token::read(&*platform.vfs, path)).transpose()?;
        let user_agent = concat!("tidegate-agent/", env!("CARGO_PKG_VERSION"));
let web = Client::new(Config { user_agent, ca: settings.authority.clone(), ..Config::new(ANSWER_WAIT_MAX) }, &platform)?;
        let saved = folder.load(&*platform.random)?;
        let left = end_leftovers(&saved.id, matches!(settings.job, Job::Hook { .. }), settings.grace).await;
        if left > 0 {
            tracing::warn!(left, "ended what an agent that was killed had left running");
        }
        let (boot, wall_ms) = platform.clock.both();
        let device = settings.device.clone().unwrap_or_else(|| saved.id.clone());
        let state = State { device: Some(device.clone()), ..saved.clone() };
        let machine = Machine::wake(settings.rules.clone(), state, folder.boot_id().as_deref(), wall_ms);
        tracing::info!(product = settings.product, device, folder = %settings.folder.display(), "agent started");
        let upstreams = Upstreams {
            web: web.clone(),
            urls: settings.upstreams.clone().into(),
            product: settings.product.as_str().into(),
            device: device.into(),
            token,
        };
        let payload = settings.job.payload();
        let (spawner, keeps_archive) = (Arc::clone(&platform.spawner), settings.keeps_file);
        let sharing = settings.sharing.clone();
        let running = watch::Sender::new(());
        if let Some(sharing) = sharing.clone() {
            let served = share::serve(platform.clone(), folder.clone(), sharing, running.subscribe());
            platform.spawner.spawn("share", Box::pin(served));
        }
        let downloads = Downloads { web, folder: folder.clone(), spawner, payload, keeps_archive, sharing };
        let mut agent = Self {
            settings,
            platform,
            folder,
            machine,
            saved,
            offset_ms: offset_ms(wall_ms, boot),
            upstreams,
            upstream: 0,
            downloads,
            talk: None,
            download: None,
            proof: None,
            payloads: Vec::new(),
            hook: None,
            kept: vec![String::new()],
            _running: running,
            _lock: lock,
        };
        agent.heed(wall_ms);
        Ok(agent)
    }

    /// Reads the wall clock. If it was stepped, shifts all deadlines by the step.
    fn now(&mut self) -> i64 {
        let (boot, wall_ms) = self.platform.clock.both();
        let offset_ms = offset_ms(wall_ms, boot);
        let step_ms = offset_ms - std::mem::replace(&mut self.offset_ms, offset_ms);
        if step_ms.abs() >= CLOCK_STEP_MS {
            tracing::info!(step_ms, "the clock was set");
            self.machine.clock_was_set(step_ms);
        }
        wall_ms
    }

    /// Passes the output of the version on trial to the machine, for the failure report.
    fn listen(&mut self) {
        let Some(Proof::Payload(tried, _)) = self.machine.proof() else { return };
        if let Some((_, running)) = self.payloads.iter().find(|(sha256, _)| *sha256 == tried) {
            self.machine.says(running.output());
        }
    }

    fn heed(&mut self, now: i64) {
        self.machine.heed(&self.folder.wishes(), now);
    }

    fn is_changed(&self) -> bool {
*self.machine.state() != self.saved
    }

    /// Saves the state if it has changed. Returns `false` if the write fails.
    fn save(&mut self) -> bool {
        if !self.is_changed() {
            return true;
        }
        let now = self.now();
        self.machine.saving(now);
        match self.folder.save(self.machine.state()) {
            Ok(()) => {
                self.saved = self.machine.state().clone();
                true
            }
            Err(error) => {
                tracing::error!(%error, "cannot write the state: nothing is installed until that works");
                // A partial download may be what fills the disk.
                if let Some((sha256, _)) = self.download.take() {
                    drop(self.folder.vfs().remove_file(&self.folder.file(&sha256).with_extension("part")));
                }
                false
            }
        }
    }

    /// Stops unwanted payloads and starts due ones. While the state cannot be saved, only the installed version starts.
    async fn run_payloads(&mut self, now: i64, is_saved: bool) {
        let wanted = self.machine.wanted();
        let is_wanted = |sha256: &str| wanted.iter().any(|wanted| wanted.sha256 == sha256);
        let mut surplus = Vec::new();
        for (sha256, running) in std::mem::take(&mut self.payloads) {
            if is_wanted(&sha256) { &mut self.payloads } else { &mut surplus }.push((sha256, running));
        }
        for (sha256, running) in surplus {
            tracing::info!(sha256, "stopping");
            running.stop(self.settings.grace).await;
            self.machine.stopped(&sha256, now);
        }
        let installed = self.machine.state().installed.as_ref().and_then(|installed| installed.sha256.clone());
        for wanted in wanted {
            let is_up = self.payloads.iter().any(|(sha256, _)| *sha256 == wanted.sha256);
            if is_up || wanted.due_ms > now || !is_saved && installed.as_ref() != Some(&wanted.sha256) {
                continue;
            }
            self.machine.starting(&wanted.sha256, now);
            if !self.save() && installed.as_ref() != Some(&wanted.sha256) {
                self.machine.stopped(&wanted.sha256, now);
                continue;
            }
            tracing::info!(release = wanted.target.name(), sha256 = wanted.sha256, "starting");
            match Running::start(&self.program(&wanted)).await {
                Ok(running) => self.payloads.push((wanted.sha256, running)),
                Err(exit) => self.ended(&wanted.sha256, &exit, now),
            }
        }
    }

    fn program(&self, wanted: &Wanted) -> Start {
        let (file, app) = (self.folder.file(&wanted.sha256), self.folder.app(&wanted.sha256));
        let (program, folder) = match self.settings.job.payload() {
            Payload::Archive(entry) => (app.join(entry), Some(app)),
            Payload::Program | Payload::File => (file, None),
        };
        let arguments = match &self.settings.job {
            Job::Service { arguments, .. } => arguments.clone(),
            Job::Hook { .. } => Vec::new(),
        };
        Start {
            program,
            arguments,
            folder,
            environment: self.environment(&wanted.target, &wanted.sha256),
            mark: self.saved.id.clone(),
        }
    }

    /// The variables that describe a release to child processes.
    fn environment(&self, target: &Target, sha256: &str) -> Vec<(&'static str, OsString)> {
        vec![
            ("TIDEGATE_DIR", self.folder.path().into()),
            ("TIDEGATE_RELEASE", target.key().unwrap_or_default().into()),
            ("TIDEGATE_VERSION", target.version.clone().unwrap_or_default().into()),
            ("TIDEGATE_SHA256", sha256.into()),
            ("TIDEGATE_FILE", self.folder.file(sha256).into()),
        ]
    }

    fn ended(&mut self, sha256: &str, exit: &Exit, now: i64) {
        tracing::warn!(sha256, how = ?exit.how, "the payload ended");
        self.machine.ended(sha256, exit, now);
    }

    /// Runs the install command if an update waits for it.
    async fn run_hook(&mut self, now: i64) {
        let (Job::Hook { command }, None, Some(update)) = (&self.settings.job, &self.hook, self.machine.hook()) else { return };
        tracing::info!(release = update.target.name(), "installing");
        let start = Start::shell(command, self.environment(&update.target, &update.artifact.sha256), &self.saved.id);
        self.machine.hook_starting(self.folder.boot_id().as_deref());
        if !self.save() {
            return;
        }
        match Running::start(&start).await {
            Ok(running) => self.hook = Some(running),
            Err(exit) => self.machine.hook_ended(&exit, now),
        }
    }

    /// Starts the health probe, download, report or check that is due.
    fn start_work(&mut self, now: i64) {
        let proof = self.machine.proof();
        if self.proof.as_ref().map(|(proof, _)| proof) != proof.as_ref() {
            self.proof = proof.map(|proof| (proof, self.prove()));
        }
        self.start_download(now);
        if self.talk.is_none() {
            self.talk = self.machine.batch(now).map(|batch| self.report(batch)).or_else(|| {
                let asked = self.machine.question(now)?;
                Some(self.check(asked))
            });
        }
        self.tidy();
    }

    fn prove(&self) -> Work<()> {
        let update = self.machine.state().update.as_ref();
        let environment = update.map(|update| self.environment(&update.target, &update.artifact.sha256)).unwrap_or_default();
        let (health, is_service) = (self.settings.health.clone(), self.machine.is_service());
        Box::pin(prove(health, is_service, environment, self.saved.id.clone(), Arc::clone(&self.platform.network)))
    }

    fn start_download(&mut self, now: i64) {
        let wanted = self.machine.download().map(|update| (update.artifact.clone(), update.fetch_due_ms));
        let delta = self.machine.download().and_then(|update| update.delta.clone());
        if let Some((sha256, _)) = &self.download {
            let is_wanted = wanted.as_ref().is_some_and(|(artifact, _)| artifact.sha256 == *sha256);
            // A complete file is being unpacked, which must not be cancelled.
            if is_wanted || self.folder.vfs().exists(&self.folder.file(sha256)).unwrap_or(false) {
                return;
            }
            self.download = None;
        }
        let Some((artifact, _)) = wanted.filter(|(_, due_ms)| *due_ms <= now) else { return };
        if !self.downloads.is_ready(&artifact.sha256) {
            self.machine.download_begins(now);
        }
        let (downloads, upstream) = (self.downloads.clone(), self.upstreams.urls[self.upstream].clone());
        let sha256 = artifact.sha256.clone();
        self.download = Some((sha256, Box::pin(async move { downloads.fetch(&artifact, delta.as_ref(), &upstream).await })));
    }

    fn report(&self, batch: Batch) -> Work<Talked> {
        let (upstreams, first) = (self.upstreams.clone(), self.upstream);
        Box::pin(async move {
            let answered = upstreams.report(&batch, first).await;
            Talked::Report(batch, answered)
        })
    }

    fn check(&self, asked: Asked) -> Work<Talked> {
        let (upstreams, first) = (self.upstreams.clone(), self.upstream);
        let question = Question {
            product: self.settings.product.clone(),
            device: self.upstreams.device.as_ref().to_owned(),
            runs: asked.runs.clone().unwrap_or_else(|| self.settings.runs.clone()),
            attributes: self.settings.attributes.clone(),
            tags: self.settings.tags.clone(),
            mode: if asked.is_interactive { "interactive" } else { "background" },
            pending: asked.pending.clone(),
        };
        Box::pin(async move {
            let answered = upstreams.check(&question, first).await;
            Talked::Check(asked, Box::new(answered))
        })
    }

    /// Removes the files of releases that are not needed any more.
    fn tidy(&mut self) {
        let state = self.machine.state();
        let update = state.update.iter().flat_map(|update| std::iter::once(&update.artifact).chain(&update.delta));
        let update = update.map(|artifact| &artifact.sha256);
        // In hook mode the installed software lives elsewhere.
        let run = state.installed.iter().chain(state.fallback.as_ref().map(|fallback| &fallback.software));
        let software = run.filter(|_| self.machine.is_service() || self.settings.keeps_file);
        let kept: Vec<String> = software.filter_map(|software| software.sha256.as_ref()).chain(update).cloned().collect();
        if kept != self.kept && self.download.as_ref().is_none_or(|(sha256, _)| kept.contains(sha256)) {
            self.folder.tidy(&kept.iter().map(String::as_str).collect::<Vec<_>>());
            self.kept = kept;
        }
    }

    /// Waits for the next event and passes it to the machine. Work due at `ticked_ms` has started; if more has fallen due since,
    /// this returns at once.
    async fn wait(&mut self, nudges: &mut mpsc::Receiver<Nudge>, is_saved: bool, looked: i64) -> Option<Nudge> {
        let now = self.now();
        let due = self.machine.due_ms(looked).saturating_sub(now).max(0);
        let due = Duration::from_millis(due.unsigned_abs());
        let pause = due.min(if is_saved { SLEEP_MAX } else { SAVE_PAUSE });
        let chance = self.platform.random.u64();
        tokio::select! {
            biased;
            nudge = nudges.recv() => {
                let now = self.now();
                self.heed(now);
                return Some(nudge.unwrap_or(Nudge::Stop));
            }
            (number, exit) = first_end(&mut self.payloads) => {
                let (sha256, running) = self.payloads.swap_remove(number);
                running.end_rest();
                let now = self.now();
                self.ended(&sha256, &exit, now);
            }
            exit = end_of(&mut self.hook) => {
                self.hook = None;
                let now = self.now();
                self.machine.hook_ended(&exit, now);
            }
            talked = outcome(&mut self.talk) => {
                self.talk = None;
                let now = self.now();
                self.talked(talked, now, chance);
            }
            fetched = outcome_of(&mut self.download) => {
                let sha256 = self.download.take().map(|(sha256, _)| sha256).unwrap_or_default();
                let now = self.now();
                match fetched {
                    Ok(()) => self.machine.downloaded(&sha256, now),
                    Err(failure) => {
                        tracing::warn!(sha256, error = failure.to_string(), "download failed");
                        self.machine.download_failed(&failure, now, chance);
                    }
                }
            }
            () = outcome_of(&mut self.proof) => {
                let proof = self.proof.take();
                let now = self.now();
                if let Some((proof, _)) = proof {
                    self.machine.proved(&proof, now);
                }
            }
            () = tokio::time::sleep(pause) => {}
        }
        None
    }

    fn talked(&mut self, talked: Talked, now: i64, chance: u64) {
        match talked {
            Talked::Check(asked, answered) => match *answered {
                Ok((answer, upstream)) => {
                    tracing::debug!(reason = answer.reason, "answered");
                    self.upstream = upstream;
                    self.machine.answered(&asked, &answer, now);
                }
                Err(error) => {
                    tracing::warn!(error = error.message, "no answer to a check");
                    self.machine.unanswered(&error.message, error.retry_after_ms, now, chance);
                }
            },
            Talked::Report(batch, Ok((Receipt { discarded }, _))) => {
                self.machine.told(&batch);
                if discarded > 0 {
                    let reason = "the device token is missing or wrong (--device-token-file), or the device is decommissioned";
                    tracing::warn!(discarded, reason, "the cluster discarded reports");
                    self.machine.trouble("EVENT_DISCARDED", reason, now);
                }
            }
            Talked::Report(batch, Err(error)) if error.is_rejection => self.machine.refused(&batch, &error.message, now),
            Talked::Report(_, Err(error)) => self.machine.untold(error.retry_after_ms, now, chance),
        }
    }

    /// Shuts down gracefully, so that the next start counts no crash.
    async fn stop(mut self) {
        let now = self.now();
        if let Some(mut hook) = self.hook.take() {
            // The hook may have requested the reboot that stops this agent.
            match tokio::time::timeout(self.settings.grace, hook.ended()).await {
                Ok(exit) if exit.how == Ending::Code(0) => self.machine.hook_ended(&exit, now),
                Ok(_) | Err(_) => {
                    self.machine.hook_stopped();
                    hook.stop(self.settings.grace).await;
                }
            }
        }
        for (sha256, running) in std::mem::take(&mut self.payloads) {
            running.stop(self.settings.grace).await;
            self.machine.stopped(&sha256, now);
        }
        self.save();
        tracing::info!("agent stopped");
    }
}

/// Waits until any payload exits.
async fn first_end(payloads: &mut [(String, Running)]) -> (usize, Exit) {
    if payloads.is_empty() {
        return pending().await;
    }
    let ends = payloads.iter_mut().map(|(_, running)| Box::pin(running.ended()));
    let (exit, number, _) = select_all(ends).await;
    (number, exit)
}

async fn end_of(running: &mut Option<Running>) -> Exit {
    match running {
        Some(running) => running.ended().await,
        None => pending().await,
    }
}

async fn outcome<T>(work: &mut Option<Work<T>>) -> T {
    match work {
        Some(work) => work.as_mut().await,
        None => pending().await,
    }
}

async fn outcome_of<N, T>(work: &mut Option<(N, Work<T>)>) -> T {
    match work {
        Some((_, work)) => work.as_mut().await,
        None => pending().await,
    }
}
