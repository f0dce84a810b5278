//! `trust status`.

use tidegate_client::Client;
use tidegate_client::admin::v1::GetTrustResponse;
use tidegate_manifest::print::Value;
use tidegate_model::{Access, ObjectKind, Product, ProductId, ProductTrust, PublicKey, Timestamp};
use tidegate_tuf::{Root, Targets};

use crate::cli::Output;
use crate::exit::Outcome;
use crate::flags;
use crate::output::{columns, map, number, print, print_line, text};

const REVOKED_SHOWN_MAX: usize = 20;

/// Prints the guards of all products, or the details of one.
pub async fn status(client: &Client, output: Output, product: Option<&str>) -> Outcome {
    let product = flags::optional("--product", product, ProductId::new)?;
    let response = client.trust(product.as_ref(), product.is_some()).await?;
    let (table, switch) = (crate::lookup::trust_table(&response)?, |is_on| if is_on { "on" } else { "off" });
    let products: Vec<Product> = crate::lookup::list(client, ObjectKind::Product, None).await?;
    let access = |id: &ProductId| match products.iter().find(|product| product.id == *id).map(|product| product.access) {
        None => "-",
        Some(None) => "not chosen",
        Some(Some(Access::Private)) => "private",
        Some(Some(Access::Public | Access::PublicByDefault)) => "public",
    };
    let rows = table.iter().map(|(id, trust)| {
        let expiries = trust.repository.iter().flat_map(|repository| repository.expiries());
        map([
            ("product", text(id.as_str())),
            ("access", text(access(id))),
            ("signing", text(switch(trust.repository.is_some()))),
            ("device_identity", text(trust.identity.as_str())),
            ("review", text(switch(trust.review))),
            ("root_version", number(trust.repository.as_ref().map(|repository| repository.roots.len() as u64))),
            ("expires_at", Value::Map(expiries.map(|(role, at)| (role.to_owned(), Value::text(at))).collect())),
        ])
    });
    let rows = Value::List(rows.collect());
    let details = table
        .get_min()
        .filter(|_| product.is_some())
        .map(|(id, trust)| details(id, trust, &response))
        .transpose()?
        .unwrap_or_default();
    let revoked = table.values().filter(|_| product.is_some()).flat_map(|trust| &trust.revoked_devices);
    let revoked: Vec<_> = revoked.map(|(key, at)| format!("revoked device {key} at {}", second(*at))).collect();
    if output == Output::Table {
        print(output, &rows, &columns("product, access, signing, device_identity, review"));
        details.iter().chain(revoked.iter().take(REVOKED_SHOWN_MAX)).for_each(print_line);
        if revoked.len() > REVOKED_SHOWN_MAX {
            print_line(format!("{} devices are revoked; -o json lists all", revoked.len()));
        }
        print_line(format!("require-edge-role: {}", switch(response.requires_edge_role)));
    } else {
        let details = Value::List(details.iter().chain(&revoked).map(text).collect());
        print(
            output,
            &map([("products", rows), ("require_edge_role", text(switch(response.requires_edge_role))), ("details", details)]),
            &[],
        );
    }
    Ok(())
}

fn details(product: &ProductId, trust: &ProductTrust, response: &GetTrustResponse) -> Outcome<Vec<String>> {
    let node =
        |key: &PublicKey| response.node_keys.iter().find(|(_, own)| own[..] == key.0).map(|(node, _)| format!(" (node {node})"));
    let mut lines: Vec<_> = trust.issuers.iter().map(|key| format!("issuer {key}{}", node(key).unwrap_or_default())).collect();
    lines.extend(trust.enrolments.iter().map(|token| {
        let used = response.enrolled.get(&format!("{product}/{}", token.batch)).map_or("?".to_owned(), u64::to_string);
        format!("enrolment of batch {}: {used} of {} devices, until {}", token.batch, token.count, second(token.expires_at))
    }));
    lines.extend(trust.revoked_issuers.iter().map(|key| format!("revoked issuer {key}")));
    lines.extend(trust.revoked_batches.iter().map(|batch| format!("revoked batch {batch}")));
    let Some(repository) = &trust.repository else { return Ok(lines) };
    let root = Root::verify(&repository.roots)?;
    lines.extend(repository.expiries().map(|(name, at)| {
        let role = root.role(name);
        let keys: Vec<_> = role
            .keys
            .iter()
            .map(|key| format!("{:.8}{}", key.id, key.ed25519().as_ref().and_then(node).unwrap_or_default()))
            .collect();
        format!("{name} expires at {}; {} of these keys must sign: {}", second(at), role.threshold, keys.join(", "))
    }));
    for ((version, name), file) in Targets::verify(&root, product.as_str(), &repository.targets.json)?.files {
        let reverts = Some(file.statement.revert_to).filter(|list| !list.is_empty());
        let reverts = reverts.map(|list| format!("; reverts to {}", Vec::from_iter(list).join(", ")));
        lines.push(format!("signed {version}/{name}: SHA-256 {}{}", file.sha256, reverts.unwrap_or_default()));
    }
    Ok(lines)
}

fn second(at: Timestamp) -> Timestamp {
    Timestamp::from_secs(at.as_millis() / 1_000)
}
