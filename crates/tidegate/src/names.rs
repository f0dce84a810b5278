//! Resolves user input to object kinds and references. Cohorts and devices need no product if their ID is unique.

use tidegate_client::{Client, Consistency};
use tidegate_manifest::suggestion;
use tidegate_model::{CohortId, DeviceKey, Document, ObjectKind, ObjectRef, Principal, Product, ProductId, StoredBody as _};

use crate::exit::{Failure, Outcome};

/// Parses a kind, singular or plural, ignoring case.
pub fn kind(text: &str) -> Outcome<ObjectKind> {
    let typed = text.to_lowercase();
    let one = match typed.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None => typed.strip_suffix('s').unwrap_or(&typed).to_owned(),
    };
    ObjectKind::parse(&one).ok_or_else(|| {
        let kinds: Vec<&str> = ObjectKind::ALL.into_iter().map(ObjectKind::as_str).collect();
        let nearest = suggestion(&one, &kinds).map(|nearest| format!("; did you mean {nearest}?"));
        Failure::usage(format!("KIND: {text:?} must be one of {}{}", kinds.join(", "), nearest.unwrap_or_default()))
    })
}

/// Resolves `id` to exactly one object; `product` disambiguates.
pub async fn resolve(
    client: &Client,
    kind: ObjectKind,
    id: &str,
    product: Option<&str>,
    consistency: Consistency,
) -> Outcome<ObjectRef> {
    let candidates = candidates(client, kind, id, product, consistency).await?;
    if let [only] = candidates.as_slice() {
        return Ok(only.clone());
    }
    let mut found = Vec::new();
    for candidate in candidates {
        if crate::lookup::optional(client.get(&candidate, consistency).await)?.is_some() {
            found.push(candidate);
        }
    }
    one_of(kind, id, found)
}

/// Fails unless exactly one object was found.
pub fn one_of(kind: ObjectKind, id: &str, mut found: Vec<ObjectRef>) -> Outcome<ObjectRef> {
    match found.as_slice() {
        [] => Err(Failure::Refused(format!("NOT_FOUND: {} {id} does not exist", kind.as_str()))),
        [_] => Ok(found.remove(0)),
        [first, second, ..] => {
            let (first, second) = (with_product(first), with_product(second));
            Err(Failure::usage(format!("ID: {id:?} is ambiguous, it may be {first} or {second}: select one with --product")))
        }
    }
}

/// `--product`, or else the cluster's only product.
pub async fn product(client: &Client, named: Option<&str>) -> Outcome<ProductId> {
    if let Some(named) = named {
        return ProductId::new(named).map_err(Failure::flag("--product"));
    }
    let products = client.list(ObjectKind::Product, None, Consistency::Linearizable).await?.value;
    let ids: Vec<String> = products.iter().map(|product| product.reference().id()).collect();
    match ids.as_slice() {
        [only] => ProductId::new(only).map_err(Failure::flag("--product")),
        [] => Err(Failure::Refused("NOT_FOUND: no product exists yet".to_owned())),
        several => Err(Failure::usage(format!("--product: must be one of {}", several.join(", ")))),
    }
}

fn with_product(reference: &ObjectRef) -> String {
    match reference {
        ObjectRef::Cohort(product, id) => format!("cohort {id} of product {product}"),
        ObjectRef::Device(product, key) => format!("device {key} of product {product}"),
        other => other.to_string(), // Other kinds have global IDs.
    }
}

/// Every reference that `id` may mean. Cohorts and devices accept `ID` or `PRODUCT/ID`, and device keys may contain slashes.
pub async fn candidates(
    client: &Client,
    kind: ObjectKind,
    id: &str,
    product: Option<&str>,
    consistency: Consistency,
) -> Outcome<Vec<ObjectRef>> {
    let is_in_product = matches!(kind, ObjectKind::Cohort | ObjectKind::Device);
    match product {
        Some(_) if !is_in_product => {
            return Err(Failure::usage(format!(
                "--product applies to cohorts, devices and lists, not to a single {}",
                kind.as_str()
            )));
        }
        Some(product) => {
            let product = ProductId::new(product).map_err(Failure::flag("--product"))?;
            return Ok(vec![within(kind, product, id)?]);
        }
        None if !is_in_product => return Ok(vec![ObjectRef::parse(kind, id).map_err(Failure::flag("ID"))?]),
        None => {}
    }
    let products = client.list(ObjectKind::Product, None, consistency).await?.value;
    let products = products.iter().filter_map(Product::of).map(|product| &product.body.id);
    in_products(kind, id, products)
}

/// Interprets `id` literally in each product, and as `PRODUCT/ID` where the prefix matches.
fn in_products<'p>(kind: ObjectKind, id: &str, products: impl IntoIterator<Item = &'p ProductId>) -> Outcome<Vec<ObjectRef>> {
    // Reject an invalid ID even if there are no products.
    let full = id.split_once('/').filter(|(product, rest)| ProductId::is_valid(product) && !rest.is_empty());
    if full.is_none() {
        within(kind, ProductId::new("any").expect("a valid ID"), id)?;
    }
    let mut names = Vec::new();
    for product in products {
        if let Some((_, rest)) = full.filter(|(head, _)| *head == product.as_str()) {
            names.push(within(kind, product.clone(), rest)?);
        }
        // Fails for cohorts if `id` contains a slash.
        names.extend(within(kind, product.clone(), id).ok());
    }
    Ok(names)
}

fn within(kind: ObjectKind, product: ProductId, id: &str) -> Outcome<ObjectRef> {
    let name = if kind == ObjectKind::Cohort {
        CohortId::new(id).map(|id| ObjectRef::Cohort(product, id))
    } else {
        DeviceKey::new(id).map(|key| ObjectRef::Device(product, key))
    };
    name.map_err(Failure::flag("ID"))
}

/// The object that a document describes. Attestations without an author use `anonymous`.
pub fn of_document(document: &Document) -> ObjectRef {
    document.spec.reference(&Principal::new("anonymous").expect("a valid ID"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn kinds_ignore_case_and_plural() {
        for object in ObjectKind::ALL {
            let one = object.as_str();
            let many = one.strip_suffix('y').map_or_else(|| format!("{one}s"), |stem| format!("{stem}ies"));
            for typed in [one.to_owned(), one.to_uppercase(), many.clone(), many.to_uppercase()] {
                assert_eq!(kind(&typed).unwrap(), object, "{typed}");
            }
        }
        let refused = kind("relaese").unwrap_err().to_string();
        assert!(refused.ends_with("; did you mean release?"), "{refused}");
        assert!(kind("").is_err() && kind("s").is_err());
    }

    fn names(kind: ObjectKind, id: &str) -> Vec<String> {
        let products = ["os", "rack"].map(|id| ProductId::new(id).unwrap());
        in_products(kind, id, &products).unwrap().iter().map(with_product).collect()
    }

    #[test]
    fn a_device_is_named_by_its_key_or_with_its_product() {
        let device = |key: &str, product: &str| format!("device {key} of product {product}");
        for key in ["d1", "bay/7:disk#1 50%+é", "00:1A:2b", r"{4f0c-11}\host,1=a&b", "/dev/sda", "a/", "//"] {
            assert_eq!(names(ObjectKind::Device, key), [device(key, "os"), device(key, "rack")]);
            let full = format!("rack/{key}");
            assert_eq!(names(ObjectKind::Device, &full), [device(&full, "os"), device(key, "rack"), device(&full, "rack")]);
        }
    }

    #[test]
    fn a_cohort_is_named_by_its_id_or_with_its_product() {
        assert_eq!(names(ObjectKind::Cohort, "beta"), ["cohort beta of product os", "cohort beta of product rack"]);
        assert_eq!(names(ObjectKind::Cohort, "rack/beta"), ["cohort beta of product rack"]);
        assert!(in_products(ObjectKind::Cohort, "no id", &[]).is_err());
    }

    #[test]
    fn an_ambiguous_id_is_an_error() {
        let of = |product: &str, key: &str| ObjectRef::Device(ProductId::new(product).unwrap(), DeviceKey::new(key).unwrap());
        let refused = one_of(ObjectKind::Device, "rack/7", vec![of("rack", "7"), of("os", "rack/7")]).unwrap_err().to_string();
        assert_eq!(
            refused,
            "ID: \"rack/7\" is ambiguous, it may be device 7 of product rack or device rack/7 of product os: select one with --product"
        );
        assert!(one_of(ObjectKind::Device, "7", Vec::new()).unwrap_err().to_string().starts_with("NOT_FOUND: "));
    }
}
