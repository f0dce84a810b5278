//! The devices of each cohort and environment.

use tidegate_client::Error;
use tidegate_client::admin::v1::{FleetFinding, GetFleetStatusResponse, PlaceStatus, VersionCount};
use tidegate_fleet::status::ByRelease;
use tidegate_manifest::print::Value;
use tidegate_model::{CohortId, ProductId, ReleaseId, Span, Timestamp, abridged};

use super::Report;
use super::attention::{Attention, Cause};
use crate::cli::Output;
use crate::output::{map, number, text};
use crate::time::{self, instant};

pub const COLUMNS: &str = "product, cohort, env=environment, desired, running, updating, unhealthy, behind, silent";
/// Versions that a table names for one place.
const DESIRED_MAX: usize = 3;
/// A table says when older counts were made.
const CURRENT_AGE_MAX: Span = Span::from_secs(10);

/// Adds the rows and the findings of a product. Returns its devices by cohort and release, unless they are unknown.
pub fn report(
    output: Output,
    product: &ProductId,
    counted: Result<GetFleetStatusResponse, Error>,
    report: &mut Report,
) -> Option<ByRelease> {
    let about = |cause, message| Attention { product: product.to_string(), ..Attention::new(cause, message) };
    let counted =
        counted.map_err(|error| format!("cannot be counted: {error}")).and_then(|counted| match counted.counted_percent {
            Some(percent) => Err(format!("are unknown until this node has counted them ({percent}% done)")),
            None => Ok(counted),
        });
    let counted = match counted {
        Ok(counted) => counted,
        Err(why) => {
            report.places.push(row(output, product, None));
            report.attention.push(about(Cause::DevicesUnknown, format!("{product}: its devices {why}")));
            return None;
        }
    };
    let is_shown = |place: &&PlaceStatus| output != Output::Table || !place.desired.is_empty() || present(place) > 0;
    report
        .places
        .extend(counted.places.iter().filter(is_shown).map(|place| row(output, product, Some((place, counted.as_of_ms)))));
    let as_of = Some(Timestamp::from_millis(counted.as_of_ms)).filter(|at| time::now().since(*at) > CURRENT_AGE_MAX);
    report.notes.extend(as_of.map(|at| format!("The devices of {product} were counted at {at}.")));
    for FleetFinding { cause, cohort, environment, devices, message } in counted.findings {
        report.attention.push(Attention { cohort, environment, devices: Some(devices), ..about(Cause::Other(cause), message) });
    }
    let entry = |it: VersionCount| ((CohortId::new(&it.value).ok(), ReleaseId::new(&it.release).ok()), it.devices);
    Some(counted.releases.into_iter().map(entry).collect())
}

/// A number of devices, which may be unknown.
pub fn count(output: Output, devices: Option<u64>) -> Value {
    if devices.is_none() && output == Output::Table { text("unknown") } else { number(devices) }
}

fn present(place: &PlaceStatus) -> u64 {
    place.running + place.updating + place.unhealthy + place.behind + place.silent
}

fn row(output: Output, product: &ProductId, counted: Option<(&PlaceStatus, i64)>) -> Value {
    let (place, as_of_ms) = counted.unzip();
    let devices = |read: fn(&PlaceStatus) -> u64| count(output, place.map(read));
    let desired = place.map_or(&[][..], |it| &it.desired);
    let desired = match output {
        Output::Table => text(abridged(desired.iter(), DESIRED_MAX).to_string()),
        Output::Json | Output::Yaml => Value::List(desired.iter().map(text).collect()),
    };
    map([
        ("product", text(product.as_str())),
        ("cohort", text(place.map_or("", |it| &it.cohort))),
        ("environment", text(place.map_or("", |it| &it.environment))),
        ("desired", desired),
        ("running", devices(|it| it.running)),
        ("updating", devices(|it| it.updating)),
        ("unhealthy", devices(|it| it.unhealthy)),
        ("behind", devices(|it| it.behind)),
        ("silent", devices(|it| it.silent)),
        ("departed", devices(|it| it.departed)),
        ("as_of", as_of_ms.map_or(Value::Null, instant)),
    ])
}
