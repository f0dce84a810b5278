//! The device search, and its CSV export.

use askama::Template;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::StatusCode;
use tidegate_controller::scans::{DeviceStatus, Hit, Query, SortBy};
use tidegate_fleet::{DeviceFilter, KnownDevice, known_device};
use tidegate_model::{DeviceKey, ProductId, ReleaseId, pairs, version_of};
use tidegate_platform::csv;
use tidegate_replica::{RequestError, Result};

use super::summary::{device_link, release_cell};
use crate::context::Context;
use crate::params::{Params, invalid, link};
use crate::response::{Page, Reply, download};
use crate::text::{self, flag};
use crate::widgets::{Badge, Cell, Form, Freshness, Table, Tone, choices};

#[derive(Template)]
#[template(path = "devices.html")]
struct Devices<'a> {
    filter: Form<'a>,
    total: String,
    counts: Vec<(Badge, String)>,
    freshness: Freshness,
    table: Table,
    export: String,
    /// The query string, to which an action returns.
    query: String,
    /// The search box also leads here, with part of a release's name.
    rollouts: Option<String>,
    may_write: bool,
}

pub async fn page(cx: &Context<'_>) -> Result<Page> {
    let mut filter = Form::new(cx.params);
    let (query, part) = (query(cx, &mut filter), cx.params.get("q"));
    let empty = "No device matches. A device that is not listed has never checked in, names another product, or is refused as \
                 UNKNOWN_DEVICE because its product only serves registered devices.";
    let mut page = Devices {
        filter,
        total: "No search".to_owned(),
        counts: Vec::new(),
        freshness: Freshness::default(),
        table: Table::new("Devices", &["Device", "State", "Runs", "Last seen", "Attributes"], empty),
        query: cx.params.link("", &[]),
        export: cx.params.link("/devices.csv", &[("page", ""), ("sort", "")]),
        rollouts: (!part.is_empty() && cx.releases().any(|stored| stored.body.id.as_str().contains(part)))
            .then(|| link("/rollouts", &[("q", part)])),
        may_write: cx.may_write(),
    };
    let status = match query {
        Ok(query) => page.search(cx, query).await.map(|()| StatusCode::OK)?,
        Err(RequestError::Invalid(fields)) => {
            for field in fields {
                page.filter.reject(&field.field, &text::sentence(&field.rule));
            }
            page.table.empty = "Correct the filter, and search again.".to_owned();
            StatusCode::BAD_REQUEST
        }
        Err(error) => return Err(error),
    };
    Ok(Page { status, is_live: status.is_success(), ..Page::new("Devices", "/devices", &page, command(cx)) })
}

impl Devices<'_> {
    async fn search(&mut self, cx: &Context<'_>, query: Query) -> Result<()> {
        let (sort, is_descending) =
            self.table.sort(cx, &[("Device", "key"), ("State", "status"), ("Runs", "release"), ("Last seen", "seen")], "key");
        let order = (SortBy::parse(sort).unwrap_or(SortBy::Key), is_descending);
        let scanned = cx.admin.search_devices(cx.caller, cx.view, query, order, cx.demand).await?;
        let (found, total) = (&scanned.value, scanned.value.by_status.values().sum());
        (self.total, self.freshness) = (text::count(total, "device"), Freshness::of(&scanned, cx.view.now));
        for (status, count) in &found.by_status {
            let badge = Badge::new(tone(*status), format!("{} {}", text::number(*count), status.as_str()));
            self.counts.push((badge, cx.params.link(cx.path, &[("state", status.as_str()), ("page", "")])));
        }
        let rows = self.table.page(cx, found.hits.len());
        found.hits[rows].iter().for_each(|hit| self.add(cx, hit));
        if total > 0 {
            self.table.footer += " Last seen can lag by up to 7 hours.";
        }
        if total > found.hits.len() as u64 {
            self.table.footer += " For the other devices, narrow the search or download the CSV.";
        } else if scanned.percent.is_some() {
            self.table.empty = "No match so far.".to_owned();
        }
        Ok(())
    }

    fn add(&mut self, cx: &Context<'_>, Hit { key, product, status, error }: &Hit) {
        let find = |product| known_device(&cx.view.catalog, &cx.view.fleet_state, product, key);
        let Some(device) = cx.product(product.as_str()).ok().and_then(find) else { return };
        let (name, cohort) = (format!("{product}/{key}"), device.cohort.as_ref().map_or("no cohort", |id| id.as_str()));
        let mut facts: String = attributes(&device).chain(device.tags.iter().cloned()).collect::<Vec<_>>().join(", ");
        if let Some((end, _)) = facts.char_indices().nth(120) {
            facts.replace_range(end.., "…");
        }
        let cells = [
            Cell::text(key)
                .link(device_link(product, key))
                .note(format!("{product} / {cohort}"))
                .selecting(self.may_write.then(|| name.clone())),
            Cell::state(tone(*status), text::capitalized(status.as_str())).note(error),
            device.runs.as_ref().map_or_else(|| Cell::text(device.version.as_deref().unwrap_or("Unknown")), release_cell),
            Cell::short(device.seen_at.map_or_else(|| "Never".to_owned(), |at| cx.ago(at))),
            Cell::default().note(facts),
        ];
        self.table.row(name, cells);
    }
}

/// All matches. The last error is filled in for a search for failures.
pub async fn export(cx: &Context<'_>) -> Result<Reply> {
    let query = query(cx, &mut Form::new(cx.params))?;
    let names = ["product", "device", "cohort", "release", "state", "last_seen", "attributes", "tags", "last_error"];
    let columns = names.len() - usize::from(!query.is_for_failures());
    let catalog = cx.view.catalog.clone();
    let parts = cx.admin.export_devices(cx.caller, cx.view, query).await?.map_ok(move |rows| {
        let mut out = String::new();
        for (hit, device) in rows {
            let fields = [
                hit.product.as_str(),
                hit.key.as_str(),
                device.cohort.as_ref().map_or("", |id| id.as_str()),
                device.runs.as_ref().map_or("", |id| id.as_str()),
                hit.status.as_str(),
                &device.seen_at.map(|at| at.to_string()).unwrap_or_default(),
                &attributes(&device).collect::<Vec<_>>().join(", "),
                &Vec::from_iter(device.tags.iter().cloned()).join(", "),
                &hit.error,
            ];
            let release = device.runs.as_ref().and_then(|id| catalog.releases().get(id));
            let version = release.and_then(|stored| version_of(&catalog, &stored.body)).map(|version| version.as_str());
            csv::record(&mut out, &[&fields[..columns], &[version.or(device.version.as_deref()).unwrap_or_default()]].concat());
        }
        out
    });
    Ok(download("devices.csv", stream::iter([Ok(csv::header(&[&names[..columns], &["version"]].concat()))]).chain(parts).boxed()))
}

/// All devices that a query string of this page matches.
pub async fn matches(cx: &Context<'_>, filter: &str) -> Result<Vec<(ProductId, DeviceKey)>> {
    let mut params = Params::default();
    params.parse(filter.trim_start_matches('?').as_bytes())?;
    let query = query(&Context { params: &params, ..*cx }, &mut Form::new(&params))?;
    let scanned = cx.admin.search_devices(cx.caller, cx.view, query, (SortBy::Key, false), cx.demand).await?;
    let (hits, refuse) = (&scanned.value.hits, |rule| Err(RequestError::field("device", "", rule)));
    if scanned.value.by_status.values().sum::<u64>() > hits.len() as u64 {
        return refuse(format!("more than {} match. Narrow the search.", text::count(hits.len() as u64, "device")));
    }
    match scanned.percent {
        Some(percent) => refuse(format!("the search is {percent}% done. Preview again in a moment.")),
        None => Ok(hits.iter().map(|hit| (hit.product.clone(), hit.key.clone())).collect()),
    }
}

fn query(cx: &Context<'_>, form: &mut Form<'_>) -> Result<Query> {
    let given = |value: String| Some(value).filter(|value| !value.is_empty());
    let text = form.text("q", "Key or any value", "", "");
    let product = given(form.product(cx, Some("All")));
    let cohort = given(form.text("cohort", "Cohort", "", ""));
    let state = given(form.select("state", "State", &choices(Some("All"), DeviceStatus::ALL.map(DeviceStatus::as_str))));
    let version = given(form.text("version", "Version or release", "", ""));
    let pairs = given(form.text("where", "Attributes (name=value)", "", ""));
    let mut filter =
        DeviceFilter { tags: given(form.text("tag", "Tag", "", "")).into_iter().collect(), ..DeviceFilter::default() };
    let error = given(form.text("error", "Last error code", "", ""));
    let failed_on = cx.params.optional("failed_on").map(|_| ReleaseId::new(&form.text("failed_on", "Failed to install", "", "")));
    filter.attributes.extend(cohort.map(|id| ("cohort".to_owned(), id)));
    for pair in pairs.map(|text| pairs::parse(&text)).transpose().map_err(invalid("where"))?.unwrap_or_default() {
        if filter.attributes.insert(pair.name.clone(), pair.value).is_some() {
            return Err(RequestError::field("where", "", format!("must name {} once", pair.name)));
        }
    }
    let product =
        product.map(|id| cx.product(&id).map_err(|_| RequestError::field("product", id, "must be an existing product")));
    let status = state
        .map(|state| DeviceStatus::parse(&state).ok_or_else(|| RequestError::field("state", state, "must be a listed state")));
    Ok(Query {
        product: product.transpose()?.map(|product| product.id.clone()),
        text,
        filter,
        version,
        status: status.transpose()?,
        error,
        failed_on: failed_on.transpose().map_err(invalid("failed_on"))?,
    })
}

/// The command line lists one product at a time.
fn command(cx: &Context<'_>) -> String {
    let runs = cx.params.optional("version").filter(|id| cx.release(id).is_ok());
    let flags =
        [flag("where", cx.params.get("where")), flag("tag", cx.params.get("tag")), flag("runs", runs.unwrap_or_default())]
            .concat();
    let first = || cx.view.catalog.products().keys().take(3).map(|id| id.as_str()).collect();
    let products = cx.params.optional("product").map_or_else(first, |product| vec![product]);
    let has_more = ["q", "cohort", "state", "error", "failed_on"].iter().any(|name| cx.params.optional(name).is_some())
        || cx.params.optional("version") != runs;
    let lines = products.iter().map(|product| format!("tidegate device list --known{}{flags}", flag("product", product)));
    lines.chain(has_more.then(|| "# The other filters exist only in the console.".to_owned())).collect::<Vec<_>>().join("\n")
}

fn attributes(device: &KnownDevice) -> impl Iterator<Item = String> {
    device.attributes.iter().map(|(name, value)| format!("{name}={value}"))
}

fn tone(status: DeviceStatus) -> Tone {
    match status {
        DeviceStatus::Failed | DeviceStatus::Unhealthy => Tone::Bad,
        DeviceStatus::Held | DeviceStatus::Silent => Tone::Warn,
        DeviceStatus::Updating => Tone::Info,
        DeviceStatus::Healthy => Tone::Good,
        DeviceStatus::Decommissioned => Tone::Neutral,
    }
}
