//! `bundle lock`: pins the files of a cohort's latest releases for an image build.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_manifest::print::Value;
use tidegate_model::{Bundle, Cohort, CohortId, ObjectKind, ObjectRef, ProductId, Release, full_files};

use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::{columns, map, note, number, print_documents, text};

const COLUMNS: &str = "product, version, bundle, file, size, sha256";

/// Prints the latest published release of each product that has this cohort, with its files.
pub async fn lock(client: &Client, output: Output, cohort: &str, products: &[String]) -> Outcome {
    let cohort = CohortId::new(cohort).map_err(Failure::flag("--cohort"))?;
    let ids = products.iter().map(|product| ProductId::new(product).map_err(Failure::flag("--product")));
    let wanted = ids.collect::<Result<BTreeSet<_>, _>>()?;
    let cohorts = lookup::list::<Cohort>(client, ObjectKind::Cohort, None).await?;
    let with_cohort: BTreeSet<ProductId> = cohorts.into_iter().filter(|it| it.id == cohort).map(|it| it.product).collect();
    if let Some(product) = wanted.iter().find(|product| !with_cohort.contains(*product)) {
        return Err(Failure::Refused(format!("NOT_FOUND: product {product} has no cohort {cohort}")));
    }
    if with_cohort.is_empty() {
        return Err(Failure::Refused(format!("NOT_FOUND: no product has a cohort {cohort}")));
    }
    let mut rows = Vec::new();
    for product in with_cohort.iter().filter(|product| wanted.is_empty() || wanted.contains(*product)) {
        let releases = lookup::list(client, ObjectKind::Release, Some(product)).await?;
        let Some(release) = tidegate_planning::graph::latest_offered(&releases, &cohort) else {
            note(format!("product {product} has no published release in cohort {cohort}"));
            continue;
        };
        rows.extend(files(release, &lookup::get(client, &ObjectRef::Bundle(release.bundle.clone())).await?));
    }
    print_documents(output, rows, &columns(COLUMNS));
    Ok(())
}

/// A row for each file, or one for a bundle that has none.
fn files(release: &Release, bundle: &Bundle) -> Vec<Value> {
    let version = release.version.as_ref().or(bundle.version.as_ref()).map(ToString::to_string).unwrap_or_default();
    let row = |file: &str, size: Option<u64>, sha256: &str, url: &str| {
        map([
            ("product", text(release.product.as_str())),
            ("version", text(&version)),
            ("release", text(release.id.as_str())),
            ("bundle", text(bundle.id.as_str())),
            ("file", text(file)),
            ("size", number(size)),
            ("sha256", text(sha256)),
            ("url", text(url)),
        ])
    };
    let files = full_files(&bundle.artifacts);
    let rows: Vec<Value> =
        files.map(|file| row(&file.name, Some(file.size), &file.sha256, file.url.as_deref().unwrap_or_default())).collect();
    if rows.is_empty() { vec![row("", None, "", "")] } else { rows }
}
