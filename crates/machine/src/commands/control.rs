//! Cluster-wide settings and API tokens.

use tidegate_model::{
    FleetLimitOverrides, FleetLimitsChange, ObjectRef, ProductId, Retention, Role, SettingsChange, TokenChange,
};

use super::rule;
use crate::edit::Edit;
use crate::limits;
use crate::rejection::Cause;
use crate::settings::{self, Token};

/// Updates the given settings.
pub(super) fn change_settings(edit: &mut Edit, change: &SettingsChange) -> Result<(), Cause> {
    if let Some(delete) = &change.cascade_delete {
        rule(false, "cascade_delete", &delete.product, || "must not be combined with other settings".to_owned())?;
    }
    let before = edit.settings;
    if let Some(expected) = change.expected_version.filter(|expected| *expected != before.version) {
        return Err(Cause::SettingsConflict { expected, current: before.version });
    }
    let mut after = before;
    if let Some(count) = change.history_versions_max {
        let max = limits::HISTORY_VERSIONS_MAX;
        rule((1..=max).contains(&count), "history_versions_max", count, || format!("must be 1 to {max}"))?;
        after.history_versions_max = count;
    }
    if let Some(count) = change.audit_records_max {
        let max = limits::AUDIT_RECORDS_MAX;
        rule((1..=max).contains(&count), "audit_records_max", count, || format!("must be 1 to {max}"))?;
        after.audit_records_max = count;
    }
    if let Some(version) = change.cluster_version {
        let current = before.cluster_version;
        rule(version >= current, "cluster_version", version, || format!("must not go below {current}"))?;
        after.cluster_version = version;
    }
    let mut is_changed = after != before;
    if let Some(limits) = &change.fleet_limits {
        check_fleet_limits(edit, limits)?;
        is_changed |= edit.fleet_limits.set(limits);
    }
    if is_changed {
        after.version = before.version.saturating_add(1);
        edit.settings = after;
    }
    Ok(())
}

/// Removes the fleet limits of a deleted product, so that a new product of the same id inherits the default.
pub(super) fn remove_fleet_limits(edit: &mut Edit, product: &ProductId) {
    if edit.fleet_limits.set(&FleetLimitsChange { product: Some(product.clone()), overrides: FleetLimitOverrides::default() }) {
        edit.settings.version = edit.settings.version.saturating_add(1);
    }
}

fn check_fleet_limits(edit: &Edit, FleetLimitsChange { product, overrides }: &FleetLimitsChange) -> Result<(), Cause> {
    if let Some(invalid) = overrides.validate().into_iter().next() {
        return Err(Cause::field(None, invalid));
    }
    let Some(id) = product else { return Ok(()) };
    let product = edit.product(id).ok_or_else(|| Cause::NotFound { object: ObjectRef::Product(id.clone()) })?;
    let window = product.body.active_window;
    // An unchanged retention passes even if the window has outgrown it, so that it never blocks raising the quota.
    let is_new = overrides.device_retention != edit.fleet_limits.overrides(Some(id)).device_retention;
    if let Some(span) = overrides.device_retention.and_then(Retention::span).filter(|_| is_new) {
        rule(span >= window, "device_retention", span, || {
            format!("must be at least {window}, the active_window of product {id}")
        })?;
    }
    Ok(())
}

/// Creates, replaces or revokes a token. An admin token must remain, which prevents both lockout and reopening the cluster.
pub(super) fn change_token(edit: &mut Edit, change: &TokenChange) -> Result<(), Cause> {
    let name = &change.name;
    rule(!settings::is_reserved(name), "name", name, || {
        "must not be controller or anonymous: these names are reserved".to_owned()
    })?;
    let current = edit.tokens.get(name).copied();
    match change.grant {
        Some((hash, role)) => {
            if current.is_some_and(|token| token.hash == hash && token.role == role) {
                return Ok(());
            }
            let is_taken = edit.tokens.iter().any(|(other, token)| other != name && token.hash == hash);
            rule(!is_taken, "hash", hash, || "must not be the secret of another token".to_owned())?;
            let fits = current.is_some() || edit.tokens.len() < limits::TOKENS_MAX;
            rule(fits, "name", name, || format!("would exceed the limit of {} tokens", limits::TOKENS_MAX))?;
            edit.auth_epoch = edit.auth_epoch.saturating_add(1);
            let version = current.map_or(0, |token| token.version).saturating_add(1);
            edit.tokens.insert(name.clone(), Token { hash, role, auth_epoch: edit.auth_epoch, version });
        }
        None => {
            rule(current.is_some(), "name", name, || "must be the name of a token".to_owned())?;
            edit.auth_epoch = edit.auth_epoch.saturating_add(1);
            edit.tokens.remove(name);
        }
    }
    let has_admin = edit.tokens.values().any(|token| token.role == Role::Admin);
    rule(has_admin, "role", name, || "must leave a token of role admin".to_owned())
}
