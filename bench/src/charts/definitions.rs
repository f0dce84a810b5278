//! The charts, and the results that each one reads. Missing values are omitted.

use serde_json::Value;

use crate::charts::plot::{Axis, Lines, Row, Series, Spans};
use crate::charts::scale::{Kind, number};
use crate::cpu_state::CpuState;

/// The results that charts are drawn from.
pub struct Results {
    /// `compare.json`.
    pub compare: Value,
    /// `micro.json`.
    pub micro: Value,
    /// `freshness.json`.
    pub freshness: Value,
    /// `cost.json`.
    pub cost: Value,
    /// `fleet.json`.
    pub fleet: Value,
}

/// The file name and SVG of every chart.
pub fn all(results: &Results) -> Vec<(&'static str, String)> {
    vec![
        ("checks.svg", checks(&results.compare).draw()),
        ("writes.svg", writes(&results.compare).draw()),
        ("decisions.svg", decisions(&results.micro).draw()),
        ("compilation.svg", compilation(&results.micro).draw()),
        ("freshness.svg", freshness(&results.freshness, &results.compare).draw()),
        ("bytes.svg", bytes(&results.cost).draw()),
        ("start.svg", start(&results.cost).draw()),
        ("harm.svg", harm(&results.fleet).draw()),
    ]
}

fn harm(fleet: &Value) -> Lines {
    let line = |name: &str, what: &str, figure: &str, colour| {
        let point = |of: &Value| {
            let value = &of[what][figure];
            Some((of["broken_percent"].as_f64()?, value.as_f64().or_else(|| value.as_str()?.parse().ok())?))
        };
        let mut points: Vec<(f64, f64)> = items(&fleet["harm"]).filter_map(point).collect();
        points.sort_by(|one, other| one.0.total_cmp(&other.0));
        series(name, figure == "mean", colour, points)
    };
    Lines {
        title: "Devices that a bad release reaches before it is stopped, out of three million",
        source: source(fleet, "fleet.json"),
        x: Axis { label: "failure rate of the release, in percent", kind: Kind::Log },
        y: Axis { label: "devices", kind: Kind::Log },
        series: vec![
            line("reached, p99", "reached", "p99", 0),
            line("reached, mean", "reached", "mean", 0),
            line("harmed, p99", "harmed", "p99", 1),
            line("harmed, mean", "harmed", "mean", 1),
        ],
    }
}

const RELEASES: Axis = Axis { label: "releases in the catalog", kind: Kind::Log };
const OBJECTS: Axis = Axis { label: "objects in the catalog", kind: Kind::Log };

fn checks(compare: &Value) -> Lines {
    let line = |name: &str, protocol: &str, peer: &str, side: &str, colour| {
        series(name, side == "theirs", colour, rates(compare, &format!("checks, {protocol}, "), " connections", peer, side))
    };
    Lines {
        title: "Update checks on one node, which shares its CPUs with the load generator",
        source: source(compare, "compare.json"),
        x: Axis { label: "connections, each with one request at a time", kind: Kind::Log },
        y: Axis { label: "checks a second", kind: Kind::Linear },
        series: vec![
            line("HTTP/1.1: Tidegate", "HTTP/1.1", "bare hyper", "ours", 0),
            line("HTTP/1.1: bare hyper", "HTTP/1.1", "bare hyper", "theirs", 0),
            line("HTTP/1.1: nginx, a file", "HTTP/1.1", "nginx, a static file", "theirs", 1),
            line("HTTP/1.1: Unleash Edge", "HTTP/1.1", "Unleash Edge, one toggle", "theirs", 2),
            line("gRPC: Tidegate", "gRPC", "bare hyper", "ours", 3),
            line("gRPC: bare hyper", "gRPC", "bare hyper", "theirs", 3),
        ],
    }
}

fn writes(compare: &Value) -> Lines {
    let line = |name: &str, tail: &str, side: &str, colour| {
        let tail = format!(" clients, {tail}");
        series(name, side == "theirs", colour, rates(compare, "compare-and-set writes, ", &tail, "etcd", side))
    };
    let [alone, awake, busy] = CpuState::ALL.map(CpuState::name);
    Lines {
        title: "Compare-and-set writes, durable on a majority of three nodes",
        source: source(compare, "compare.json"),
        x: Axis { label: "clients, each with one write at a time", kind: Kind::Log },
        y: Axis { label: "writes a second", kind: Kind::Linear },
        series: vec![
            line("Tidegate", alone, "ours", 0),
            line("etcd", alone, "theirs", 0),
            line("Tidegate, awake", awake, "ours", 1),
            line("etcd, awake", awake, "theirs", 1),
            line("Tidegate, busy processes", busy, "ours", 3),
            line("etcd, busy processes", busy, "theirs", 3),
        ],
    }
}

/// The points of the catalogs that differ only in their number of releases.
fn by_releases(micro: &Value, figure: impl Fn(&Value) -> Option<f64>) -> Vec<(f64, f64)> {
    let point = |catalog: &Value| {
        let releases = catalog["catalog"].as_str()?.strip_prefix("releases ")?.parse().ok()?;
        Some((releases, figure(catalog)?))
    };
    items(&micro["catalogs"]).filter_map(point).collect()
}

fn decisions(micro: &Value) -> Lines {
    let classes = ["offer", "nothing new", "held", "not in phase", "paused", "override", "unregistered"];
    let line = |(colour, class): (usize, &str)| {
        series(class, false, colour, by_releases(micro, |catalog| catalog["decision_ns"][class]["least"].as_f64()))
    };
    Lines {
        title: "One decision, by outcome",
        source: source(micro, "micro.json"),
        x: RELEASES,
        y: Axis { label: "nanoseconds, fastest slice", kind: Kind::Linear },
        series: classes.into_iter().enumerate().map(line).collect(),
    }
}

fn compilation(micro: &Value) -> Lines {
    let kinds = ["publish", "pause or resume", "device", "hold", "override"];
    let us = |catalog: &Value, kind: &str| catalog["compile_change_ns"][kind]["median"].as_f64().map(|ns| ns / 1e3);
    let line = |(colour, kind): (usize, &str)| series(kind, false, colour, by_releases(micro, |catalog| us(catalog, kind)));
    Lines {
        title: "Compiling one change into the next snapshot",
        source: source(micro, "micro.json"),
        x: RELEASES,
        y: Axis { label: "microseconds, median", kind: Kind::Linear },
        series: kinds.into_iter().enumerate().map(line).collect(),
    }
}

fn freshness(freshness: &Value, compare: &Value) -> Spans {
    let edges = freshness["edges"].as_f64().unwrap_or_default();
    let beside = items(&compare["compared"]).find(|one| one["what"] == "propagation").unwrap_or(&Value::Null);
    let rows = [
        row("a pause: all 3 nodes refuse", &freshness["nodes"]["everywhere"]),
        row(&format!("a pause: {} edges have it", number(edges)), &freshness["edges_in_one_process"]["everywhere"]),
        row("a pause: an edge process refuses", &freshness["edge_processes"]),
        row("beside etcd: all 3 nodes refuse", &beside["ours"]),
        row("etcd: 3 watchers have a put", &beside["theirs"]),
    ];
    let bound = freshness["bound_ms"].as_f64().unwrap_or(5_000.0);
    Spans {
        title: "Propagation latency, from the acknowledgement of a change",
        source: source(freshness, "freshness.json, compare.json"),
        label: "milliseconds",
        bound: (bound, "staleness bound".to_owned()),
        rows: rows.into_iter().flatten().collect(),
    }
}

/// A row, if its latencies exist and are positive.
fn row(name: &str, times: &Value) -> Option<Row> {
    let of = |field: &str| times[field].as_str()?.parse::<f64>().ok().filter(|ms| *ms > 0.0);
    let count = times["count"].as_u64()?;
    Some(Row { name: format!("{name} ({count})"), p50: of("p50_ms")?, p99: of("p99_ms")?, max: of("max_ms")? })
}

/// Points over the objects of a catalog on one axis of `cost`.
fn by_objects(cost: &Value, axis: &str, figure: impl Fn(&Value) -> Option<f64>) -> Vec<(f64, f64)> {
    let found = items(&cost["axes"]).find(|one| one["axis"] == axis).unwrap_or(&Value::Null);
    items(&found["points"]).filter_map(|point| Some((point["objects"].as_f64()?, figure(point)?))).collect()
}

fn bytes(cost: &Value) -> Lines {
    let records = "device records";
    let change = |(colour, kind): (usize, &&str)| {
        let name = format!("one change: {kind}");
        series(&name, false, colour, by_objects(cost, records, |point| point["change_bytes"]["to_edge"][*kind].as_f64()))
    };
    let whole = |axis| by_objects(cost, axis, |point| point["catalog_to_edge_bytes"].as_f64());
    let mut all: Vec<Series> = crate::cost::KINDS.iter().enumerate().map(change).collect();
    all.push(series("full sync: device records", false, 4, whole(records)));
    all.push(series("full sync: releases", false, 5, whole("releases")));
    Lines {
        title: "Bytes sent to an edge",
        source: source(cost, "cost.json"),
        x: OBJECTS,
        y: Axis { label: "bytes", kind: Kind::Log },
        series: all,
    }
}

fn start(cost: &Value) -> Lines {
    let line = |name: &str, colour, axis: &str, field: &str| {
        series(name, axis == "releases", colour, by_objects(cost, axis, |point| point["ready_ms"][field].as_f64()))
    };
    let cases = [
        ("one node of three", "one_node"),
        ("all three nodes", "all_nodes"),
        ("edge without cache", "edge_with_nothing"),
        ("edge with cache", "edge_with_its_copy"),
    ];
    let records = cases.iter().enumerate().map(|(colour, (name, field))| line(name, colour, "device records", field));
    let releases =
        cases.iter().enumerate().map(|(colour, (name, field))| line(&format!("{name}, releases"), colour, "releases", field));
    Lines {
        title: "Startup time, by device records and by releases",
        source: source(cost, "cost.json"),
        x: OBJECTS,
        y: Axis { label: "milliseconds", kind: Kind::Log },
        series: records.chain(releases).collect(),
    }
}

/// The throughput of one side, for the rows whose name is `head`, a number, and `tail`.
fn rates(compare: &Value, head: &str, tail: &str, peer: &str, side: &str) -> Vec<(f64, f64)> {
    let point = |one: &Value| {
        let count = one["what"].as_str()?.strip_prefix(head)?.strip_suffix(tail)?.parse().ok()?;
        Some((count, one[side]["per_second"].as_f64()?))
    };
    items(&compare["compared"]).filter(|one| one["peer"] == peer).filter_map(point).collect()
}

fn series(name: &str, is_peer: bool, colour: usize, points: Vec<(f64, f64)>) -> Series {
    Series { name: name.to_owned(), is_peer, colour, points }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The caption with the machine and the results file.
fn source(results: &Value, files: &str) -> String {
    let machine = &results["machine"];
    let processor = machine["cpu"].as_str().or(machine["processor"].as_str()).unwrap_or("an unknown processor");
    let cores = machine["cores"].as_u64().unwrap_or_default();
    let kib = machine["memory"].as_str().and_then(|memory| memory.split(' ').next()?.parse::<u64>().ok()).unwrap_or_default();
    let gb = kib * 1_024 / 1_000_000_000;
    format!("{processor}, {cores} cores, {gb} GB; bench/results/{files}")
}
