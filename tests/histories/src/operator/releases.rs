//! The requests that publish a release.

use tidegate_machine::Code;
use tidegate_model::{Artifact, CohortId, Command, MaxUnavailable, Transition, Verb};
use tidegate_planning::deployment::{Intent, NewRelease, Notice, Plan};
use tidegate_planning::staging::parse_selector;

use crate::cluster::{product, release_id};
use crate::device::{BOARDS, Version};
use crate::history::{Build, Env, Feature, MAX_UNAVAILABLE, Ring, Which};
use crate::journal::Released;
use crate::oracle::{Property, Verdict};
use crate::setup::{self, BAKE, SHARES};
use crate::world::World;

/// The arguments of `deploy`.
#[derive(Clone, Copy)]
struct Deployment {
    ring: Ring,
    to: Option<Env>,
    version: Version,
    build: Build,
    supersede: bool,
}

impl World<'_> {
    pub fn deploy(&mut self, ring: Ring, to: Option<Env>, build: Build, supersede: bool) -> Verdict {
        let version = Version { minor: self.builds.len() as u32, ..Version::default() };
        self.release(if supersede { "deploy --supersede" } else { "deploy" }, Deployment { ring, to, version, build, supersede })
    }

    pub fn widen(&mut self, to: Option<Env>) -> Verdict {
        let Some(index) = self.find(Which::NEWEST_STABLE) else { return Ok(()) };
        let Released { ring, version, build, .. } = self.oracle.journal.releases[index];
        self.release("widen", Deployment { ring, to, version, build, supersede: false })
    }

    pub fn hotfix(&mut self, build: Build) -> Verdict {
        let Some(index) = self.find(Which::NEWEST_STABLE) else { return Ok(()) };
        let newest = &self.oracle.journal.releases[index];
        let version = Version { minor: newest.version.minor.saturating_sub(1), patch: self.builds.len() as u32, is_named: false };
        let to = Some(newest.envs[0]).filter(|_| newest.envs.len() == 1);
        self.release("hotfix", Deployment { ring: Ring::Stable, to, version, build, supersede: true })
    }

    pub fn promote(&mut self, is_low_level: bool) -> Verdict {
        let Some(index) = self.find(Which { ring: Ring::Beta, age: 0 }) else { return Ok(()) };
        let Released { id: source, version, build, .. } = self.oracle.journal.releases[index].clone();
        let (id, ring) = (format!("app-{version}"), Ring::Stable);
        let promote = Verb::Promote { to: cohort_id(ring), new_id: Some(release_id(&id)), keep_version: true };
        let publish = Verb::Publish { supersede: true, insert_unphased: false };
        for (name, release, verb) in [("promote", &source, promote), ("publish", &id, publish)] {
            let transition = Transition::new(release_id(release), verb);
            let command = if is_low_level {
                Some(Command::Transition(transition))
            } else {
                self.plan(name, &Intent::Transition(transition)).and_then(|plan| plan.command)
            };
            let Some(command) = command else { return Ok(()) };
            if name == "promote" {
                self.judge_promotion(&source, &command)?;
            }
            if !self.offer(name, release, (&id, version), command)? {
                return Ok(());
            }
        }
        self.note_release(&id, ring.name(), Deployment { ring, to: None, version, build, supersede: true });
        Ok(())
    }

    fn release(&mut self, name: &'static str, deployment: Deployment) -> Verdict {
        let Deployment { ring, to, version, build, supersede } = deployment;
        self.builds.insert(version, build.quality);
        let to = Vec::from_iter(to.map(|env| format!("env={}", env.name())));
        let has_default_policy = ring == Ring::Racks || ring == Ring::Stable && self.history.has(Feature::Queries);
        let mut wanted = NewRelease {
            cohort: (ring != Ring::Stable).then(|| cohort_id(ring)),
            selector: parse_selector(&to).expect("a valid selector"),
            bake: Some(BAKE),
            stages: (self.history.has(Feature::Shares) && !has_default_policy).then(|| SHARES.to_owned()),
            supersede,
            max_unavailable: MaxUnavailable::parse(&MAX_UNAVAILABLE.to_string())
                .ok()
                .filter(|_| self.history.has(Feature::Limits)),
            ..NewRelease::new(product(), &version.to_string(), self.files(build))
        };
        if self.cluster.plan(&wanted.clone().into()).is_err_and(|refusal| refusal.to_string().contains("would miss")) {
            let is_split = self.oracle.journal.releases.iter().any(|it| it.cohort != it.ring.name());
            Property::Scope.require(is_split && to.is_empty(), || format!("{version} is refused, but misses no environment"))?;
            self.done("refuse to miss an environment", &version.to_string());
            wanted.cohort = Some(cohort_id(ring));
        }
        let intent = Intent::from(wanted);
        let Some(plan) = self.plan(name, &intent) else { return Ok(()) };
        let Some(command) = plan.command.clone() else { return Ok(()) };
        let previewed = self.cluster.preview(&intent, &plan);
        let details = format!("{} to {} ({:?})", plan.release, to.first().map_or("all", String::as_str), build.quality);
        if supersede && self.try_out(&command) == Err(Code::IllegalTransition) {
            self.done("refuse to supersede", &details);
        }
        let before = self.probe_fleet();
        if !self.offer(name, &details, (plan.release.as_str(), version), command)? {
            return Ok(());
        }
        deployment.to.map_or(Ok(()), |to| self.judge_scope(plan.release.as_str(), to, &before))?;
        if self.history.has(Feature::Limits) && self.oracle.journal.release(plan.release.as_str()).is_none() {
            self.capacity.note_limit(plan.release.as_str(), self.now);
        }
        self.note_release(plan.release.as_str(), plan.cohort.as_str(), deployment);
        for release in &mut self.oracle.journal.releases {
            let notices = [Notice::ContinuesBehind, Notice::StaysBehind].map(|notice| notice(release_id(&release.id)));
            release.is_overtaken |= notices.iter().any(|notice| plan.notices.contains(notice));
            for notice in plan.notices.iter().filter(|_| release.id == plan.release.as_str()) {
                if let Notice::ContinuesBehind(earlier) = notice {
                    release.stacked_on = Some(earlier.to_string());
                }
            }
        }
        if let Some(release) = self.oracle.journal.releases.iter_mut().find(|release| release.id == plan.release.as_str())
            && plan.notices.iter().any(|notice| matches!(notice, Notice::StageSkipped { .. }))
        {
            release.envs.retain(|env| deployment.to.is_none_or(|to| to == *env));
        }
        let selected = self.fleet.iter().filter(|device| deployment.to.is_none_or(|env| env == device.env));
        let responses = self.cluster.probe_without_stages(&plan.release, selected);
        self.oracle.judge_preview(plan.release.as_str(), previewed, &responses)
    }

    fn plan(&mut self, name: &str, intent: &Intent) -> Option<Plan> {
        self.cluster.plan(intent).inspect_err(|refusal| self.log(&format!("{name}: {refusal}"))).ok()
    }

    fn note_release(&mut self, id: &str, cohort: &str, Deployment { ring, to, version, build, .. }: Deployment) {
        let (releases, envs) = (&mut self.oracle.journal.releases, to.map_or(Env::ALL.to_vec(), |env| vec![env]));
        match releases.iter_mut().find(|release| release.id == id) {
            Some(release) if envs.iter().all(|env| release.envs.contains(env)) => {}
            Some(release) => (release.envs, release.is_widened) = (Env::ALL.to_vec(), true),
            None => releases.push(Released {
                id: id.to_owned(),
                cohort: cohort.to_owned(),
                ring,
                envs,
                version,
                build,
                is_widened: false,
                is_overtaken: false,
                stacked_on: None,
                is_paused: false,
                is_disabled: false,
                is_undone: false,
            }),
        }
    }

    fn files(&self, build: Build) -> Vec<Artifact> {
        let platforms: &[Option<&str>] = match (self.history.has(Feature::Platforms), build.has_arm_file) {
            (false, _) => &[None],
            (true, false) => &[Some("linux-x86_64")],
            (true, true) => &[Some("linux-x86_64"), Some("linux-aarch64")],
        };
        let boards = self.history.has(Feature::Images).then(|| BOARDS.join("|"));
        let file = |(index, platform): (usize, &Option<&str>)| {
            let mut file = setup::file(index, *platform);
            boards.iter().for_each(|boards| file.set_parameter("board", boards));
            file
        };
        platforms.iter().enumerate().map(file).collect()
    }
}

fn cohort_id(ring: Ring) -> CohortId {
    CohortId::new(ring.name()).expect("a valid id")
}
