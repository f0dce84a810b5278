//! Decides whether the boards of a request share a release, and otherwise plans one for each in the cohort of its board.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_model::hardware::{has_several_boards, parameter};
use tidegate_model::limits::ARTIFACTS_MAX;
use tidegate_model::{
    Artifact, Catalog, CatalogChange, Command, Created, Document, Feature, Invalid, Object, Spec, Stored, board,
};

use super::{Action, Context, Count, NewRelease, Notice, Plan, Refusal, Request, plan_release};
use crate::targeting::has_file_for;
use crate::{graph, release};

/// The boards of one request. Each takes two of the commands that a log entry can hold.
pub const BOARDS_MAX: usize = 100;

/// The files of each board, by the board's part of IDs. A file for no board in particular is for each of them.
pub fn files_by_board(files: &[Artifact]) -> BTreeMap<String, Vec<&Artifact>> {
    let mut boards: BTreeMap<_, Vec<_>> =
        files.iter().flat_map(Artifact::boards).map(|name| (board::id_part(name), Vec::new())).collect();
    for file in files {
        let own = BTreeSet::from_iter(file.boards().map(board::id_part));
        if own.is_empty() {
            boards.values_mut().for_each(|files| files.push(file));
        }
        own.into_iter().for_each(|name| boards.entry(name).or_default().push(file));
    }
    boards
}

pub(super) fn plan(wanted: &NewRelease, cx: &Context<'_>) -> Result<Plan, Refusal> {
    let (shared, mut boards) = (Request::resolve(wanted, cx, None)?, files_by_board(&wanted.artifacts));
    // A release that boards share keeps them: a later job never replaces a file.
    let stored = cx.catalog.bundles().get(&shared.environment.target.bundle_id(&shared.version)?).map(|it| &it.body.artifacts);
    let in_shared: Vec<_> = boards.extract_if(.., |name, _| stored.is_some_and(|files| has_file_for(files, name))).collect();
    let is_own_cohort = board::split(cx.catalog, &wanted.product, &shared.environment.target.cohort).is_some();
    let names_board = |files: &[Artifact]| files.iter().any(|file| file.parameter(parameter::BOARD).is_some());
    // Builds of different boards can have different versions, and must not replace each other.
    let latest = graph::latest(cx.catalog, &shared.environment.target).and_then(|it| cx.catalog.bundles().get(&it.bundle));
    let is_other_board = latest.map(|it| &it.body.artifacts[..]).is_some_and(|files| {
        names_board(files) && names_board(&wanted.artifacts) && !boards.keys().any(|name| has_file_for(files, name))
    });
    let is_split = wanted.per_board
        || is_other_board
        || stored.is_some()
        || cx.catalog.products().get(&wanted.product).is_some_and(|product| product.body.has(Feature::Boards))
        || wanted.artifacts.len() > ARTIFACTS_MAX
        || has_several_boards(&wanted.artifacts) && names_board(&wanted.artifacts);
    if !is_split || boards.is_empty() || is_own_cohort {
        return plan_release(&shared);
    }
    if wanted.new_product && !shared.environment.target.is_new {
        return Err(Refusal::ProductExists(wanted.product.clone()));
    }
    if boards.len() > BOARDS_MAX || wanted.id.is_some() && boards.len() + in_shared.len() > 1 {
        let rule = format!("must be for at most {BOARDS_MAX} boards, and for one if the release's ID is given");
        return Err(Invalid::new("artifacts", boards.len().to_string(), rule).into());
    }
    let (documents, catalog) = prepare(&shared)?;
    let parent = &shared.source.0;
    // The parent's devices say nothing about the size of a board that gets its first release.
    let fleet = |product: &_, cohort: &_, selector: &_| {
        if cohort == parent { Count::default() } else { (cx.fleet)(product, cohort, selector) }
    };
    let cx = &Context { catalog: &catalog, fleet: &fleet, ..*cx };
    let one = |artifacts, board| {
        let wanted = NewRelease { artifacts, new_product: false, ..wanted.clone() };
        plan_release(&Request::resolve(&wanted, cx, board)?)
    };
    let of_shared = Vec::from_iter(in_shared.into_iter().flat_map(|(_, files)| files).cloned());
    let of_boards =
        boards.iter().map(|(name, files)| one(files.iter().map(|file| narrowed(file, name)).collect(), Some(name.as_str())));
    combine(documents, of_boards.chain((!of_shared.is_empty()).then(|| one(of_shared, None))))
}

/// What all boards need, and the catalog with that in it.
fn prepare(shared: &Request<'_>) -> Result<(Vec<Document>, Catalog), Refusal> {
    let cohorts = release::containers(&shared.environment.target).into_iter().filter(|spec| matches!(spec, Spec::Cohort(_)));
    let others = cohorts.chain(shared.replaced_versions()?).map(|spec| Document { spec, expected_version: Some(0) });
    let documents = Vec::from_iter(shared.product_update(Some(Feature::Boards)).into_iter().chain(others));
    let (mut catalog, created) = (shared.cx.catalog.clone(), Created { config_version: 0, seq: 0 });
    for document in &documents {
        let object = match document.spec.clone() {
            Spec::Product(body) => {
                let created = catalog.products().get(&body.id).map_or(created, |stored| stored.created);
                Object::Product(Arc::new(Stored { version: 1, created, body }))
            }
            Spec::Cohort(body) => Object::Cohort(Arc::new(Stored { version: 1, created, body })),
            Spec::Bundle(body) => Object::Bundle(Arc::new(Stored { version: 1, created, body })),
            _ => continue, // There are no others.
        };
        catalog.apply(&CatalogChange::Put(object));
    }
    Ok((documents, catalog))
}

/// A file as the bundle of one board has it. Signatures are by version and file name, so a name that other boards could use too gets
/// a directory.
fn narrowed(file: &Artifact, name: &str) -> Artifact {
    let mut narrowed = file.clone();
    if file.boards().count() != 1 || !board::id_part(&file.name).contains(name) {
        narrowed.name = format!("{name}/{}", file.file_name());
    }
    if let Some(own) = file.boards().find(|own| board::id_part(own) == name).filter(|_| file.boards().nth(1).is_some()) {
        narrowed.set_parameter(parameter::BOARD, own);
    }
    narrowed
}

/// One plan for all. A board that an operator or a gate has stopped does not hold up the others.
fn combine(documents: Vec<Document>, plans: impl Iterator<Item = Result<Plan, Refusal>>) -> Result<Plan, Refusal> {
    let (mut boards, mut stopped) = (Vec::new(), Vec::new());
    for plan in plans {
        match plan {
            Err(
                refusal @ (Refusal::LatestConstrained { .. } | Refusal::Withdrawn(_) | Refusal::Disabled(_) | Refusal::Paused(_)),
            ) => {
                stopped.push(refusal);
            }
            plan => boards.push(plan?),
        }
    }
    let Some(first) = boards.iter().find(|plan| plan.action != Action::Keep).or(boards.first()) else {
        return Err(stopped.remove(0));
    };
    let mut all = Plan { documents: documents.clone(), notices: Vec::new(), ..first.clone() };
    let has_changes = !documents.is_empty() || boards.iter().any(|plan| plan.command.is_some());
    let mut commands = Vec::from_iter((!documents.is_empty()).then_some(Command::Apply(documents)));
    let is_one = boards.len() + stopped.len() == 1;
    for plan in &mut boards {
        commands.extend(plan.command.take().iter().flat_map(Command::parts).cloned());
        all.documents.append(&mut plan.documents);
        for notice in plan.notices.drain(..) {
            let is_repeated = all.notices.iter().any(|other| other.code() == notice.code());
            let is_wrong = matches!(notice, Notice::Unchanged(..)) && has_changes;
            all.notices.extend((!is_wrong && (is_one || !is_repeated)).then_some(notice));
        }
    }
    all.command = (!commands.is_empty()).then_some(Command::Batch(commands));
    all.notices.extend(stopped.into_iter().map(Notice::BoardSkipped));
    Ok(Plan { boards: if is_one { Vec::new() } else { boards }, ..all })
}
