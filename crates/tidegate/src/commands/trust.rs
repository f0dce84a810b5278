//! `trust`: a product's guards.

pub mod drafts;
pub mod lockout;
mod rollback;
mod roots;
pub mod status;

use tidegate_client::Client;
use tidegate_model::{IdentityMode, JoinRole, ObjectRef, Product, ProductChange, ProductId, ProductTrust, TrustChange};
use tidegate_planning::diagnosis::{Severity, of_review_quorum};

use super::change::commit;
use crate::cli::Output;
use crate::cli::trust::{SetTrust, Trust};
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::note;
use crate::signer::Signer;

/// Runs a trust command.
pub async fn trust(client: &Client, output: Output, command: &Trust) -> Outcome {
    match command {
        Trust::Status { product } => status::status(client, output, product.as_deref()).await,
        Trust::Set(flags) => set(client, flags).await,
        Trust::Rollback(flags) => rollback::settings(client, output, flags).await,
        Trust::Init(roles) => roots::init(client, roles).await,
        Trust::Rotate { roles, replace } => roots::rotate(client, roles, replace).await,
        Trust::SignRoot(arguments) => drafts::sign(arguments),
        Trust::PublishRoot { file, keys } => drafts::publish(client, &Signer::of(keys)?, file).await,
        Trust::Renew(keys) => {
            Signer::of(keys)?.update(client, |_| Ok(true)).await.map(|()| note("signed the targets for another year"))
        }
    }
}

async fn set(client: &Client, flags: &SetTrust) -> Outcome {
    let is_on = |state: &Option<String>| state.as_ref().map(|state| state == "on");
    if let Some(is_on) = is_on(&flags.require_edge_role) {
        return commit(client, &TrustChange::RequireEdgeRole(is_on)).await;
    }
    let (product, mode) =
        (flags.product.as_deref().unwrap_or_default(), flags.device_identity.as_deref().and_then(IdentityMode::parse));
    if mode >= Some(IdentityMode::Reports) {
        for total in
            client.cluster_status().await?.discarded_reports.iter().filter(|total| total.product == product && total.unproven > 0)
        {
            note(format!("warning: {}", tidegate_planning::diagnosis::of_discards(total, None).found));
        }
    }
    let change = is_on(&flags.review).map(ProductChange::Review).or(mode.map(ProductChange::Identity));
    let change = change.unwrap_or(ProductChange::StopSigning);
    let id = ProductId::new(product).map_err(Failure::flag("--product"))?;
    lockout::confirm(client, &id, &change, flags.yes).await?;
    // A caller that may not list the tokens is refused next.
    if change == ProductChange::Review(true)
        && let Ok(tokens) = client.tokens().await
        && let Some(risk) = of_review_quorum(&client.trust(None, false).await?, &tokens.tokens, crate::time::now())
        && risk.severity == Severity::Warning
    {
        note(format!("warning: {}; {}", risk.found, risk.advice));
    }
    let before = client.trust(Some(&id), false).await.ok().and_then(|it| crate::lookup::trust_table(&it).ok()?.get(&id).cloned());
    let is_so = |it: &ProductTrust| [ProductChange::Review(it.review), ProductChange::Identity(it.identity)].contains(&change);
    if before.as_deref().is_some_and(is_so) {
        // The cluster still decides whether the caller may do this.
        let change = TrustChange::Product { product: id, change };
        client.change_trust(&change, &client.request_id()).await?;
        note(format!("already in effect: {change}"));
        return Ok(());
    }
    change_product(client, product, change).await
}

/// Changes a guard.
pub(super) async fn change_product(client: &Client, product: &str, change: ProductChange) -> Outcome {
    let product = ProductId::new(product).map_err(Failure::flag("--product"))?;
    warn_if_unknown(client, &product).await?;
    commit(client, &TrustChange::Product { product, change }).await
}

/// Guards and tokens may precede their product, so a misspelled name only gets a warning.
pub(super) async fn warn_if_unknown(client: &Client, product: &ProductId) -> Outcome {
    let is_reserved = JoinRole::of_product(product.as_str()).is_some();
    if !is_reserved && lookup::find::<Product>(client, &ObjectRef::Product(product.clone())).await?.is_none() {
        note(format!("warning: product {product} does not exist yet"));
    }
    Ok(())
}
