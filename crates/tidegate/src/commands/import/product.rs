//! Enables the source's protocol on the product of an import.

use tidegate_model::{Document, ObjectBody as _, Product, Protocol, Spec, Stored};
use tidegate_planning::release::Target;

/// Adds `protocol` to a product. Returns what the operator must know about it.
pub fn enable(product: &mut Product, target: &Target, protocol: Protocol) -> Option<String> {
    let (name, id) = (protocol.as_str(), &product.id);
    if !product.protocols.insert(protocol) || target.is_new {
        return None;
    }
    Some(match product.protocols.len() {
        1 => format!(
            "warning: product {id} gets `protocols: [{name}]`; if it serves other updaters through `protocols.all`, as in \
             `tidegate dev`, add their protocols to it"
        ),
        _ => format!("product {id}: {name} is added to its `protocols`"),
    })
}

/// The document that stores `wanted`, unless nothing changes. It names the revision, so a concurrent edit is not lost.
pub fn document(wanted: Product, stored: Option<&Stored<Product>>) -> Option<Document> {
    let expected_version = stored.map(|stored| stored.version);
    stored.is_none_or(|stored| stored.body != wanted).then(|| Document { spec: Spec::Product(wanted.wanted()), expected_version })
}
