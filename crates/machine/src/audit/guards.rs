//! The wording of changes to a product's guards that depends on the state before them. It is hashed into the audit chain.

use tidegate_model::{Command, Enrolment, JoinRole, ProductChange, TrustChange};

use crate::settings::JOINING;
use crate::state::State;

/// The action of a command that changes a join token or the signed files; `None` for any other.
pub(crate) fn action_on_guards(before: &State, command: &Command) -> Option<String> {
    let Some(TrustChange::Product { product, change }) =
        command.as_trust().filter(|_| before.settings.cluster_version >= JOINING)
    else {
        return None;
    };
    match (change, JoinRole::of_product(product.as_str())) {
        (ProductChange::OpenEnrolment { enrolment: Enrolment { batch, count, expires_at, .. }, .. }, Some(role)) => {
            let grants = if role == JoinRole::Node { ", which receives all private keys" } else { "" };
            Some(format!("create join token {batch} for the role {}{grants} (count {count}, until {expires_at})", role.as_str()))
        }
        (ProductChange::CloseEnrolment(batch), Some(_)) => Some(format!("revoke join token {batch}")),
        (ProductChange::Metadata(update), _) if update.roots.is_empty() => {
            let (old, new) =
                (&before.trust.products.get(product)?.repository.as_ref()?.targets.ids, &update.targets.as_ref()?.ids);
            let (added, removed) = (new.difference(old).count(), old.difference(new).count());
            let verb = if added == 0 && removed > 0 { "unsign" } else { "sign" };
            Some(format!("{verb} TUF targets (files: {}, added: {added}, removed: {removed}) for product {product}", new.len()))
        }
        _ => None, // The change describes itself.
    }
}
