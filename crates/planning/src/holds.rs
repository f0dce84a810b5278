//! Freezes and maintenance windows of a product or cohort. Freezes add up. A scope has one window, because devices need
//! all their windows open at once.

use tidegate_model::{
    Catalog, CohortId, Hold, HoldId, HoldKind, HoldScope, HoldSpec, Invalid, ProductId, Span, Timestamp, Window,
};

use crate::local_time::Zone;

/// The days on which a window opens, as the last field of a cron expression and in words.
pub const DAYS: [(&str, &str); 3] = [("*", "Every day"), ("1-5", "Monday to Friday"), ("0,6", "Saturday and Sunday")];

fn spec(kind: HoldKind, product: &ProductId, cohort: Option<CohortId>) -> Result<HoldSpec, Invalid> {
    let id = cohort.iter().fold(format!("{}:{product}", kind.as_str()), |id, cohort| format!("{id}:{cohort}"));
    Ok(HoldSpec::new(HoldId::new(&id)?, product.clone(), cohort.map_or(HoldScope::Product, HoldScope::Cohort), kind))
}

/// An ID for a new hold of `product`, so that it replaces no other. It is the first that is unused, or that of an ended hold. `id`
/// makes one from a suffix, which is empty for the first, and then `.2`, `.3` and so on.
pub fn free_id(catalog: &Catalog, product: &ProductId, now: Timestamp, id: impl Fn(&str) -> String) -> Result<HoldId, Invalid> {
    let has_ended = |hold: &Hold| hold.product == *product && hold.until.is_some_and(|until| until <= now);
    let suffixes = std::iter::once(String::new()).chain((2_u64..).map(|number| format!(".{number}")));
    let is_free = |id: &HoldId| catalog.holds().get(id).is_none_or(|stored| has_ended(&stored.body));
    let mut ids = suffixes.map(|suffix| HoldId::new(&id(&suffix)));
    ids.find(|id| id.as_ref().map_or(true, is_free)).expect("a catalog has fewer holds than there are numbers")
}

/// A freeze that begins when it is applied. It is a separate hold, so that existing freezes keep their end and reason.
pub fn freeze(
    catalog: &Catalog,
    product: &ProductId,
    cohort: Option<CohortId>,
    until: Option<Timestamp>,
    now: Timestamp,
) -> Result<HoldSpec, Invalid> {
    if let Some(past) = until.filter(|until| *until <= now) {
        return Err(Invalid::new("until", past.to_string(), "must be in the future"));
    }
    let first = spec(HoldKind::Freeze, product, cohort)?;
    Ok(HoldSpec { id: free_id(catalog, product, now, |suffix| format!("{}{suffix}", first.id))?, until, ..first })
}

/// Whether a hold freezes all releases of the cohort, or without one, of the product or any of its cohorts.
pub fn is_freeze_of(hold: &Hold, cohort: Option<&CohortId>) -> bool {
    let is_in_scope = match &hold.scope {
        HoldScope::Product => cohort.is_none(),
        HoldScope::Cohort(own) => cohort.is_none_or(|cohort| cohort == own),
        HoldScope::Device(_) | HoldScope::Selector(_) => false,
    };
    hold.kind == HoldKind::Freeze && !hold.is_limited() && is_in_scope
}

/// A window that opens at `start`, such as 02:30, on one of the [`DAYS`].
pub fn window(
    product: &ProductId,
    cohort: Option<CohortId>,
    (days, start): (&str, &str),
    duration: Span,
    zone: &Zone,
) -> Result<HoldSpec, Invalid> {
    let time: jiff::civil::Time =
        format!("{start:0>5}").parse().map_err(|_| Invalid::new("start", start, "must be a time such as 02:30"))?;
    let window = Window {
        cron: format!("{} {} * * {days}", time.minute(), time.hour()),
        duration,
        timezone: Some(zone.name().to_owned()),
    };
    Ok(HoldSpec { window: Some(window), ..spec(HoldKind::Window, product, cohort)? })
}

/// The opening times of a window, in words if [`window`] could have made it.
pub fn describe(Window { cron, duration, timezone }: &Window) -> String {
    let words = || {
        let [minute, hour, "*", "*", days] = Vec::from_iter(cron.split_whitespace())[..] else { return None };
        let (minute, hour): (u8, u8) = (minute.parse().ok()?, hour.parse().ok()?);
        DAYS.iter().find(|(field, _)| *field == days).map(|(_, days)| format!("{days} at {hour:02}:{minute:02}"))
    };
    format!("{} ({}) for {duration}", words().unwrap_or_else(|| format!("At {cron}")), timezone.as_deref().unwrap_or("UTC"))
}

/// One sentence for each maintenance window in force.
pub fn windows(catalog: &Catalog, now: Timestamp) -> impl Iterator<Item = String> {
    catalog.holds().values().map(|stored| &stored.body).filter(move |hold| hold.is_in_force(now)).filter_map(move |hold| {
        let window = hold.window.as_ref()?;
        let next = match tidegate_eligibility::window_open_from(window, now)? {
            at if at > now => format!("it opens next at {at}"),
            _ => "it is open".to_owned(),
        };
        Some(format!("{} has a maintenance window for {}: {}; {next}", hold.product, audience(hold), describe(window)))
    })
}

/// The devices that a hold applies to, in words.
pub fn audience(hold: &Hold) -> String {
    match &hold.scope {
        HoldScope::Product => "all devices".to_owned(),
        HoldScope::Cohort(cohort) => format!("cohort {cohort}"),
        HoldScope::Device(key) => format!("device {key}"),
        HoldScope::Selector(_) => "selected devices".to_owned(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::fixtures::Cluster;

    #[test]
    fn a_freeze_replaces_only_one_that_has_ended() {
        let (mut cluster, web) = (Cluster::with_versions(&["1.0.0"]), ProductId::new("web").unwrap());
        let id_at = |cluster: &Cluster, secs| freeze(cluster.catalog(), &web, None, None, Timestamp::from_secs(secs)).unwrap().id;
        let hold = |id, rest| format!("{{kind: hold, id: '{id}', product: web, hold: freeze, scope: {{product: web}}, {rest}}}");
        assert_eq!(id_at(&cluster, 0).as_str(), "freeze:web");
        cluster.apply(&hold("freeze:web", "reason: audit"));
        assert_eq!(id_at(&cluster, 0).as_str(), "freeze:web.2");
        cluster.apply(&hold("freeze:web.2", "from: 2100-01-01T00:00:00Z, until: 2100-01-02T00:00:00Z"));
        assert_eq!(id_at(&cluster, 0).as_str(), "freeze:web.3", "one that has not begun stays too");
        assert_eq!(id_at(&cluster, 5_000_000_000).as_str(), "freeze:web.2");
    }
}
