//! Gives the gates in documents [the rules](tidegate_model::Stage::with_rules) that follow from them.

use std::borrow::Cow;

use tidegate_model::{Cohort, Document, Spec};

use crate::edit::Edit;
use crate::settings::SAFE_DEFAULTS;

pub(super) fn normalize<'d>(edit: &Edit, mut documents: Cow<'d, [Document]>) -> Cow<'d, [Document]> {
    if edit.settings.cluster_version < SAFE_DEFAULTS {
        return documents;
    }
    for i in 0..documents.len() {
        let spec = match &documents[i].spec {
            Spec::Policy(policy) => {
                let is_published = edit.release(&policy.release).is_some_and(|release| release.body.linked);
                let published = edit.policy(&policy.release).filter(|_| is_published);
                Spec::Policy(policy.clone().with_rules(published.as_ref().map(|stored| &stored.body)))
            }
            Spec::Cohort(cohort @ Cohort { default_policy: Some(policy), .. }) => {
                Spec::Cohort(Cohort { default_policy: Some(policy.clone().with_rules()), ..cohort.clone() })
            }
            _ => continue, // No other kind has a gate.
        };
        if spec != documents[i].spec {
            documents.to_mut()[i].spec = spec;
        }
    }
    documents
}
