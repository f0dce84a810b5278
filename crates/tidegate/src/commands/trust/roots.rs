//! `trust init` and `trust rotate`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::Context as _;
use tidegate_client::Client;
use tidegate_model::{Bundle, BundleState, ObjectKind, PublicKey};
use tidegate_platform::Platform;
use tidegate_tuf::{Key, Role, Root, Unsigned};

use crate::cli::trust::Roles;
use crate::commands::backup::abridged;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::signer::{Current, Signer};
use crate::{files, lookup, time};

/// Creates the keys and the repository. Repeated, it uploads what the cluster lacks.
pub async fn init(client: &Client, flags: &Roles) -> Outcome {
    let signer = Signer::of(&flags.keys)?;
    let (product, directory) = (&signer.product, signer.directory.display());
    if signer.directory.join("root.json").exists() {
        require_same_roles(&signer.current(client).await?.root, flags)?;
        signer.update(client, |_| Ok(false)).await?;
        note(format!("product {product} is signed with the existing keys in {directory}"));
        return Ok(());
    }
    if client.trust(Some(product), false).await?.products.pop().and_then(|row| row.trust?.repository).is_some() {
        return Err(Failure::Refused(format!(
            "ALREADY_EXISTS: product {product} has a root that is not in {directory}; `tidegate trust rotate` replaces keys"
        )));
    }
    Platform::system().vfs.create_dir_all(&signer.directory).with_context(|| format!("cannot create {directory}"))?;
    publish_root(client, &signer, None, flags, &[]).await?;
    if flags.draft.is_some() {
        return Ok(());
    }
    note(format!(
        "give devices {directory}/root.json for `tidegate-agent --root`, and sign with `tidegate deploy --sign {directory}`"
    ));
    let bundles: Vec<Bundle> = lookup::list(client, ObjectKind::Bundle, Some(product)).await?;
    let unsigned: Vec<_> = bundles
        .iter()
        .filter(|bundle| bundle.state == BundleState::Ready && !bundle.artifacts.is_empty())
        .map(|bundle| bundle.id.to_string())
        .collect();
    if !unsigned.is_empty() {
        note(format!(
            "warning: agents with --root refuse the existing bundles until you run `tidegate bundle sign VERSION --product {product} --keys {directory} --file FILE`: {}",
            abridged(&unsigned)
        ));
    }
    Ok(())
}

fn require_same_roles(root: &Root, flags: &Roles) -> Outcome {
    let ids = |keys: Vec<Key>| BTreeSet::from_iter(keys.into_iter().map(|key| key.id));
    let has_other_keys = |role, paths| public_keys(paths).map(|keys| !keys.is_empty() && ids(keys) != ids(root.role(role).keys));
    let Role { keys, threshold } = root.role("root");
    let differences = [
        ("--root-keys", flags.root_keys.is_some_and(|count| usize::from(count) != keys.len())),
        ("--root-threshold", flags.root_threshold.is_some_and(|count| usize::from(count) != threshold)),
        ("--root-public-key", has_other_keys("root", &flags.root_public_key)?),
        ("--targets-public-key", has_other_keys("targets", &flags.targets_public_key)?),
    ];
    let Some((flag, _)) = differences.into_iter().find(|(_, differs)| *differs) else { return Ok(()) };
    Err(Failure::Refused(format!(
        "ALREADY_EXISTS: the existing root does not match {flag}; change it with `tidegate trust rotate`"
    )))
}

fn public_keys(paths: &[PathBuf]) -> Outcome<Vec<Key>> {
    let read = |path: &PathBuf| {
        Key::parse(&files::secret_text(path)?)
            .ok_or_else(|| Failure::usage(format!("{}: must be an Ed25519, P-256 or RSA public key", path.display())))
    };
    paths.iter().map(read).collect()
}

/// Appends a root, with new keys for the roles in `replace`.
pub async fn rotate(client: &Client, flags: &Roles, replace: &[String]) -> Outcome {
    let signer = Signer::of(&flags.keys)?;
    publish_root(client, &signer, Some(signer.current(client).await?), flags, replace).await?;
    if flags.draft.is_some() {
        return Ok(());
    }
    note(format!("check the signed versions with `tidegate trust status --product {}`", signer.product));
    Ok(())
}

async fn publish_root(client: &Client, signer: &Signer, previous: Option<Current>, flags: &Roles, replace: &[String]) -> Outcome {
    if let Some(path) = flags.draft.as_ref().filter(|path| path.exists()) {
        return Err(Failure::Refused(format!(
            "ALREADY_EXISTS: {} may have signatures and new keys; finish it with `tidegate trust publish-root`, or delete it",
            path.display()
        )));
    }
    let (nodes, mut created) = (node_keys(client, signer).await?, Vec::new());
    let draft = draft_root(signer, previous.as_ref().map(|it| &it.root), (flags, replace), &nodes, &mut created);
    let signed = draft.and_then(|draft| match &flags.draft {
        Some(path) => files::write_private(path, &draft.finish()).map(|()| None),
        None => sign_and_save(signer, previous, draft).map(Some),
    });
    let signed = signed.inspect_err(|_| created.iter().for_each(|(_, path)| drop(std::fs::remove_file(path))))?;
    for (role, path) in created {
        let purpose = match (role, &signed) {
            ("root", _) => "keep it offline, with a copy",
            (_, Some(_)) => "releases are signed with it",
            (_, None) => "releases are signed with it once this root is published",
        };
        note(format!("created {}: {purpose}", path.display()));
    }
    if let Some((current, targets)) = signed {
        return upload(client, signer, &current, &targets).await;
    }
    let (file, product) = (flags.draft.clone().unwrap_or_default(), &signer.product);
    note(format!("each root holder runs: tidegate trust sign-root {} --product {product} --keys DIR", file.display()));
    note(format!(
        "then: tidegate trust publish-root {} --product {product} --keys {}",
        file.display(),
        signer.directory.display()
    ));
    Ok(())
}

pub(super) async fn upload(client: &Client, signer: &Signer, current: &Current, targets: &str) -> Outcome {
    signer.push(client, current, targets).await?;
    note(format!("product {} has root {}, valid until {}", signer.product, current.root.version(), current.root.expires_at()));
    for path in signer.unused_keys(&current.root) {
        note(format!("warning: this root does not use {}; delete it", path.display()));
    }
    Ok(())
}

/// Signs the next root, and the targets under it.
pub(super) fn sign_and_save(signer: &Signer, previous: Option<Current>, draft: Unsigned) -> Outcome<(Current, String)> {
    let (mut roots, targets, stored_version) =
        previous.map(|old| (old.roots, old.targets, old.stored_version)).unwrap_or_default();
    roots.push(signer.sign("root", draft, |json| Root::verify(&[&roots[..], &[json.to_owned()]].concat()).map(drop))?);
    let current = Current { root: Root::verify(&roots)?, roots, targets, stored_version };
    let targets = signer.sign_targets(&current)?;
    // Saved first: after an interruption, the next command uploads this root instead of signing another one of the same version.
    signer.save(&current.roots, &targets).map(|()| (current, targets))
}

/// The next root, unsigned. New key files are added to `created`.
fn draft_root(
    signer: &Signer,
    old_root: Option<&Root>,
    (flags, replace): (&Roles, &[String]),
    nodes: &[PublicKey],
    created: &mut Vec<(&'static str, PathBuf)>,
) -> Outcome<Unsigned> {
    let mut role = |name: &'static str, public: &[PathBuf], count: Option<u8>, threshold: Option<u8>| -> Outcome<Role> {
        let old = old_root.map_or(Role { keys: Vec::new(), threshold: 1 }, |root| root.role(name));
        let mut keys = public_keys(public)?;
        if keys.is_empty() && (old.keys.is_empty() || count.is_some() || replace.iter().any(|role| role == name)) {
            for _ in 0..count.map_or(old.keys.len().max(1), usize::from) {
                let (key, path) = signer.generate(name)?;
                keys.push(key);
                created.push((name, path));
            }
        }
        Ok(Role { keys: if keys.is_empty() { old.keys } else { keys }, threshold: threshold.map_or(old.threshold, usize::from) })
    };
    let (root, signers) = (
        role("root", &flags.root_public_key, flags.root_keys, flags.root_threshold)?,
        role("targets", &flags.targets_public_key, None, None)?,
    );
    if root.threshold > root.keys.len() {
        return Err(Failure::usage(format!(
            "--root-threshold: {} must be at most the number of root keys, {}",
            root.threshold,
            root.keys.len()
        )));
    }
    Ok(Root::draft(signer.product.as_str(), old_root, &root, &signers, nodes, time::now()))
}

async fn node_keys(client: &Client, signer: &Signer) -> Outcome<Vec<PublicKey>> {
    let mut keys = Vec::new();
    for (node, key) in client.trust(Some(&signer.product), true).await?.node_keys {
        match PublicKey::from_bytes(key) {
            Some(key) => keys.push(key),
            None => note(format!(
                "warning: node {node} does not respond, so it gets the key for timestamps from the others when it is back"
            )),
        }
    }
    if keys.is_empty() {
        Err(Failure::Refused("NOT_READY: no node has a usable signing.key; see their logs".to_owned()))
    } else {
        Ok(keys)
    }
}
