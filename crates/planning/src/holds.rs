//! Freezes and maintenance windows of a product or cohort. Each has one ID, so that setting it again replaces it.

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

/// A freeze that begins when it is applied. It may extend the current one, but not end it earlier, because another person may rely on it.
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
    let spec = HoldSpec { until, ..spec(HoldKind::Freeze, product, cohort)? };
    if let Some((current, until)) = catalog.holds().get(&spec.id).map(|stored| &stored.body).zip(until)
        && current.until.is_none_or(|end| end > until)
    {
        let reason = if current.reason.is_empty() { String::new() } else { format!(" ({})", current.reason) };
        let rule =
            format!("is before the end of the freeze that {} has set{reason}; to shorten that, lift it first", current.author);
        return Err(Invalid::new("until", until.to_string(), rule));
    }
    Ok(spec)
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
