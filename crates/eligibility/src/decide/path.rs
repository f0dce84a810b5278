//! Step 8: the device's update path.

use crate::decide::context::Context;
use crate::decide::position::By;
use crate::reason::Reason;
use crate::request::present;
use crate::trace::{Entry, Field, Tracer};
use crate::version;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Path {
    /// The current release, after skipping successors with the same bundle.
    pub(super) current: Option<usize>,
    /// The first candidate; absent: there is none.
    pub(super) start: Option<usize>,
}

/// Fails with `POSITION_UNKNOWN`, or with `NOT_READY` if the graph has a cycle, which validation excludes.
pub(super) fn find<'s>(context: &Context<'s, '_>, tracer: &mut Tracer<'_, 's>) -> Result<Path, Reason> {
    trace(context, tracer);
    if let Some(entry) = context.place.entry {
        if !context.node(entry).is_acyclic() {
            return Err(Reason::NotReady);
        }
        return Ok(Path { current: None, start: Some(entry) });
    }
    let mut current = context.place.current.ok_or(Reason::PositionUnknown)?;
    let mut here = context.node(current);
    if here.view.release().dead_end {
        return Ok(Path { current: Some(current), start: None });
    }
    // Without a cycle, the loop below terminates.
    if !here.is_acyclic() {
        return Err(Reason::NotReady);
    }
    let bundle = context.bundle.map_or(here.view.release().bundle.as_str(), |(id, _)| id);
    while let Some(next) = here.next.filter(|_| !here.view.release().dead_end) {
        let ahead = context.node(next);
        if ahead.view.release().bundle.as_str() != bundle {
            return Ok(Path { current: Some(current), start: Some(next) });
        }
        tracer.record(Entry::MovedOn { release: ahead.view.id() });
        (current, here) = (next, ahead);
    }
    Ok(Path { current: Some(current), start: None })
}

/// Traces which field located the device, and which earlier ones were ignored.
fn trace<'s>(context: &Context<'s, '_>, tracer: &mut Tracer<'_, 's>) {
    if !tracer.is_on() {
        return;
    }
    let request = context.facts.request;
    let place = context.place;
    let levels = [
        (Field::Release, present(request.release), &[By::Release][..]),
        (Field::Bundle, present(request.bundle), &[By::Bundle]),
        (Field::Version, version::reported(request.version), &[By::VersionOfRelease, By::Version, By::Publication]),
    ];
    for (field, value, by) in levels {
        if place.by.is_some_and(|reported| by.contains(&reported)) {
            break;
        }
        if value.is_some() {
            tracer.record(Entry::Ignored { field });
        }
    }
    if let (Some(by), Some(node)) = (place.by, place.current.or(place.entry)) {
        tracer.record(Entry::Position { by: by.into(), release: context.node(node).view.id() });
    }
}
