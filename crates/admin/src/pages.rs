//! Paginates objects in key order.
//!
//! A page token is the name of the last object seen, so that a page can be fetched from any node and after any change.

use prost::Message;
use tidegate_model::{BundleId, Catalog, CohortId, Object, ObjectKind, ObjectRef, ProductId};
use tidegate_proto::types::v1 as types;
use tidegate_replica::limits::PAGE_BYTES_MAX;
use tidegate_replica::{Replica, Result};

use crate::caller::Caller;
use crate::fields::{id, invalid_page_token, page_size};

/// Selects objects of one kind.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    product: Option<ProductId>,
    cohort: Option<CohortId>,
    bundle: Option<BundleId>,
}

impl Filter {
    pub fn of_product(product: Option<&str>) -> Result<Self> {
        let product = product.map(|text| id("product", text, ProductId::new)).transpose()?;
        Ok(Self { product, ..Self::default() })
    }

    pub fn of_cohort(self, cohort: Option<&str>) -> Result<Self> {
        let cohort = cohort.map(|text| id("cohort", text, CohortId::new)).transpose()?;
        Ok(Self { cohort, ..self })
    }

    pub fn of_bundle(bundle: Option<&str>) -> Result<Self> {
        let bundle = bundle.map(|text| id("bundle", text, BundleId::new)).transpose()?;
        Ok(Self { bundle, ..Self::default() })
    }

    #[must_use]
    pub fn matches(&self, caller: &Caller, catalog: &Catalog, object: &Object) -> bool {
        let product = || catalog.product_of(object);
        if self.product.is_some() && product() != self.product || !caller.sees(product().as_ref()) {
            return false;
        }
        let is_in_cohort = |wanted: &CohortId| match object {
            Object::Release(release) => release.body.cohort == *wanted,
            Object::Device(device) => device.body.cohort.as_ref() == Some(wanted),
            _ => true, // Kinds without a cohort are not narrowed by one.
        };
        let is_of_bundle = |wanted: &BundleId| match object {
            Object::Attestation(attestation) => attestation.body.bundle == *wanted,
            _ => true, // Likewise.
        };
        self.cohort.as_ref().is_none_or(is_in_cohort) && self.bundle.as_ref().is_none_or(is_of_bundle)
    }
}

/// One page of a kind, the token of the next page, and the config version of the read.
pub(crate) async fn list_page(
    replica: &Replica,
    caller: &Caller,
    kind: ObjectKind,
    filter: &Filter,
    size: u32,
    token: &str,
    consistency: i32,
) -> Result<(Vec<types::Object>, String, u64)> {
    filter.product.iter().try_for_each(|product| caller.require(Some(product.as_str())))?;
    let last = parse_token(kind, token)?;
    let published = replica.read(consistency).await?;
    let (catalog, count_max) = (published.state.catalog(), page_size(size));
    let (mut objects, mut bytes, mut next) = (Vec::new(), 0, String::new());
    let mut last_shown: Option<ObjectRef> = None;
    for object in catalog.objects_after(kind, last.as_ref()).filter(|object| filter.matches(caller, catalog, object)) {
        let shown = types::Object::from(&object);
        let size = shown.encoded_len();
        if objects.len() == count_max || (bytes + size > PAGE_BYTES_MAX && !objects.is_empty()) {
            next = last_shown.as_ref().map(encode_token).unwrap_or_default();
            break;
        }
        bytes += size;
        last_shown = Some(object.reference());
        objects.push(shown);
    }
    Ok((objects, next, published.state.config_version()))
}

fn encode_token(reference: &ObjectRef) -> String {
    hex::encode(types::ObjectRef::from(reference).encode_to_vec())
}

fn parse_token(kind: ObjectKind, token: &str) -> Result<Option<ObjectRef>> {
    if token.is_empty() {
        return Ok(None);
    }
    let decode = || ObjectRef::try_from(types::ObjectRef::decode(&hex::decode(token).ok()?[..]).ok()?).ok();
    decode().filter(|reference| reference.kind() == kind).map(Some).ok_or_else(|| invalid_page_token(token))
}
