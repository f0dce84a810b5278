//! Cluster-wide settings.

use tidegate_model::{FleetLimitOverrides, FleetLimitsChange, ObjectRef, ProductId, Retention, SettingsChange};

use super::{first_error, rule};
use crate::edit::Edit;
use crate::limits;
use crate::rejection::Cause;

/// Updates the given settings.
pub(super) fn change_settings(edit: &mut Edit, change: &SettingsChange) -> Result<(), Cause> {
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
    first_error(overrides.validate())?;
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
