//! Counts the known devices that a change of a product's guards would refuse, and asks before it locks any out.

use std::collections::BTreeSet;

use tidegate_client::{Client, Consistency};
use tidegate_model::identity::{BATCH_ATTRIBUTE, ISSUER_ATTRIBUTE};
use tidegate_model::{IdentityMode, ProductChange, ProductId};
use tidegate_planning::plural;

use crate::confirm;
use crate::exit::Outcome;
use crate::output::note;

/// A stolen key must be revocable while the fleet state is unavailable, so a failed count only warns.
pub async fn confirm(client: &Client, product: &ProductId, change: &ProductChange, is_confirmed: bool) -> Outcome {
    let (attribute, value, which) = match change {
        ProductChange::RevokeBatch(batch) => (BATCH_ATTRIBUTE, batch.to_string(), "use a credential of this batch"),
        ProductChange::RevokeIssuer(key) => {
            (ISSUER_ATTRIBUTE, format!("{:.12}", key.to_string()), "use a credential of this issuer")
        }
        ProductChange::Identity(mode) if *mode >= IdentityMode::Reports => {
            (ISSUER_ATTRIBUTE, String::new(), "have shown no credential")
        }
        _ => return Ok(()), // The others name their devices, or refuse none.
    };
    let counts = match client.versions(product, Some(attribute), None, Consistency::Linearizable).await {
        Ok(counts) => counts.now,
        Err(error) if error.code() == "NOT_FOUND" => Vec::new(),
        Err(error) => {
            note(format!("warning: cannot count the devices that this refuses: {error}"));
            return Ok(());
        }
    };
    // A certificate has an issuer for each CA of its chain.
    let is_refused = |own: &str| own == value || attribute == ISSUER_ATTRIBUTE && own.split('+').any(|issuer| issuer == value);
    let known: u64 = counts.iter().map(|count| count.devices).sum();
    let refused: u64 = counts.iter().filter(|count| is_refused(&count.value)).map(|count| count.devices).sum();
    if let ProductChange::RevokeBatch(batch) = change {
        let table = crate::lookup::trust_table(&client.trust(Some(product), false).await?)?;
        let enrolled = table.get(product).into_iter().flat_map(|trust| &trust.enrolments).map(|token| token.batch.as_str());
        let batches: BTreeSet<&str> =
            counts.iter().map(|count| &*count.value).filter(|it| !it.is_empty()).chain(enrolled).collect();
        // Devices on a shelf are unknown too, so this is no error.
        if !batches.contains(batch.as_str()) {
            let names =
                if batches.is_empty() { "none".to_owned() } else { Vec::from_iter(batches.into_iter().take(10)).join(", ") };
            note(format!(
                "warning: product {product} has no known device or enrolment token of batch {batch}; known batches: {names}"
            ));
            return confirm::unless(is_confirmed, "Revoke it anyway?");
        }
    }
    if known == 0 {
        return Ok(());
    }
    note(format!(
        "{}this refuses {refused} of {}, which {which}",
        if refused > 0 { "warning: " } else { "" },
        plural(known, "known device")
    ));
    if refused > 0 && value.is_empty() {
        note("to migrate them first, set `observe`, and follow what `tidegate doctor` says about their reports");
    }
    confirm::unless(is_confirmed || refused == 0, "Continue?")
}
