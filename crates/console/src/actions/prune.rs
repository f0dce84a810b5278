//! Deletes a product's old releases, once or by a rule.

use std::collections::BTreeMap;

use tidegate_model::{Command, RetentionChange, RetentionRule, Span};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, duration};
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::text::{self, flag};
use crate::widgets::Form;

const WHEN: [(&str, &str); 3] = [("", "Once"), ("always", "From now on, by a rule"), ("never", "Turn the rule off")];

pub async fn plan(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let product = cx.product(cx.params.get("product"))?.id.clone();
    (dialog.title, dialog.back) = (format!("Delete old releases of {product}"), format!("/releases/{product}"));
    let mut request = admin::GetRetentionRequest::default();
    request.product = product.to_string();
    let stored = cx.admin.get_retention(cx.caller, request).await?.rule;
    dialog.state =
        stored.map_or("No rule deletes its releases.".to_owned(), |it| format!("A rule keeps its {} newest releases.", it.keep));
    let default = stored.map(|it| RetentionRule { keep: it.keep, min_age: Span::from_millis(it.min_age_ms) }).unwrap_or_default();
    let when = dialog.form.select("when", "Delete", &WHEN);
    let rule = read_rule(&mut dialog.form, default)?;
    let flags = flag("product", product.as_str());
    if when == "never" {
        return Ok(Some(Plan {
            verb: "Turn off",
            effects: vec!["Releases are retained until you delete them.".to_owned()],
            command_line: format!("tidegate release retention{flags} --off"),
            command: Some(Command::Retention(RetentionChange { product, rule: None })),
            ..Plan::default()
        }));
    }
    let (response, once) = preview(cx, rule).await?;
    let mut effects = describe(&response.releases);
    let flags = flags + &flag("keep", &rule.keep.to_string()) + &flag("older-than", &age_text(rule));
    let (verb, subcommand, command) = match once {
        _ if when == "always" => {
            effects.push("The cluster then deletes further releases as soon as this rule allows it.".to_owned());
            ("Set the rule", "retention", Command::Retention(RetentionChange { product, rule: Some(rule) }))
        }
        Some(command) => ("Delete", "prune", command),
        None => {
            dialog.state = effects.join(" ");
            return Ok(None);
        }
    };
    let unneeded = response.releases.iter().filter(|it| it.kept.is_empty()).count();
    if let Command::PruneReleases(batch) = &command
        && batch.releases.len() < unneeded
    {
        effects.push(format!("One step deletes {} of them. Repeat it for the others, or set a rule.", batch.releases.len()));
    }
    let command_line = format!("tidegate release {subcommand}{flags}");
    Ok(Some(Plan { verb, is_permanent: true, effects, command_line, command: Some(command), ..Plan::default() }))
}

fn read_rule(form: &mut Form<'_>, default: RetentionRule) -> Result<RetentionRule> {
    form.hidden("product");
    let keep = form.text("keep", "Keep the newest", &default.keep.to_string(), "So many releases of each cohort.");
    let age = form.text("older_than", "Only if older than", &age_text(default), "Optional, e.g. 90d.");
    let keep = keep.parse().map_err(|_| RequestError::field("keep", keep, "must be a number"))?;
    Ok(RetentionRule { keep, min_age: duration("older_than", &age)?.unwrap_or_default() })
}

fn age_text(rule: RetentionRule) -> String {
    if rule.min_age == Span::ZERO { String::new() } else { rule.min_age.to_string() }
}

async fn preview(cx: &Context<'_>, rule: RetentionRule) -> Result<(admin::PruneReleasesResponse, Option<Command>)> {
    let mut request = admin::PruneReleasesRequest::default();
    let wanted = request.rule.insert(admin::RetentionRule::default());
    (wanted.keep, wanted.min_age_ms) = (rule.keep, rule.min_age.as_millis());
    (request.product, request.dry_run) = (cx.params.get("product").to_owned(), true);
    let (response, batch) = cx.admin.plan_pruning(cx.caller, &request).await?;
    Ok((response, batch.map(Command::PruneReleases)))
}

/// Which releases go, and why the others stay.
fn describe(releases: &[admin::PrunedRelease]) -> Vec<String> {
    let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
    releases.iter().for_each(|it| by_reason.entry(&it.kept).or_default().push(&it.release));
    let line = |(reason, ids): (&&str, &Vec<&str>)| {
        let more = if ids.len() > SUMMARY_ROWS { ", …" } else { "" };
        let (count, names) = (text::count(ids.len() as u64, "release"), ids[..ids.len().min(SUMMARY_ROWS)].join(", "));
        match *reason {
            "" => format!("This deletes {count} and their files: {names}{more}."),
            _ => format!("Kept as {}: {names}{more}.", reason.to_lowercase().replace('_', " ")),
        }
    };
    let nothing = (!by_reason.contains_key("")).then(|| "No release can be deleted now.".to_owned());
    nothing.into_iter().chain(by_reason.iter().map(line)).collect()
}
