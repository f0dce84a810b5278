//! Sample data: a phone OS with two cohorts, a required release and an active rollout, and a desktop app for third-party updaters.

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::Source;
use tidegate_model::{ObjectKind, ReleaseId, Transition, Verb};

use super::updaters;
use crate::exit::Outcome;

const MANIFESTS: &str = include_str!("../../sample/products.yaml");
const RELEASE: &str = "stable-2.1.0";

/// Loads the sample into an empty cluster. False if the cluster has other data.
pub async fn load(client: &Client) -> Outcome<bool> {
    let products = client.list(ObjectKind::Product, None, Consistency::Linearizable).await?.value;
    if !products.is_empty() {
        return Ok(products.iter().any(|product| product.reference().id() == "phone-os"));
    }
    let source = Source { name: "sample/products.yaml".to_owned(), text: MANIFESTS.to_owned() };
    let documents: Vec<_> = tidegate_manifest::parse(&[source])?.into_iter().map(|located| located.value).collect();
    client.apply(&documents, &client.request_id(), Run::Commit).await?;
    // Advance to the second stage, which admits 10% of the fleet.
    for verb in [Verb::Publish { supersede: false, insert_unphased: false }, Verb::Advance { domain: None }] {
        let transition = Transition {
            reason: Some("sample".to_owned()),
            ..Transition::new(ReleaseId::new(RELEASE).map_err(|error| anyhow::anyhow!("{error}"))?, verb)
        };
        client.transition(&transition, &client.request_id()).await?;
    }
    Ok(true)
}

/// Prints example commands.
pub fn suggest(binary: &str, has_sample: bool, device: &str) {
    println!("\nTry (in another terminal, in this directory):");
    println!("  # fill the console with a simulated fleet, a good rollout and a bad one");
    println!("  {binary} demo");
    println!("  # what runs where, and what needs attention");
    println!("  {binary} status");
    if has_sample {
        println!("  # a phone on 1.0.0 checks for an update: it must install 1.5.0 first");
        println!(
            "  curl -s http://{device}/v1/check -d '{{\"product\":\"phone-os\",\"device\":\"dev-0007\",\"release\":\"stable-1.0.0\",\"attributes\":{{\"model\":\"akita\"}}}}'"
        );
        println!("  # is a phone on 2.0.0 offered the active rollout, and why?");
        println!("  {binary} check --product phone-os --device dev-0007 --release stable-2.0.0 --attr model=akita --explain");
        println!("  # pause the rollout on all nodes");
        println!("  {binary} pause phone-os --cohort stable --reason \"looks bad\"");
        println!("\nThe same node also serves existing updaters (docs/reference/device-protocols.md):");
        updaters::lines(device).for_each(|line| println!("  {line}"));
    } else {
        println!("  curl -s http://{device}/v1/snapshot");
        println!("  {binary} cluster status");
        println!("  {binary} get product");
    }
}
