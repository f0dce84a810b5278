//! The version that OS images state, and warnings about them.

use tidegate_model::Scheme;

use super::inputs::Input;
use crate::commands::backup::abridged;
use crate::exit::{Failure, Outcome};
use crate::output::note;

fn versions(inputs: &[Input]) -> Vec<String> {
    tidegate_planning::images::versions(inputs.iter().filter_map(|input| input.image.as_ref()))
}

/// The version that all images state.
pub fn version(inputs: &[Input]) -> Outcome<String> {
    match &versions(inputs)[..] {
        [only] => Ok(only.clone()),
        [] => Err(Failure::usage("--version is required, because no file states one")),
        several => Err(Failure::usage(format!("--version is required, because the files state several: {}", abridged(several)))),
    }
}

/// Warns of what an operator may not expect of the images.
pub fn warn(inputs: &[Input], version: &str) {
    let others = Vec::from_iter(versions(inputs).into_iter().filter(|own| !Scheme::Natural.is_same(own, version)));
    if !others.is_empty() {
        note(format!("warning: the release gets version {version}, but its files state {}", abridged(&others)));
    }
    let wiping = inputs.iter().filter(|input| input.image.as_ref().is_some_and(|image| image.android.wipes_data));
    wiping.for_each(|input| note(format!("warning: {} erases the user's data", input.name)));
}
