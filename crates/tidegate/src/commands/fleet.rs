//! `fleet`: the usage of each product's quota, and the limits of fleet state.

use tidegate_client::admin::v1::{GetFleetUsageResponse, ProductUsage, Shedding};
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::SettingsChange;
use tidegate_model::{FleetLimitOverrides, FleetLimits, FleetLimitsChange, Invalid, ProductId, Retention, Span};
use tidegate_planning::Size;
use tidegate_planning::diagnosis::{of_quota, used_percent};

use crate::cli::Output;
use crate::cli::fleet::{FleetCommand, Limits};
use crate::drawing::stacked;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print_documents, text};
use crate::{confirm, flags};

/// Width of a usage bar, in characters.
const WIDTH: usize = 20;
/// Attempts of a change while other settings are being changed. Then it fails with `CONFLICT`.
const ATTEMPTS_MAX: usize = 8;

/// Runs a fleet command.
pub async fn fleet(client: &Client, output: Output, command: &FleetCommand) -> Outcome {
    match command {
        FleetCommand::Usage { product } => usage(client, output, product.as_deref()).await,
        FleetCommand::Limits(arguments) => limits(client, output, arguments).await,
    }
}

/// Reads the usage of all products, or of one that must exist.
async fn read(client: &Client, product: Option<&str>) -> Outcome<GetFleetUsageResponse> {
    let mut response = client.fleet_usage(Consistency::Linearizable).await?;
    if let Some(product) = product {
        response.products.retain(|usage| usage.product == product);
        if response.products.is_empty() {
            return Err(Failure::Refused(format!("NOT_FOUND: product {product} does not exist")));
        }
    }
    Ok(response)
}

async fn usage(client: &Client, output: Output, product: Option<&str>) -> Outcome {
    let response = read(client, product).await?;
    let columns = columns("product, devices, attempts, event_ids, size=bytes, quota=quota_bytes, used=used_percent, shedding");
    print_documents(output, response.products.iter().map(|usage| usage_row(usage, output)).collect(), &columns);
    warn(&response);
    Ok(())
}

fn usage_row(usage: &ProductUsage, output: Output) -> Value {
    let (quota, percent) = (usage.limits.unwrap_or_default().quota_bytes, used_percent(usage));
    let bar = stacked(&[('█', usage.bytes), ('░', quota.saturating_sub(usage.bytes))], WIDTH);
    let shedding = match usage.shedding() {
        Shedding::Unspecified => "unknown",
        Shedding::Nothing => "nothing",
        Shedding::Heartbeats => "heartbeats",
        Shedding::Reports => "reports",
        Shedding::Failures => "failures",
    };
    map([
        ("product", text(&usage.product)),
        ("devices", number(usage.devices)),
        ("attempts", number(usage.attempts)),
        ("event_ids", number(usage.event_ids)),
        ("bytes", size(usage.bytes, output)),
        ("quota_bytes", size(quota, output)),
        ("used_percent", if output == Output::Table { text(format!("{bar} {percent:>3}%")) } else { number(percent) }),
        ("shedding", text(shedding)),
    ])
}

fn size(bytes: u64, output: Output) -> Value {
    if output == Output::Table { text(Size(bytes).to_string()) } else { number(bytes) }
}

fn warn(response: &GetFleetUsageResponse) {
    for finding in response.products.iter().filter_map(of_quota) {
        note(format!("warning: {}", finding.found));
        note(format!("  what to do: {}", finding.advice));
    }
}

async fn limits(client: &Client, output: Output, arguments: &Limits) -> Outcome {
    // Reject bad flags before the first request.
    edited(FleetLimitOverrides::default(), arguments)?;
    if arguments.quota.is_some() || arguments.device_retention.is_some() || arguments.attempt_retention.is_some() {
        change(client, arguments).await?;
    }
    let response = read(client, arguments.product.as_deref()).await?;
    let row = |product: Option<&str>, limits: FleetLimits, overrides: FleetLimitOverrides| {
        let FleetLimitOverrides { quota_bytes, device_retention, attempt_retention } = overrides;
        let set = [
            quota_bytes.and(Some("quota")),
            device_retention.and(Some("device_retention")),
            attempt_retention.and(Some("attempt_retention")),
        ];
        let set: Vec<Value> = set.into_iter().flatten().map(text).collect();
        map([
            ("product", text(product.unwrap_or(if output == Output::Table { "(cluster default)" } else { "" }))),
            ("quota_bytes", size(limits.quota_bytes, output)),
            ("device_retention", text(Retention::from(limits.device_retention).to_string())),
            ("attempt_retention", text(Retention::from(limits.attempt_retention).to_string())),
            ("overrides", if set.is_empty() && output == Output::Table { Value::Null } else { Value::List(set) }),
            ("version", number(response.settings_version)),
        ])
    };
    let default =
        row(None, response.default_limits.unwrap_or_default().into(), response.default_overrides.unwrap_or_default().into());
    let products = response.products.iter().filter(|_| !arguments.cluster_default);
    let products = products.map(|usage| {
        row(Some(&usage.product), usage.limits.unwrap_or_default().into(), usage.overrides.unwrap_or_default().into())
    });
    let columns = columns("product, quota=quota_bytes, device_retention, attempt_retention, overrides, rev=version");
    print_documents(output, arguments.product.is_none().then_some(default).into_iter().chain(products).collect(), &columns);
    warn(&response);
    Ok(())
}

/// Reads, edits and writes the overrides with compare-and-set, so that a concurrent change of another limit is not lost.
async fn change(client: &Client, arguments: &Limits) -> Outcome {
    let product = flags::optional("--product", arguments.product.as_deref(), ProductId::new)?;
    let (mut attempts, mut is_confirmed) = (0, arguments.yes);
    loop {
        attempts += 1;
        let current = read(client, arguments.product.as_deref()).await?;
        let (before, inherited) = match current.products.first().filter(|_| product.is_some()) {
            Some(usage) => (usage.overrides, current.default_limits.unwrap_or_default().into()),
            None => (current.default_overrides, FleetLimits::default()),
        };
        let before = FleetLimitOverrides::from(before.unwrap_or_default());
        let overrides = edited(before, arguments)?;
        if !is_confirmed && expires_sooner(before.over(inherited), overrides.over(inherited)) {
            confirm::ask("This shortens a retention. What is older is deleted permanently, starting at once. Continue?")?;
            is_confirmed = true;
        }
        let change = SettingsChange {
            expected_version: arguments.expected_version.or(Some(current.settings_version)),
            fleet_limits: Some(FleetLimitsChange { product: product.clone(), overrides }),
            ..SettingsChange::default()
        };
        match client.cluster_update_settings(&change, &client.request_id()).await {
            Err(error) if error.code() == "CONFLICT" && arguments.expected_version.is_none() && attempts < ATTEMPTS_MAX => {}
            response => return Ok(response.map(drop)?),
        }
    }
}

/// `overrides` with the limits that the flags name.
fn edited(mut overrides: FleetLimitOverrides, arguments: &Limits) -> Outcome<FleetLimitOverrides> {
    if let Some(input) = &arguments.quota {
        let invalid = || Failure::usage(format!("--quota: {input:?} must be a size such as 500MiB or 2GiB, or default"));
        overrides.quota_bytes = if input == "default" { None } else { Some(Size::parse(input).ok_or_else(invalid)?.0) };
    }
    if let Some(input) = &arguments.device_retention {
        overrides.device_retention = retention("--device-retention", input)?;
    }
    if let Some(input) = &arguments.attempt_retention {
        overrides.attempt_retention = retention("--attempt-retention", input)?;
    }
    let Some(invalid) = overrides.validate().into_iter().next() else { return Ok(overrides) };
    let (flag, typed) = match invalid.field.as_str() {
        "quota_bytes" => ("--quota", &arguments.quota),
        "device_retention" => ("--device-retention", &arguments.device_retention),
        _ => ("--attempt-retention", &arguments.attempt_retention),
    };
    let size = overrides.quota_bytes.filter(|_| flag == "--quota").map(|bytes| format!(", but is {}", Size(bytes)));
    let rule = format!("{}{}", invalid.rule, size.unwrap_or_default());
    Err(Failure::usage(Invalid::new(flag, typed.as_ref().unwrap_or(&invalid.value), rule.as_str())))
}

/// `None` inherits the retention.
fn retention(flag: &str, input: &str) -> Outcome<Option<Retention>> {
    match (input, Span::parse(input)) {
        ("default", _) => Ok(None),
        ("off", _) => Ok(Some(Retention::Forever)),
        (_, Some(span)) => Ok(Some(Retention::For(span))),
        (_, None) => Err(Failure::usage(format!(
            "{flag}: {input:?} must be a duration in the units d, h, m, s or ms (a year is 365d), off or default"
        ))),
    }
}

fn expires_sooner(before: FleetLimits, after: FleetLimits) -> bool {
    let pairs = [(before.device_retention, after.device_retention), (before.attempt_retention, after.attempt_retention)];
    pairs.into_iter().any(|(before, after)| after.is_some_and(|after| before.is_none_or(|before| after < before)))
}
