//! `bundle sign`, `bundle unsign` and `--sign`.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_machine::retention::obsolete_bundles;
use tidegate_model::{Artifact, Bundle, BundleState, ObjectKind, ObjectRef, Product, Release, Scheme, VersionText, full_files};
use tidegate_planning::graph;
use tidegate_planning::release::version;
use tidegate_tuf::{Statement, Target, Targets};

use crate::cli::trust::{Keys, SignBundle};
use crate::exit::{Failure, Outcome};
use crate::local_file::LocalFile;
use crate::lookup;
use crate::output::note;
use crate::signer::Signer;

/// What the signer knows without the cluster. Only file names and platforms are taken from the bundle.
pub struct Wanted<'a> {
    pub version: &'a VersionText,
    pub scheme: Scheme,
    /// Size and SHA-256 of the local files.
    pub files: BTreeSet<(u64, String)>,
    pub security_epoch: Option<u64>,
    pub revert_to: Option<BTreeSet<String>>,
}

/// Signs the files of these bundles of one version, unless they are signed already.
pub async fn sign(client: &Client, signer: &Signer, bundles: &[Bundle], wanted: &Wanted<'_>) -> Outcome {
    let stored: Vec<Bundle> = lookup::list(client, ObjectKind::Bundle, Some(&signer.product)).await?;
    let is_recalled = |version: &str| {
        let mut own =
            stored.iter().filter(|bundle| bundle.version.as_ref().is_some_and(|own| own.as_str() == version)).peekable();
        own.peek().is_some() && own.all(|bundle| bundle.state == BundleState::Recalled)
    };
    let releases: Vec<Release> = lookup::list(client, ObjectKind::Release, Some(&signer.product)).await?;
    let stable = graph::stable_versions(&releases, &stored);
    let (reverts, removed) = (std::cell::Cell::new(String::new()), std::cell::Cell::new(Vec::new()));
    let files = bundles.iter().map(|bundle| bundle.artifacts.len()).sum();
    let is_changed = std::cell::Cell::new(false);
    let obsolete = obsolete_versions(client, signer, &signer.current(client).await?.targets, files).await?;
    let is_obsolete = |version: &str| version != wanted.version.as_str() && obsolete.contains(version);
    let edit = |targets: &mut Targets| {
        let before = targets.clone();
        let revert_to =
            wanted.revert_to.clone().unwrap_or_else(|| targets.default_reverts(wanted.version.as_str(), &stable, is_recalled));
        bundles.iter().try_for_each(|bundle| add(targets, bundle, wanted, revert_to.clone()))?;
        removed.set(targets.make_room(is_obsolete));
        reverts.set(Vec::from_iter(revert_to).join(", "));
        is_changed.set(*targets != before);
        Ok(is_changed.get())
    };
    signer.update(client, edit).await?;
    if let removed @ [_, ..] = &removed.take()[..] {
        note(format!("removed the signatures of old versions that are no longer offered: {}", super::backup::abridged(removed)));
    }
    let reverts =
        Some(reverts.take()).filter(|list| !list.is_empty()).map(|list| format!("; the signature allows a downgrade to {list}"));
    let already = if is_changed.get() { "" } else { "already " };
    note(format!("version {} of {} is {already}signed{}", wanted.version, signer.product, reverts.unwrap_or_default()));
    Ok(())
}

/// The signed versions that can no longer be offered; none if so many more files fit without removing any.
async fn obsolete_versions(client: &Client, signer: &Signer, targets: &Targets, files: usize) -> Outcome<BTreeSet<String>> {
    if !targets.lacks_room(files) {
        return Ok(BTreeSet::new());
    }
    let (catalog, _) = lookup::catalog(client, &signer.product).await?;
    let obsolete = obsolete_bundles(&catalog, &signer.product);
    let needed = catalog.bundles().values().map(|stored| &stored.body).filter(|bundle| !obsolete.contains(&bundle.id));
    let needed = BTreeSet::from_iter(needed.filter_map(|bundle| Some(bundle.version.as_ref()?.as_str())));
    // A version without bundles has been pruned.
    Ok(targets.files.keys().map(|(version, _)| version).filter(|version| !needed.contains(version.as_str())).cloned().collect())
}

/// Fails unless all of these files can be signed. A version whose boards take several writes must not stop halfway.
pub async fn require_room(client: &Client, signer: &Signer, version: &str, files: &[&Artifact]) -> Outcome {
    let mut targets = signer.current(client).await?.targets;
    let obsolete = obsolete_versions(client, signer, &targets, files.len()).await?;
    let digests = BTreeSet::from_iter(files.iter().map(|file| &file.sha256));
    targets.files.retain(|(own, _), file| if own == version { !digests.contains(&file.sha256) } else { !obsolete.contains(own) });
    targets.require_room(files.len()).map_err(|error| Failure::Refused(format!("UNSIGNED: nothing was changed: {error}")))
}

fn add(targets: &mut Targets, bundle: &Bundle, wanted: &Wanted<'_>, revert_to: BTreeSet<String>) -> Outcome {
    let (id, version, epoch) = (&bundle.id, wanted.version.as_str(), bundle.security_epoch);
    if epoch != wanted.security_epoch.or(targets.statement(version).map(|signed| signed.security_epoch)).unwrap_or(0) {
        return Err(Failure::Refused(format!(
            "UNSIGNED: bundle {id} has security epoch {epoch}; confirm it with `tidegate bundle sign {version} --product {} --keys DIR --security-epoch {epoch}`",
            bundle.product
        )));
    }
    let mut statement = Statement { revert_to, ..Statement::new(bundle.product.as_str(), version, wanted.scheme, epoch) };
    statement.sequence = statement.sequence.map(|_| targets.sequence(version, crate::time::now()));
    for file in full_files(&bundle.artifacts) {
        let (path, content) = ((version.to_owned(), file.name.clone()), (file.size, file.sha256.clone()));
        let is_signed = targets.files.get(&path).is_some_and(|signed| (signed.size, &signed.sha256) == (file.size, &file.sha256));
        if !is_signed && !wanted.files.contains(&content) {
            return Err(Failure::Refused(format!(
                "UNSIGNED: bundle {id} has {} with SHA-256 {}, but none of the given files has that content",
                file.name, file.sha256
            )));
        }
        let platform = Some(file.platform.clone().unwrap_or_default());
        targets.files.insert(path, Target { size: content.0, sha256: content.1, platform, statement: statement.clone() });
    }
    Ok(())
}

/// Signs the bundles of a version.
pub async fn sign_bundle(client: &Client, arguments: &SignBundle) -> Outcome {
    let signer = Signer::of(&arguments.keys)?;
    let scheme = lookup::get::<Product>(client, &ObjectRef::Product(signer.product.clone())).await?.scheme();
    let (number, mut bundles) =
        (version(scheme, &arguments.number)?, lookup::list::<Bundle>(client, ObjectKind::Bundle, Some(&signer.product)).await?);
    let stored = Vec::from_iter(bundles.iter().filter_map(|bundle| bundle.version.clone()));
    let spelled = |text: VersionText| {
        let same = stored
            .iter()
            .find(|own| scheme == Scheme::Natural && !stored.contains(&text) && scheme.is_same(own.as_str(), text.as_str()));
        same.cloned().unwrap_or(text)
    };
    let number = spelled(number);
    bundles.retain(|bundle| bundle.version.as_ref() == Some(&number) && !bundle.artifacts.is_empty());
    if bundles.is_empty() {
        return Err(Failure::Refused(format!(
            "NOT_FOUND: product {} has no bundle with files and version {number}",
            signer.product
        )));
    }
    let files = arguments
        .file
        .iter()
        .map(|path| LocalFile::read(path, &BTreeSet::new()).map(|file| (file.size, hex::encode(file.sha256))));
    let reverts =
        arguments.revert_to.iter().filter(|text| *text != "none").map(|text| Ok(spelled(version(scheme, text)?).to_string()));
    let revert_to = (!arguments.revert_to.is_empty()).then(|| reverts.collect::<Outcome<_>>()).transpose()?;
    let wanted = Wanted {
        version: &number,
        scheme,
        files: files.collect::<Result<_, _>>()?,
        security_epoch: arguments.security_epoch,
        revert_to,
    };
    sign(client, &signer, &bundles, &wanted).await
}

/// Removes versions from the targets.
pub async fn unsign(client: &Client, keys: &Keys, versions: &[String]) -> Outcome {
    let edit = |targets: &mut Targets| {
        for unknown in versions.iter().filter(|version| targets.statement(version).is_none()) {
            note(format!(
                "warning: {unknown} was not signed; `tidegate trust status --product {}` lists the signed versions",
                keys.product
            ));
        }
        Ok(targets.files.extract_if(.., |(version, _), _| versions.contains(version)).count() > 0)
    };
    Signer::of(keys)?.update(client, edit).await?;
    note(format!("agents with --root now refuse {}. Only `bundle recall` stops the offers", versions.join(", ")));
    Ok(())
}
