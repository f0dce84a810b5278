//! Finds the release that an operator means by a product, and plans its rollback.

pub mod boards;
pub mod cohorts;
mod pause;
mod scope;

use std::collections::BTreeSet;

use tidegate_machine::rollback::{self, Refusal, Target};
use tidegate_machine::{ReasonCode, environments};
use tidegate_model::continuous::successors;
use tidegate_model::{
    Catalog, CohortId, Command, HoldKind, HoldScope, Invalid, ProductId, Release, ReleaseId, Rollback, RolloutState, Stage,
    Transition, Updater, Verb, board, environment, policy_of, version_of,
};

pub use self::pause::Pause;

/// A release as operators name it. Only the product is needed while that has one cohort.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The product.
    pub product: ProductId,
    /// The value of the attribute `env`.
    pub environment: Option<String>,
    /// The cohort, instead of an environment.
    pub cohort: Option<CohortId>,
    /// A version or a release ID; by default the newest release.
    pub version: Option<String>,
}

/// The releases that a [`Selection`] names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found<'c> {
    /// One for all boards, those of the boards of one cohort, or the candidates if the operator must choose.
    releases: Vec<&'c Release>,
    /// The error that asks the operator to choose.
    ambiguity: Option<Invalid>,
}

impl<'c> Found<'c> {
    /// At least one release, unless the operator must choose.
    pub fn unambiguous(self) -> Result<Vec<&'c Release>, Invalid> {
        self.ambiguity.map_or(Ok(self.releases), Err)
    }
}

/// What an operator asks of a rollback.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// A version or a release ID; by default the last healthy release.
    pub to: Option<String>,
    /// Continue although the old version has failed.
    pub acknowledge: bool,
    /// For the rollout and the audit log; by default the verdict of a failed gate.
    pub reason: Option<String>,
}

/// A rollback, or only its stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// `None` if devices cannot go back, and the release is stopped already.
    pub command: Option<Command>,
    /// Where devices go, or why they cannot.
    pub way_back: Result<rollback::Plan, Refusal>,
    /// What the operator should know.
    pub notices: Vec<String>,
}

impl Selection {
    /// The published release that it names.
    pub fn resolve<'c>(&self, catalog: &'c Catalog) -> Result<&'c Release, Invalid> {
        Ok(self.find_unsplit(catalog)?.unambiguous()?[0])
    }

    /// The release that a rollback `to` a version withdraws. Fails if that would reach beyond the environment or cohort.
    pub fn resolve_rollback<'c>(&self, catalog: &'c Catalog, to: Option<&str>) -> Result<&'c Release, Invalid> {
        let release = self.resolve(catalog)?;
        self.require_scope(catalog, release, to).map(|()| release)
    }

    /// The releases that it names: those of [`boards`], or else one. For `lagging`, see [`Self::find_boards`].
    pub fn find<'c>(
        &self,
        catalog: &'c Catalog,
        board: Option<&str>,
        lagging: Option<RolloutState>,
    ) -> Result<Found<'c>, Invalid> {
        self.find_boards(catalog, board, lagging)?.map_or_else(|| self.find_unsplit(catalog), Ok)
    }

    fn find_unsplit<'c>(&self, catalog: &'c Catalog) -> Result<Found<'c>, Invalid> {
        let releases = self.matches(catalog)?;
        if let [release] = releases[..] {
            return self.require_own_environment(catalog, release).map(|()| Found { releases, ambiguity: None });
        }
        let state = |it: &Release| if it.rollout.state == RolloutState::RolledBack { ", withdrawn" } else { "" };
        let names = Vec::from_iter(releases.iter().map(|it| format!("{} in cohort {}{}", it.id, it.cohort, state(it))));
        let flags = if self.version.is_some() { "--cohort, or its ID as --version" } else { "--env, --cohort or --version" };
        let rule = format!("has several releases that match ({}): choose one with {flags}", names.join(", "));
        Ok(Found { releases, ambiguity: Some(Invalid::new("product", self.product.as_str(), rule)) })
    }

    /// The published releases that it may mean; at least one.
    pub fn matches<'c>(&self, catalog: &'c Catalog) -> Result<Vec<&'c Release>, Invalid> {
        let (product, cohort) = (&self.product, self.cohort.clone().or_else(|| self.cohort_of_environment(catalog)));
        let releases = catalog.releases().values().map(|stored| &stored.body);
        let mut found: Vec<&Release> = releases.filter(|release| release.linked && release.product == *product).collect();
        let is_missing = |id: &&CohortId| !catalog.cohorts().contains_key(&(product.clone(), (*id).clone()));
        if let Some(missing) = self.cohort.as_ref().filter(is_missing) {
            return Err(Invalid::new("cohort", missing.as_str(), format!("is no cohort of product {product}")));
        } else if found.is_empty() {
            return Err(Invalid::new("product", product.as_str(), "has no published release"));
        }
        found.retain(|release| cohort.as_ref().is_none_or(|cohort| release.cohort == *cohort));
        let environment = self.environment_in(catalog, found.iter().copied());
        let is_latest = |release| is_latest(catalog, release, environment);
        found.retain(|release| self.version.as_ref().map_or_else(|| is_latest(release), |text| is_named(catalog, release, text)));
        // Whatever stops a release stops its copies too.
        let copies: BTreeSet<ReleaseId> = found.iter().flat_map(|it| tidegate_eligibility::copies(catalog, &it.id)).collect();
        found.retain(|release| !copies.contains(&release.id));
        if cohort.is_none() && found.iter().any(|release| !is_follower(catalog, release)) {
            found.retain(|release| !is_follower(catalog, release));
        }
        match (found.is_empty(), &self.version) {
            (false, _) => Ok(found),
            (true, Some(version)) => Err(Invalid::new("version", version, "is no published release there")),
            (true, None) => Err(Invalid::new("cohort", cohort.as_ref().map_or("", CohortId::as_str), "has no published release")),
        }
    }

    /// Its environment, unless none of these releases is for that.
    fn environment_in<'c>(&self, catalog: &Catalog, mut all: impl Iterator<Item = &'c Release>) -> Option<&str> {
        self.environment.as_deref().filter(|name| all.any(|it| is_for(catalog, it, name)))
    }

    fn cohort_of_environment(&self, catalog: &Catalog) -> Option<CohortId> {
        let rules = [environment::rule(self.environment.as_ref()?)];
        let mut cohorts = catalog.cohorts().values().map(|stored| &stored.body);
        let own = cohorts.find(|cohort| cohort.product == self.product && cohort.rules == rules).map(|cohort| cohort.id.clone());
        own.or_else(|| catalog.products().get(&self.product)?.body.default_cohort.clone())
    }

    /// Naming one environment must not stop the release of another, as after a typo. The environment to which a release was last
    /// widened names it too, because that is where it goes after the others.
    fn require_own_environment(&self, catalog: &Catalog, release: &Release) -> Result<(), Invalid> {
        let is_named_by = |name: &str| is_only_for(catalog, release, name) || was_widened_to(catalog, release, name);
        let Some(name) = self.environment.as_ref().filter(|name| !is_named_by(name)) else { return Ok(()) };
        let rule = format!(
            "has no release of its own, and {} is for other devices or for more. To act on that release, name it with --version and omit --env",
            release.id
        );
        Err(Invalid::new("environment", name, rule))
    }
}

/// Names the first maintenance window that may cover devices of the release.
fn window_notice(catalog: &Catalog, release: &Release) -> Option<String> {
    let holds = catalog.holds().values().map(|stored| &stored.body);
    let mut windows = holds.filter(|hold| hold.product == release.product && hold.kind == HoldKind::Window).filter(|hold| {
        !matches!(&hold.scope, HoldScope::Cohort(held) if !environment::is_within(catalog, &release.product, &release.cohort, held))
    });
    let (first, others) = (windows.next()?, if windows.next().is_some() { "; there are others" } else { "" });
    let (audience, times) = (crate::holds::audience(first), crate::holds::describe(first.window.as_ref()?));
    Some(format!(
        "maintenance window {id} covers {audience}, and a rollback waits for it while it is closed: {times}{others}. To go back now, remove it until the rollback ends: tidegate delete hold {id}",
        id = first.id
    ))
}

/// Plans the rollback of a release. If its devices cannot go back, the command only stops it.
pub fn plan(catalog: &Catalog, release: &Release, options: &Options) -> Plan {
    // The withdrawal replaces the stored reason.
    let verdict = || ReasonCode::of(release).filter(|_| release.rollout.gate_failed).map(|_| release.rollout.reason.clone());
    let reason = options.reason.clone().or_else(verdict);
    let to = options.to.as_ref().map(|text| target_named(catalog, release, text)).transpose();
    let way_back = to.and_then(|to| {
        let to = to.as_ref().map_or(Target::Default, Target::Chosen);
        rollback::plan(catalog, release, to, options.acknowledge)
    });
    let command = match (&way_back, release.rollout.state) {
        (Ok(plan), _) => Some(Command::Rollback(Rollback {
            release: release.id.clone(),
            to: plan.target.clone(),
            others: plan.releases.iter().skip(1).cloned().collect(),
            acknowledge: options.acknowledge,
            reason: reason.clone(),
        })),
        (Err(_), RolloutState::Active | RolloutState::Completed) => {
            let reason = Some(reason.clone().unwrap_or_else(|| rollback::PAUSED_FOR_ROLLBACK.to_owned()));
            Some(Command::Transition(Transition { reason, ..Transition::new(release.id.clone(), Verb::Pause) }))
        }
        (Err(_), RolloutState::Draft | RolloutState::Paused | RolloutState::RolledBack) => None,
    };
    let mut notices = Vec::new();
    if let Ok(plan) = &way_back {
        let product = &release.product;
        notices.extend(plan.passed_over.iter().map(|id| {
            let instead = match catalog.releases().get(id).map(|other| &other.body) {
                Some(other) if tidegate_model::continuous::is_overtaken(other, &policy_of(catalog, id)) => {
                    match (other.rollout.state, other.rollout.held()) {
                        (RolloutState::Active, Some(_)) => "; its rollout is held, but the devices that it has admitted still install it",
                        (RolloutState::Active, None) => "; its rollout continues, so more devices install it",
                        _ => "; its own rollout is unchanged", // It is paused.
                    }
                }
                Some(other) if other.rollout.gate_failed => ", although its gate has failed",
                Some(other) if other.rollout.state == RolloutState::Paused => "; to go back to it instead, resume it first",
                Some(other) if tidegate_model::withdrawal::is_superseded_healthy(other) => {
                    "; its gates have passed only for some devices, so to go back to it instead, name it with --to"
                }
                Some(other) if is_completed_elsewhere(catalog, other) => {
                    "; it has passed its gates only in another cohort, so devices that go back further get it again if you move them there"
                }
                Some(_) | None => "",
            };
            format!("{id} is skipped, and any devices that run it keep it{instead}; to send those back too: tidegate rollback {product} --version {id}")
        }));
        let target = catalog.releases().get(&plan.target).map(|stored| &stored.body);
        let between = target.into_iter().flat_map(|target| successors(catalog, target)).take_while(|it| it.id != release.id);
        let finished = between.filter(|it| it.rollout.state == RolloutState::Completed && !plan.releases.contains(&it.id));
        notices.extend(finished.filter(|it| !plan.passed_over.contains(&it.id)).map(|Release { id, .. }| {
            format!(
                "{id} stays on offer, so devices update to it; to take it back too: tidegate rollback {product} --version {id}"
            )
        }));
        let own = environments::of_release(catalog, release);
        let is_for_these = |it: &Release| own.as_ref().is_none_or(|own| own.iter().any(|name| is_for(catalog, it, name)));
        let newer = successors(catalog, release).filter(|it| it.rollout.state == RolloutState::Active && is_for_these(it));
        notices.extend(newer.map(|Release { id, .. }| {
            format!("{id} keeps rolling out, also to these devices; if it has the same fault: tidegate rollback {product} --version {id}")
        }));
        let copies = BTreeSet::from_iter(tidegate_eligibility::copies(catalog, &release.id));
        let others = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.bundle == release.bundle);
        let others = others.filter(|it| it.cohort != release.cohort && !copies.contains(&it.id) && it.next.is_none());
        notices.extend(others.filter(|it| it.linked && crate::promotion::is_promotable(it)).map(|other| {
            let has_way_back = rollback::plan(catalog, other, Target::Default, false).is_ok();
            let next = if has_way_back { "take it back too: tidegate rollback" } else { "stop it too: tidegate pause" };
            let cohort = board::without_board(catalog, product, &other.cohort);
            // The same for all boards, so that it is printed once.
            let boards = version_of(catalog, other).filter(|_| *cohort != other.cohort);
            let boards = boards.map(|version| format!(" --version {version}, with --board for one board")).unwrap_or_default();
            format!("cohort {cohort} still offers this version; to {next} {product} --cohort {cohort}{boards}")
        }));
        notices.extend(window_notice(catalog, release));
        let protocols = catalog.products().get(&release.product).into_iter().flat_map(|product| product.body.updaters());
        let forward_only =
            protocols.filter(|it| !matches!(it, Updater::Ddi | Updater::Mender | Updater::Omaha | Updater::Openfeature));
        notices.extend(forward_only.map(|it| format!("{} clients may refuse a lower version; those need a fix", it.as_str())));
    } else if way_back == Err(Refusal::NoTarget) {
        let command = add_target_command(catalog, release);
        notices.extend(
            command.map(|command| format!("this cohort has no earlier version; add one, and repeat the rollback: {command}")),
        );
    }
    if let Err(Refusal::Stopped(id)) = &way_back
        && let Some(target) = catalog.releases().get(id).map(|stored| &stored.body)
        && (target.rollout.state == RolloutState::Paused && !target.rollout.gate_failed)
    {
        notices.push(format!("to offer the target again: tidegate resume {}", cohorts::flags(catalog, target)));
    }
    Plan { command, way_back, notices }
}

/// The command that adds a rollback target, if `release` is the first of its cohort and has none.
pub fn add_target_command(catalog: &Catalog, release: &Release) -> Option<String> {
    let is_first = catalog.releases().values().all(|it| it.body.next.as_ref() != Some(&release.id));
    (is_first && rollback::plan(catalog, release, Target::Default, false) == Err(Refusal::NoTarget)).then_some(())?;
    let version = version_of(catalog, release).map_or("", |version| version.as_str());
    crate::promotion::rollback_target_command(catalog, &release.product, &release.cohort, version)
}

fn is_completed_elsewhere(catalog: &Catalog, release: &Release) -> bool {
    let mut others = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.cohort != release.cohort);
    others.any(|it| it.bundle == release.bundle && it.rollout.state == RolloutState::Completed)
}

/// Whether a release is the latest of its cohort, or of those that are for one environment.
fn is_latest(catalog: &Catalog, release: &Release, environment: Option<&str>) -> bool {
    let Some(name) = environment else { return release.next.is_none() };
    !successors(catalog, release).any(|later| is_for(catalog, later, name)) && is_for(catalog, release, name)
}

fn is_for(catalog: &Catalog, release: &Release, environment: &str) -> bool {
    environments::of_release(catalog, release).is_none_or(|own| own.contains(environment))
}

fn is_only_for(catalog: &Catalog, release: &Release, environment: &str) -> bool {
    environments::of_release(catalog, release).is_some_and(|own| own.iter().eq([environment]))
}

/// Whether the release's last stage is only for this environment, or all that it has reached so far are.
fn was_widened_to(catalog: &Catalog, release: &Release, environment: &str) -> bool {
    let (rule, policy) = (environment::rule(environment), policy_of(catalog, &release.id));
    let is_for_it = |stage: &Stage| rule.covers(&stage.selector);
    let mut reached = policy.stages.iter().take(release.rollout.stage_index as usize + 1);
    !release.rollout.was_completed && (policy.stages.last().is_some_and(is_for_it) || reached.all(is_for_it))
}

fn target_named(catalog: &Catalog, release: &Release, text: &str) -> Result<ReleaseId, Refusal> {
    let all = catalog.releases().values();
    let own = all.filter(|it| it.body.linked && (&it.body.product, &it.body.cohort) == (&release.product, &release.cohort));
    let found = own.filter(|stored| is_named(catalog, &stored.body, text)).max_by_key(|stored| stored.created);
    found.map(|stored| stored.body.id.clone()).ok_or_else(|| Refusal::Unknown(text.to_owned()))
}

fn is_named(catalog: &Catalog, release: &Release, text: &str) -> bool {
    let scheme = catalog.products().get(&release.product).map(|product| product.body.scheme()).unwrap_or_default();
    release.id.as_str() == text || version_of(catalog, release).is_some_and(|own| scheme.is_same(own.as_str(), text))
}

fn is_follower(catalog: &Catalog, release: &Release) -> bool {
    catalog.cohorts().get(&(release.product.clone(), release.cohort.clone())).is_some_and(|cohort| cohort.body.follows.is_some())
}
