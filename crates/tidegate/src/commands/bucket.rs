//! `bucket`: which cluster may delete files from the S3 bucket, and whether the bucket works.

use std::pin::pin;
use std::time::Duration;

use tidegate_client::Client;
use tidegate_client::admin::v1::AdoptBucketRequest;
use tidegate_manifest::print::Value;

use crate::cli::Output;
use crate::cli::bundle::Bucket;
use crate::confirm;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, text};

/// How long work on files may take before the bucket is tested.
const SLOW_AFTER: Duration = Duration::from_secs(5);
/// Timeout of that test. After it, the original error stands.
const DIAGNOSIS_MAX: Duration = Duration::from_secs(15);

/// Runs a bucket command.
pub async fn bucket(client: &Client, output: Output, command: &Bucket) -> Outcome {
    let client = client.for_files();
    let Bucket::Adopt { dry_run, yes } = *command else { return status(&client, output).await };
    let plan = client.adopt_bucket(&AdoptBucketRequest { dry_run: true }).await?;
    let row = map([
        ("unused_files", number(plan.unused_files)),
        ("unused_bytes", number(plan.unused_bytes)),
        ("other_clusters", Value::List(plan.other_clusters.iter().map(text).collect())),
    ]);
    print(output, &row, &columns("unused_files, bytes=unused_bytes, other_clusters"));
    let grace =
        if plan.grace_s.is_multiple_of(3_600) { format!("{}h", plan.grace_s / 3_600) } else { format!("{}s", plan.grace_s) };
    note(format!("as the owner, this cluster deletes the files that its bundles do not use after {grace}"));
    if dry_run {
        return Ok(());
    }
    if !yes {
        if !confirm::is_interactive() && plan.unused_files > 0 {
            return Err(Failure::usage("--yes is required without a terminal, because files will be deleted"));
        }
        confirm::ask("No other cluster may need this bucket prefix. Adopt it?")?;
    }
    client.adopt_bucket(&AdoptBucketRequest { dry_run: false }).await?;
    note("this cluster owns the bucket now");
    Ok(())
}

/// Runs work on files, and names the bucket if it is why the work stalls or times out.
pub async fn diagnosing<T>(client: &Client, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let failure = async || {
        let bucket = tokio::time::timeout(DIAGNOSIS_MAX, client.for_files().storage_status())
            .await
            .ok()?
            .ok()?
            .bucket
            .filter(|bucket| !bucket.error.is_empty())?;
        Some(format!("cannot use {}: {}; see `tidegate explain files-missing`", bucket.url, bucket.error))
    };
    let mut work = pin!(work);
    let result = tokio::select! {
        result = &mut work => result,
        Some(cause) = async { tokio::time::sleep(SLOW_AFTER).await; failure().await } => {
            // Another node may still succeed.
            note(format!("warning: {cause}"));
            work.await
        }
    };
    match result {
        Err(Failure::Unreachable(message)) => {
            Err(Failure::Unreachable(failure().await.map_or(message, |cause| format!("UNREACHABLE: {cause}"))))
        }
        result => result,
    }
}

async fn status(client: &Client, output: Output) -> Outcome {
    let bucket = client.storage_status().await?.bucket;
    let bucket = bucket.ok_or_else(|| Failure::Refused("NOT_FOUND: payloads.bucket is not set on the nodes".to_owned()))?;
    if !bucket.error.is_empty() {
        return Err(Failure::Refused(format!("NOT_AVAILABLE: cannot use {}: {}", bucket.url, bucket.error)));
    }
    let row = map([
        ("bucket", text(&bucket.url)),
        ("ownership", text(bucket.ownership().as_str_name().trim_start_matches("BUCKET_OWNERSHIP_"))),
        ("other_clusters", Value::List(bucket.other_clusters.iter().map(text).collect())),
    ]);
    print(output, &row, &columns("bucket, ownership, other_clusters"));
    Ok(())
}
