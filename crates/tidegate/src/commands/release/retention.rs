//! `release prune` and `release retention`: delete old releases, once or by a rule.

use tidegate_client::Client;
use tidegate_client::admin::v1::{PruneReleasesRequest, PrunedRelease, RetentionRule};
use tidegate_manifest::print::Value;
use tidegate_model::{ProductId, Span};
use tidegate_planning::{Size, plural};

use crate::cli::Output;
use crate::cli::release::{Keep, Prune, Retention};
use crate::confirm;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, print_summary, text};

const COLUMNS: &str = "release, cohort, version, files, kept because=kept";

/// Runs `release prune`.
pub async fn prune(client: &Client, output: Output, arguments: &Prune) -> Outcome {
    let mut request = PruneReleasesRequest::default();
    (request.product, request.releases) = (arguments.product.clone(), arguments.releases.clone());
    request.rule = rule(&arguments.keep);
    let (unneeded, kept) = preview(client, output, request.clone()).await?;
    if let Some(PrunedRelease { release, kept, .. }) = kept.first().filter(|_| !arguments.releases.is_empty()) {
        return Err(Failure::Local(anyhow::anyhow!("{release} must be kept ({kept}), so nothing was deleted")));
    }
    if unneeded.is_empty() || arguments.dry_run {
        note(format!("{} can be deleted", summary(&unneeded)));
        return Ok(());
    }
    confirm::unless(arguments.yes, &format!("Delete {} for good?", summary(&unneeded)))?;
    // Only what was shown is deleted.
    request.releases = unneeded.iter().map(|release| release.release.clone()).collect();
    let mut deleted = Vec::new();
    while !request.releases.is_empty() {
        let response = client.prune_releases(&request).await?;
        let (gone, left): (Vec<_>, Vec<_>) = response.releases.into_iter().partition(|release| release.is_deleted);
        request.releases = left.into_iter().filter(|it| it.kept.is_empty() && !gone.is_empty()).map(|it| it.release).collect();
        deleted.extend(gone);
        note(format!("deleted {}", summary(&deleted)));
    }
    if is_signed(client, &arguments.product).await {
        note("their signatures stay; `tidegate bundle unsign` removes those of versions that no other release has");
    }
    Ok(())
}

async fn is_signed(client: &Client, product: &str) -> bool {
    let Ok(product) = ProductId::new(product) else { return false };
    let trust = client.trust(Some(&product), false).await;
    trust.is_ok_and(|trust| trust.products.iter().flat_map(|it| &it.trust).any(|it| it.repository.is_some()))
}

/// Runs `release retention`.
pub async fn retention(client: &Client, output: Output, arguments: &Retention) -> Outcome {
    let (product, wanted) = (&arguments.product, rule(&arguments.keep));
    if wanted.is_some() {
        let mut request = PruneReleasesRequest::default();
        (request.product, request.rule) = (product.clone(), wanted);
        let (unneeded, _) =
            if output == Output::Table { preview(client, output, request).await? } else { plan(client, request).await? };
        let question = format!("Delete {} now, and others as they age?", summary(&unneeded));
        confirm::unless(arguments.yes || unneeded.is_empty(), &question)?;
    }
    let rule = if wanted.is_some() || arguments.off {
        client.set_retention(product, wanted, &client.request_id()).await.map(|()| wanted)?
    } else {
        client.retention(product).await?
    };
    let min_age = rule.map(|rule| Span::from_millis(rule.min_age_ms)).filter(|age| *age > Span::ZERO);
    let recent = min_age.map(|age| format!(", those of the last {age}")).unwrap_or_default();
    let line = match rule {
        Some(RetentionRule { keep, .. }) => {
            format!("{product} keeps the {keep} newest releases of each cohort{recent} and those that are needed")
        }
        None => format!("{product} keeps all releases"),
    };
    let (keep, min_age_ms) = (number(rule.map(|it| u64::from(it.keep))), number(rule.map(|it| it.min_age_ms)));
    print_summary(output, &map([("product", text(product)), ("keep", keep), ("min_age_ms", min_age_ms)]), line);
    Ok(())
}

/// `None` without any flag.
fn rule(Keep { keep, older_than }: &Keep) -> Option<RetentionRule> {
    let mut rule = RetentionRule::default();
    rule.keep = keep.unwrap_or(tidegate_model::RetentionRule::default().keep);
    rule.min_age_ms = older_than.unwrap_or_default().as_millis();
    (keep.is_some() || older_than.is_some()).then_some(rule)
}

/// The releases that can be deleted, and the others.
type Planned = (Vec<PrunedRelease>, Vec<PrunedRelease>);

async fn plan(client: &Client, mut request: PruneReleasesRequest) -> Outcome<Planned> {
    request.dry_run = true;
    Ok(client.prune_releases(&request).await?.releases.into_iter().partition(|release| release.kept.is_empty()))
}

async fn preview(client: &Client, output: Output, request: PruneReleasesRequest) -> Outcome<Planned> {
    let (unneeded, kept) = plan(client, request).await?;
    let row = |release: &PrunedRelease| {
        let files = if output == Output::Table { text(Size(release.file_bytes).to_string()) } else { number(release.file_bytes) };
        let PrunedRelease { release, cohort, version, kept, .. } = release;
        map([
            ("release", text(release)),
            ("cohort", text(cohort)),
            ("version", text(version)),
            ("files", files),
            ("kept", text(kept)),
        ])
    };
    print(output, &Value::List(unneeded.iter().chain(&kept).map(row).collect()), &columns(COLUMNS));
    Ok((unneeded, kept))
}

fn summary(releases: &[PrunedRelease]) -> String {
    plural(releases.len() as u64, "release")
}
