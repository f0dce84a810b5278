//! `cost`: network, disk, CPU and memory usage and startup time, by catalog size.
//!
//! Start with [`run`]. A [`Point`] holds the measurements at one size. A busy machine affects the times, but not the byte counts.

mod catalog;
mod changes;
mod disk;
mod edge;
mod idle;
mod point;
mod ready;
mod start;
mod tables;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;

use crate::binary_size::Size;
use crate::cost::catalog::Axis;
pub use crate::cost::catalog::documents;
pub use crate::cost::changes::KINDS;
pub use crate::cost::edge::MeteredEdge;
use crate::cost::point::Point;
use crate::{binary_size, machine, table};

/// Frequent snapshots, so that nodes start from a snapshot at every size, as in a long-running cluster.
const SETTINGS: &str = "storage.snapshot_entries = 32\nstorage.log_entries_kept = 64";
/// A write of half a megabyte may wait for a snapshot.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Options of `cost`.
#[derive(clap::Args)]
pub struct Arguments {
    /// Numbers of device records to measure, in ascending order.
    #[arg(long, value_delimiter = ',', default_values_t = [0, 1_000, 10_000, 100_000])]
    devices: Vec<usize>,
    /// Numbers of releases, in a catalog without device records.
    #[arg(long, value_delimiter = ',', default_values_t = [6, 100, 1_000, 10_000])]
    releases: Vec<usize>,
    /// How long to measure the idle cluster, in seconds.
    #[arg(long, default_value_t = 20)]
    idle_s: u64,
    /// Also write the results to this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// The duration and repetitions at each size.
#[derive(Clone, Copy, Debug)]
struct Plan {
    /// How long the idle cluster is measured.
    idle: Duration,
    /// Changes of each kind.
    rounds: usize,
    /// Restarts of each kind. The median is reported.
    starts: usize,
}

/// All results.
pub struct Cost {
    binary: Size,
    axes: Vec<(Axis, Vec<Point>)>,
}

/// Measures and prints. Fails if the traffic of a change grows with the catalog.
pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    tidegate_harness::binary::build(false)?;
    let machine = machine::describe();
    table::print_line(format!("measured on {machine}"));
    let plan = Plan { idle: Duration::from_secs(arguments.idle_s), rounds: 8, starts: 3 };
    let cost = measure(&[(Axis::Devices, &arguments.devices), (Axis::Releases, &arguments.releases)], plan).await?;
    cost.print();
    if let Some(file) = &arguments.json {
        let mut figures = json!({"machine": machine});
        figures.as_object_mut().context("expected a JSON object")?.extend(cost.json().as_object().cloned().unwrap_or_default());
        std::fs::write(file, format!("{figures:#}\n")).with_context(|| format!("cannot write {}", file.display()))?;
    }
    cost.check_growth()
}

/// The short form: two sizes and five idle seconds. The product must already be built.
pub async fn short() -> anyhow::Result<Cost> {
    let plan = Plan { idle: Duration::from_secs(5), rounds: 6, starts: 1 };
    measure(&[(Axis::Devices, &[0, 10_000])], plan).await
}

async fn measure(axes: &[(Axis, &[usize])], plan: Plan) -> anyhow::Result<Cost> {
    let mut measured = Vec::new();
    for (axis, sizes) in axes.iter().filter(|(_, sizes)| !sizes.is_empty()) {
        ensure!(sizes.is_sorted(), "sizes of {} must be ascending: {sizes:?}", axis.name());
        let mut cluster = Cluster::start_direct(3, SETTINGS).await;
        let client = fleet::client(&cluster, &[0, 1, 2], WRITE_TIMEOUT);
        catalog::create(&client).await?;
        let (mut points, mut from) = (Vec::new(), 0);
        for &size in *sizes {
            table::print_line(format!("{} {size}", axis.name()));
            points.push(point::measure(&mut cluster, &client, *axis, from, size, plan).await?);
            from = size;
        }
        measured.push((*axis, points));
    }
    Ok(Cost { binary: binary_size::size(tidegate_harness::binary::path())?, axes: measured })
}

impl Cost {
    /// Prints the tables.
    pub fn print(&self) {
        tables::print(&self.binary, &self.axes);
    }

    /// The results as JSON.
    pub fn json(&self) -> Value {
        let axis = |(axis, points): &(Axis, Vec<Point>)| json!({"axis": axis.name(), "points": points.iter().map(Point::json).collect::<Vec<_>>()});
        json!({
            "program_bytes": {"file": self.binary.file, "loaded": self.binary.loaded},
            "axes": self.axes.iter().map(axis).collect::<Vec<_>>(),
        })
    }

    /// Fails if a kind of change sends over 10% more bytes in the largest catalog than in the smallest. The margin allows for
    /// numbers with more digits.
    pub fn check_growth(&self) -> anyhow::Result<()> {
        for (axis, points) in &self.axes {
            let (Some(first), Some(last)) = (points.first(), points.last()) else { continue };
            for (i, kind) in KINDS.iter().enumerate() {
                let (small, large) = (first.changes.down[i], last.changes.down[i]);
                ensure!(
                    large <= small * 1.1,
                    "{kind}: {large:.0} bytes with {} {}, {small:.0} with {}",
                    last.size,
                    axis.name(),
                    first.size
                );
            }
        }
        Ok(())
    }
}
