//! The fleet report, and its CSV export.

use askama::Template;
use futures_util::{StreamExt as _, stream};
use tidegate_model::{Product, pairs};
use tidegate_planning::report::{self, Part};
use tidegate_platform::csv;
use tidegate_proto::admin::v1::{FleetShare, GetFleetReportRequest};
use tidegate_replica::{RequestError, Result};

use super::product;
use super::summary::rollout_link;
use crate::context::Context;
use crate::limits::PAGE_ROWS;
use crate::params::invalid;
use crate::response::{Page, Reply, download};
use crate::text::{self, flag};
use crate::widgets::{Bar, Cell, Form, Html, Table, Tone};

/// The adoption that the CSV file covers.
const ADOPTION_MS: i64 = 90 * 86_400_000;

#[derive(Template)]
#[template(path = "report.html")]
struct Report<'a> {
    product: &'a str,
    filter: Form<'a>,
    shares: Table,
    adoption: Option<Html>,
    failures: Table,
    /// The links to the CSV files of the shares, the adoption and the failures.
    exports: [String; 3],
}

pub async fn page(cx: &Context<'_>) -> Result<Page> {
    let mut filter = Form::new(cx.params);
    let (product, request) = request(cx, &mut filter)?;
    let counted = cx.admin.get_fleet_report(cx.caller, request.clone()).await?;
    let mut shares = Table::new("Devices", &["Group", "Value", "Share of the group"], "No device matches.");
    for index in shares.page(cx, counted.shares.len()) {
        shares.row(index, cells(&request, &counted.shares[index]));
    }
    let mut failures = Table::new("Failures", &["Release", "Measure", "Code", "Count"], "No failure was reported.");
    for (index, failure) in counted.failures.iter().enumerate().take(PAGE_ROWS) {
        let release = Cell::text(&failure.release);
        let release =
            cx.release(&failure.release).into_iter().fold(release, |cell, stored| cell.link(rollout_link(&stored.body.id)));
        let measure = Cell::text(report::measure(failure).replace('_', " "));
        failures.row(index, [release, measure, Cell::text(&failure.code), Cell::number(failure.count)]);
    }
    failures.mention_rest(counted.failures.len());
    let exports = Part::ALL.map(|part| cx.params.link("/report.csv", &[("part", part.as_str()), ("page", "")]));
    let adoption = product::adoption(cx, product).map(|chart| Html::of(&chart));
    let page = Report { product: product.id.as_str(), filter, shares, adoption, failures, exports };
    let flags = ["of", "by", "where"].map(|name| flag(name, cx.params.get(name))).concat();
    let command = format!("tidegate device versions --product {}{flags}", product.id);
    // It reads the whole fleet, so it does not refresh itself.
    Ok(Page { is_live: false, ..Page::new("Fleet report", "/devices", &page, command) })
}

pub async fn export(cx: &Context<'_>) -> Result<Reply> {
    let part = Part::parse(cx.params.get("part")).unwrap_or(Part::Shares);
    let (_, request) = request(cx, &mut Form::new(cx.params))?;
    let request = GetFleetReportRequest { since_ms: Some(cx.view.now.as_millis() - ADOPTION_MS), ..request };
    let counted = cx.admin.get_fleet_report(cx.caller, request.clone()).await?;
    Ok(download("report.csv", stream::iter([Ok(csv::document(&report::records(&request, &counted, part)))]).boxed()))
}

fn request<'c>(cx: &Context<'c>, form: &mut Form<'_>) -> Result<(&'c Product, GetFleetReportRequest)> {
    let product = cx.product(&form.product(cx, None))?;
    let of = form.text("of", "Count by attribute", "", "Empty: by version");
    let by = form.text("by", "Group by attributes", "", "Such as model, region");
    let filter = Some(form.text("where", "Only devices with (name=value)", "", "")).filter(|text| !text.is_empty());
    let mut request = GetFleetReportRequest {
        product: product.id.to_string(),
        of: Some(of).filter(|name| !name.is_empty()),
        by: by.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect(),
        ..GetFleetReportRequest::default()
    };
    for pair in filter.map(|text| pairs::parse(&text)).transpose().map_err(invalid("where"))?.unwrap_or_default() {
        if request.attributes.insert(pair.name.clone(), pair.value).is_some() {
            return Err(RequestError::field("where", "", format!("must name {} once", pair.name)));
        }
    }
    Ok((product, request))
}

fn cells(request: &GetFleetReportRequest, share: &FleetShare) -> [Cell; 3] {
    let group = request
        .by
        .iter()
        .zip(&share.group)
        .map(|(name, value)| if value.is_empty() { format!("no {name}") } else { format!("{name}={value}") });
    let group = if request.by.is_empty() { "All".to_owned() } else { Vec::from_iter(group).join(", ") };
    let value = [&share.value, &share.release].into_iter().find(|text| !text.is_empty()).map_or("Not reported", String::as_str);
    let note = format!("{} ({})", text::number(share.devices), text::percent(share.devices, share.group_devices));
    [
        Cell::text(group),
        Cell::text(value).note(&share.release),
        Cell::bar(&Bar::new(&[(Tone::Info, share.devices)], share.group_devices)).note(note),
    ]
}
