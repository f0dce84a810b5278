//! The releases of a version whose boards each have their own.

use std::collections::BTreeSet;

use tidegate_client::admin::v1::{BoardRelease, DeployAction};
use tidegate_manifest::print::Value;
use tidegate_model::Artifact;
use tidegate_model::hardware::parameter::BOARD;
use tidegate_planning::deployment::{BOARDS_MAX, NewRelease, files_by_board};
use tidegate_planning::plural;

use crate::cli::Output;
use crate::output::{columns, map, note, print, text};

/// Half of the limit, so that the files, policies and copies of so many boards fit one log entry.
const BOARDS_PER_REQUEST: usize = BOARDS_MAX / 2;

/// The requests for all boards. Under review, each is one proposal.
pub fn requests(wanted: &NewRelease) -> Vec<NewRelease> {
    let boards = Vec::from_iter(files_by_board(&wanted.artifacts));
    if boards.len() <= BOARDS_PER_REQUEST {
        return vec![wanted.clone()];
    }
    let request = |(index, boards): (usize, &[(String, Vec<&Artifact>)])| {
        let is_here = |name: &&str| boards.iter().any(|(own, _)| *own == tidegate_model::board::id_part(name));
        let narrowed = |file: &Artifact| {
            let mut narrowed = file.clone();
            if file.boards().nth(1).is_some() {
                narrowed.set_parameter(BOARD, &Vec::from_iter(file.boards().filter(is_here)).join("|"));
            }
            narrowed
        };
        let mut names = BTreeSet::new();
        let files = boards.iter().flat_map(|(_, files)| files).filter(|file| names.insert(&file.name));
        let artifacts = files.map(|file| narrowed(file)).collect();
        NewRelease { artifacts, per_board: true, new_product: wanted.new_product && index == 0, ..wanted.clone() }
    };
    boards.chunks(boards.len().div_ceil(boards.len().div_ceil(BOARDS_PER_REQUEST))).enumerate().map(request).collect()
}

/// Prints what has happened to each.
pub fn report(output: Output, boards: &[BoardRelease]) {
    let row = |board: &BoardRelease| {
        let effect = match board.action() {
            DeployAction::Draft => "drafted",
            DeployAction::Publish => "published",
            DeployAction::Widen => "widened",
            _ => "unchanged",
        };
        map([("release", text(&board.release)), ("cohort", text(&board.cohort)), ("effect", text(effect))])
    };
    print(output, &Value::List(boards.iter().map(row).collect()), &columns("release, cohort, effect"));
    note(format!(
        "{}, each with its own rollout; `tidegate pause` and `tidegate rollback` take --board",
        plural(boards.len(), "release")
    ));
}
