//! `credential`: issuers, enrolment tokens and revocations.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::future::join_all;
use tidegate_client::{Client, Consistency, Run};
use tidegate_machine::limits::REVOCATIONS_MAX;
use tidegate_model::{
    BatchId, DeviceKey, Digest, Document, Enrolment, IdentityMode, JoinRole, ObjectRef, Product, ProductChange, ProductId,
    PublicKey, Spec,
};
use tidegate_platform::{OsRandom, Random as _, csv};
use tidegate_signing::{Claims, SigningKey, parse_public_key};

use super::token::with_secret_file;
use super::trust::{change_product, lockout};
use crate::cli::Output;
use crate::cli::credential::{Batch, Credential, DeviceKeys};
use crate::exit::{Failure, Outcome};
use crate::fleet::keys;
use crate::output::{map, note, print_item, text};
use crate::{files, lookup, progress, signer, time};

/// Of the keys in `--device`, this many are looked up.
const LOOKUPS_MAX: usize = 20;

/// Runs a credential command.
pub async fn credential(client: impl Fn() -> Outcome<Client>, output: Output, command: &Credential) -> Outcome {
    match command {
        Credential::Issue { issuer_key, batch, keys } => issue(output, issuer_key, batch, keys),
        Credential::Enrol { batch: Batch { product, batch }, count, expires, secret_file } => {
            let (client, batch, expires_at) = (client()?, batch_id(batch)?, time::expiry(expires)?);
            let change = |hash| ProductChange::OpenEnrolment {
                enrolment: Enrolment { batch, hash, count: *count, expires_at },
                issuers: BTreeSet::new(),
            };
            with_secret_file(secret_file, async |hash| change_product(&client, product, change(hash)).await).await?;
            note(format!("start new devices with: tidegate-agent --enrol-token-file {}", secret_file.display()));
            Ok(())
        }
        Credential::Share { product, secret_file } => share(&client()?, &product_id(product)?, secret_file).await,
        Credential::Close(Batch { product, batch }) => {
            let (client, id, batch) = (client()?, product_id(product)?, batch_id(batch)?);
            if !crate::lookup::trust_table(&client.trust(Some(&id), false).await?)?
                .values()
                .flat_map(|trust| &trust.enrolments)
                .any(|token| token.batch == batch)
            {
                note(format!("warning: product {product} has no enrolment token for batch {batch}"));
            }
            change_product(&client, product, ProductChange::CloseEnrolment(batch)).await
        }
        Credential::AddIssuer { file: None, product, .. } => {
            let client = client()?;
            let keys = client.trust(Some(&product_id(product)?), true).await?.node_keys;
            let keys = BTreeSet::from_iter(keys.values().filter_map(PublicKey::from_bytes));
            if keys.is_empty() {
                return Err(Failure::Unreachable("UNREACHABLE: no node has returned its key".to_owned()));
            }
            for_each(keys, async |key| change_product(&client, product, ProductChange::AddIssuer(*key)).await).await
        }
        Credential::AddIssuer { file: Some(file), product, generate, .. } => {
            if *generate && !file.exists() {
                files::write_private(file, &SigningKey::generate(|seed| OsRandom.fill(seed)).1)?;
                note(format!("created {}", file.display()));
            }
            let (client, key) = (client()?, public_key(file)?);
            match tidegate_platform::tls::is_ca(&files::secret_text(file)?) {
                Some(true) => warn_without_device_ca(&client).await,
                Some(false) => {
                    note(format!("warning: {} is no CA certificate; add that of the CA that issued it", file.display()))
                }
                None => {}
            }
            change_product(&client, product, ProductChange::AddIssuer(key)).await
        }
        Credential::Reinstate { product, keys } => {
            let client = client()?;
            for_each(products(&client, product.as_deref()).await?, async |id| {
                change_product(&client, id.as_str(), ProductChange::ReinstateDevices(revocable(keys, id)?)).await
            })
            .await
        }
        Credential::Revoke { product, keys, batch, issuer, yes } => {
            let client = client()?;
            let products = products(&client, product.as_deref()).await?;
            warn_of_unknown_devices(&client, &products, keys).await?;
            for_each(products, async |id| {
                let change = match (batch, issuer) {
                    (Some(batch), _) => ProductChange::RevokeBatch(batch_id(batch)?),
                    (_, Some(issuer)) => {
                        ProductChange::RevokeIssuer(parse_public_key(issuer).map_or_else(|| public_key(Path::new(issuer)), Ok)?)
                    }
                    (None, None) => ProductChange::RevokeDevices(revocable(keys, id)?),
                };
                lockout::confirm(&client, id, &change, *yes).await?;
                revoke(&client, id, change).await
            })
            .await
        }
    }
}

async fn share(client: &Client, id: &ProductId, secret_file: &Path) -> Outcome {
    let stored = lookup::find::<Product>(client, &ObjectRef::Product(id.clone())).await?;
    let stored = stored.ok_or_else(|| Failure::Refused(format!("NOT_FOUND: product {id} does not exist; deploy it first")))?;
    let register = async |hash: Digest| {
        let product = Product { gateway_token_sha256: Some(hash.to_string()), ..stored.body.clone() };
        let document = Document { spec: Spec::Product(product), expected_version: Some(stored.version) };
        client.apply(&[document], &client.request_id(), Run::Commit).await?;
        Ok(())
    };
    with_secret_file(secret_file, register).await?;
    note(format!("created the shared token of product {id}; its secret is in {}", secret_file.display()));
    Ok(())
}

/// Under review, every item gets its proposal in one run.
async fn for_each<T>(items: impl IntoIterator<Item = T>, change: impl AsyncFn(&T) -> Outcome) -> Outcome {
    let mut outcome = Ok(());
    for item in items {
        match change(&item).await {
            Err(proposal @ Failure::AwaitsReview(..)) => {
                if let Err(Failure::AwaitsReview(_, earlier)) = std::mem::replace(&mut outcome, Err(proposal)) {
                    note(earlier);
                }
            }
            result => result?,
        }
    }
    outcome
}

/// The named product, or all that have an issuer. The joined machines come first, because they can obtain the other credentials.
async fn products(client: &Client, named: Option<&str>) -> Outcome<Vec<ProductId>> {
    if let Some(name) = named {
        let id = product_id(name)?;
        let has_guards = crate::lookup::trust_table(&client.trust(Some(&id), false).await?)?.contains_key(&id);
        if !has_guards && lookup::find::<Product>(client, &ObjectRef::Product(id.clone())).await?.is_none() {
            return Err(Failure::Refused(format!("NOT_FOUND: product {id} does not exist and has no issuer")));
        }
        return Ok(vec![id]);
    }
    let mut products = Vec::new();
    for filter in [Some(product_id(JoinRole::Agent.product_name())?), None] {
        let table = crate::lookup::trust_table(&client.trust(filter.as_ref(), false).await?)?;
        products.extend(table.iter().filter(|(_, trust)| !trust.issuers.is_empty()).map(|(id, _)| id.clone()));
    }
    if products.is_empty() { Err(Failure::usage("no product has an issuer; name one with --product")) } else { Ok(products) }
}

async fn warn_without_device_ca(client: &Client) {
    if let Ok(status) = client.cluster_status().await
        && status.certificates.iter().all(|certificate| certificate.listener != "device.client_ca")
    {
        note(format!(
            "warning: node {} verifies no device certificates; set tls.device.client_ca in the node.toml of each node, and restart it",
            status.node
        ));
    } else {
        note("tls.device.client_ca of each node must have this CA, or its root; otherwise devices get the TLS alert UnknownCA");
    }
}

/// A device on a shelf is unknown too, so a misspelled key only gets a warning.
async fn warn_of_unknown_devices(client: &Client, products: &[ProductId], flags: &DeviceKeys) -> Outcome {
    for key in flags.devices.iter().take(LOOKUPS_MAX) {
        let key = keys::typed(key).map_err(Failure::flag("--device"))?;
        let lookups = products.iter().map(|product| client.known_device(product, &key, Consistency::Local));
        if join_all(lookups).await.iter().all(|found| found.as_ref().is_err_and(|error| error.code() == "NOT_FOUND")) {
            note(format!(
                "warning: the cluster has never seen device {key}; check the spelling with `tidegate device list --known`"
            ));
        }
    }
    Ok(())
}

fn issue(output: Output, key_file: &Path, Batch { product, batch }: &Batch, flags: &DeviceKeys) -> Outcome {
    let issuer = signer::read_key(key_file)?;
    let (batch, keys, issued_at) = (batch_id(batch)?, device_keys(flags, &product_id(product)?)?, time::now());
    let (is_list, mut report) = (flags.from_file.is_some() || keys.len() > 1, progress::Throttle::new());
    if is_list && output == Output::Table {
        println!("device,credential");
    }
    for (done, key) in keys.iter().enumerate() {
        let credential = Claims { product, batch: batch.as_str(), issued_at, device: key.as_str() }.sign(&issuer);
        match output {
            Output::Table if is_list => println!("{},{credential}", csv_field(key.as_str())),
            Output::Table => println!("{credential}"),
            Output::Json | Output::Yaml => {
                print_item(output, &map([("device", text(key.as_str())), ("credential", text(credential))]), &[])
            }
        }
        report.note(|| format!("{done} of {} devices", keys.len()));
    }
    Ok(())
}

/// Without quotes where that is safe, so that `cut` can read the list.
fn csv_field(key: &str) -> String {
    let mut quoted = String::new();
    csv::record(&mut quoted, &[key]);
    if BatchId::is_valid(key) { key } else { quoted.trim_end() }.to_owned()
}

fn revocable(flags: &DeviceKeys, product: &ProductId) -> Outcome<BTreeSet<DeviceKey>> {
    let keys = BTreeSet::from_iter(device_keys(flags, product)?);
    if keys.len() > REVOCATIONS_MAX {
        return Err(Failure::usage(format!(
            "{} devices: a product holds {REVOCATIONS_MAX} revocations; revoke a batch or an issuer instead",
            keys.len()
        )));
    }
    Ok(keys)
}

async fn revoke(client: &Client, product: &ProductId, change: ProductChange) -> Outcome {
    let before =
        crate::lookup::trust_table(&client.trust(Some(product), false).await?)?.get(product).cloned().unwrap_or_default();
    change_product(client, product.as_str(), change.clone()).await?;
    if let ProductChange::RevokeDevices(keys) = change
        && before.revoked_devices.len() + keys.len() > REVOCATIONS_MAX / 10 * 9
    {
        note(format!("warning: product {product} is at or near its limit of {REVOCATIONS_MAX} revocations"));
    }
    let stored = lookup::find::<Product>(client, &ObjectRef::Product(product.clone())).await?;
    if before.identity < IdentityMode::All && stored.is_some_and(|stored| !stored.body.is_private()) {
        note(format!("warning: product {product} is public, so revoked devices still get updates"));
    }
    Ok(())
}

fn device_keys(flags: &DeviceKeys, product: &ProductId) -> Outcome<Vec<DeviceKey>> {
    let listed = flags.from_file.as_deref().map(|path| keys::read(path, product)).transpose()?.unwrap_or_default();
    flags
        .devices
        .iter()
        .map(|key| keys::typed(key).map_err(Failure::flag("--device")))
        .chain(listed.into_iter().map(Ok))
        .collect()
}

fn public_key(path: &Path) -> Outcome<PublicKey> {
    let text = files::secret_text(path)?;
    let key = tidegate_platform::tls::ca_pin(&text).map(PublicKey).or_else(|| parse_public_key(&text));
    key.ok_or_else(|| Failure::usage(format!("{}: must be an Ed25519 key or a CA certificate in PEM format", path.display())))
}

fn batch_id(name: &str) -> Outcome<BatchId> {
    BatchId::new(name).map_err(Failure::flag("--batch"))
}

fn product_id(name: &str) -> Outcome<ProductId> {
    ProductId::new(name).map_err(Failure::flag("--product"))
}
