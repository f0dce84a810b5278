//! `extension.proto`: the commands that the released `Command` message cannot hold.

use tidegate_model::{
    Command, ProductId, PruneReleases, ReleaseId, RetentionChange, RetentionRule, Rollback, RollbackSettings,
    RollbackSettingsChange, Span,
};

use super::fields::{inner, must, text};
use crate::error::Malformed;
use crate::storage::v1 as storage;
use crate::types::v1 as types;

/// A command as it is stored or forwarded. Exactly one part is set.
pub type WireCommand = (Option<types::Command>, Option<storage::CoreCommand>);

/// Encodes any command.
#[must_use]
pub fn command_out(command: &Command) -> WireCommand {
    let core = match command {
        Command::Rollback(Rollback { release, to, others, acknowledge, reason }) => {
            let others = others.iter().map(ToString::to_string).collect();
            let (release, to, acknowledge, reason) = (release.to_string(), to.to_string(), *acknowledge, reason.clone());
            storage::CoreCommand {
                rollback: Some(storage::Rollback { release, to, acknowledge, reason, others }),
                ..Default::default()
            }
        }
        Command::RollbackSettings(change) => {
            storage::CoreCommand { rollback_settings: Some(change.into()), ..Default::default() }
        }
        Command::PruneReleases(PruneReleases { product, releases }) => {
            let (product, releases) = (product.to_string(), releases.iter().map(ToString::to_string).collect());
            storage::CoreCommand { prune_releases: Some(storage::PruneReleases { product, releases }), ..Default::default() }
        }
        Command::Retention(change) => storage::CoreCommand { retention: Some(change.into()), ..Default::default() },
        released => return (Some(released.into()), None),
    };
    (None, Some(core))
}

/// The inverse of [`command_out`].
///
/// # Errors
/// It is missing or malformed, perhaps because a newer build wrote it.
pub fn command_in(command: WireCommand) -> Result<Command, Malformed> {
    match command {
        (None, Some(storage::CoreCommand { rollback: Some(rollback), .. })) => Ok(Command::Rollback(Rollback {
            release: text("release", &rollback.release, ReleaseId::new)?,
            to: text("to", &rollback.to, ReleaseId::new)?,
            others: rollback.others.iter().map(|id| text("others", id, ReleaseId::new)).collect::<Result<_, _>>()?,
            acknowledge: rollback.acknowledge,
            reason: rollback.reason,
        })),
        (None, Some(storage::CoreCommand { rollback_settings: Some(change), .. })) => {
            inner("rollback_settings", change).map(Command::RollbackSettings)
        }
        (None, Some(storage::CoreCommand { prune_releases: Some(prune), .. })) => Ok(Command::PruneReleases(PruneReleases {
            product: text("product", &prune.product, ProductId::new)?,
            releases: prune.releases.iter().map(|id| text("releases", id, ReleaseId::new)).collect::<Result<_, _>>()?,
        })),
        (None, Some(storage::CoreCommand { retention: Some(change), .. })) => inner("retention", change).map(Command::Retention),
        (released, _) => inner("command", must("command", released)?),
    }
}

impl From<&RollbackSettingsChange> for storage::RollbackSettingsChange {
    fn from(RollbackSettingsChange { product, settings }: &RollbackSettingsChange) -> Self {
        Self {
            product: product.to_string(),
            is_automatic: settings.is_automatic,
            trusts_anonymous_reports: settings.trusts_anonymous_reports,
            without_review_for_ms: settings.without_review_for.as_millis(),
        }
    }
}

impl TryFrom<storage::RollbackSettingsChange> for RollbackSettingsChange {
    type Error = Malformed;

    fn try_from(value: storage::RollbackSettingsChange) -> Result<Self, Malformed> {
        let settings = RollbackSettings {
            is_automatic: value.is_automatic,
            trusts_anonymous_reports: value.trusts_anonymous_reports,
            without_review_for: Span::from_millis(value.without_review_for_ms),
        };
        Ok(Self { product: text("product", &value.product, ProductId::new)?, settings })
    }
}

impl From<&RetentionChange> for storage::RetentionChange {
    fn from(RetentionChange { product, rule }: &RetentionChange) -> Self {
        let min_age_ms = rule.map_or(0, |rule| rule.min_age.as_millis());
        Self { product: product.to_string(), keep: rule.map(|rule| rule.keep), min_age_ms }
    }
}

impl TryFrom<storage::RetentionChange> for RetentionChange {
    type Error = Malformed;

    fn try_from(value: storage::RetentionChange) -> Result<Self, Malformed> {
        let rule = value.keep.map(|keep| RetentionRule { keep, min_age: Span::from_millis(value.min_age_ms) });
        Ok(Self { product: text("product", &value.product, ProductId::new)?, rule })
    }
}
