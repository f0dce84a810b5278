//! `trust sign-root` and `trust publish-root`: a root that its holders sign on separate machines.

use std::path::Path;

use tidegate_client::Client;
use tidegate_tuf::{Root, Unsigned};

use super::roots;
use crate::cli::trust::SignRoot;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_line};
use crate::signer::Signer;
use crate::{confirm, files};

/// Shows what the draft changes, and adds the signatures of this machine's keys.
pub fn sign(SignRoot { file, keys, yes }: &SignRoot) -> Outcome {
    let signer = Signer::of(keys)?;
    let pin = signer.directory.join("root.json");
    let previous = pin.exists().then(|| files::secret_text(&pin)).transpose()?.map(|json| Root::verify(&[json])).transpose()?;
    let (root, mut draft) = read(&signer, file, previous.as_ref())?;
    print_line(format!("root {} of product {}, valid until {}", root.version(), signer.product, root.expires_at()));
    for role in ["root", "targets", "snapshot", "timestamp"] {
        let (new, old) = (root.role(role), previous.as_ref().map(|it| it.role(role).keys).unwrap_or_default());
        print_line(format!("{role}: {} of {} must sign", new.threshold, new.keys.len()));
        for (keys, others, verb) in [(&new.keys, &old, "adds"), (&old, &new.keys, "removes")] {
            let changed = keys.iter().filter(|key| others.iter().all(|other| other.id != key.id));
            changed.for_each(|key| print_line(format!("  {verb} key {}", key.id)));
        }
    }
    confirm::unless(*yes, "Sign this root?")?;
    // Only this machine's keys sign the copy, so a repetition still finds that they fit.
    let mut own = draft.clone().without_signatures();
    let rejected = signer.add_signatures("root", &mut own)?;
    if own.signers().next().is_none() {
        return Err(Failure::Refused(format!(
            "UNSIGNED: {} has no root key of this draft{rejected}",
            signer.directory.display()
        )));
    }
    draft.add_signatures_of(own);
    let signatures = draft.signers().count();
    files::write_private(file, &draft.finish())?;
    note(format!("{} now has {}", file.display(), tidegate_planning::plural(signatures, "signature")));
    Ok(())
}

/// Uploads the draft, with the targets signed under it.
pub async fn publish(client: &Client, signer: &Signer, file: &Path) -> Outcome {
    let previous = if signer.directory.join("root.json").exists() { Some(signer.current(client).await?) } else { None };
    let json = files::secret_text(file)?;
    if previous.as_ref().and_then(|it| it.roots.last()).is_some_and(|newest| Root::is_same(newest, &json)) {
        return signer.update(client, |_| Ok(false)).await.map(|()| note("the cluster has this root"));
    }
    let (_, draft) = read(signer, file, previous.as_ref().map(|it| &it.root))?;
    let (current, targets) = roots::sign_and_save(signer, previous, draft)?;
    roots::upload(client, signer, &current, &targets).await?;
    note(format!("give each root holder the new {}/root.json: they need it to sign the next root", signer.directory.display()));
    Ok(())
}

fn read(signer: &Signer, file: &Path, previous: Option<&Root>) -> Outcome<(Root, Unsigned)> {
    let advice = "the key directory needs a copy of the current root.json";
    let (root, draft) = Root::resume_draft(&files::secret_text(file)?, previous)
        .map_err(|error| Failure::usage(format!("{}: {error}; {advice}", file.display())))?;
    if root.product() != Some(signer.product.as_str()) {
        return Err(Failure::usage(format!("{}: is not a root of product {}", file.display(), signer.product)));
    }
    Ok((root, draft))
}
