//! `slow-fleets`: measures the built-in policy, without any option, against its targets on the typical fleets of `tidegate-simulator`.

use std::time::Instant;

use anyhow::Context as _;
use tidegate_machine::built_in::{self, DEFAULT_BAKE};
use tidegate_model::ReleaseId;
use tidegate_simulator::slow_targets::{Release, SIZES};
use tidegate_simulator::targets::Figure;
use tidegate_simulator::{Kind, play_seeds};

use crate::table;

/// Fleets above this size get `--large-runs`.
const SMALL_FLEET_MAX: u64 = 3_000;

/// Options of `slow-fleets`.
#[derive(clap::Args)]
pub struct Arguments {
    /// The fleets [default: all].
    #[arg(long, value_delimiter = ',', value_parser = |name: &str| Kind::parse(name).ok_or("no such fleet"))]
    fleets: Vec<Kind>,
    /// The releases [default: all].
    #[arg(long, value_delimiter = ',', value_parser = |name: &str| Release::parse(name).ok_or("no such release"))]
    releases: Vec<Release>,
    /// Numbers of active devices.
    #[arg(long, value_delimiter = ',', default_values_t = SIZES, value_parser = clap::value_parser!(u64).range(1..))]
    sizes: Vec<u64>,
    /// Seeds for each cell of up to 3,000 devices.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// Seeds for each larger cell.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    large_runs: u64,
    /// Simulate a product's first release: the cluster has no reports on an earlier one.
    #[arg(long)]
    no_history: bool,
    /// The first seed. Tune the controller only with seeds below 100,000.
    #[arg(long, default_value_t = 1_000_000)]
    seed: u64,
}

/// Prints a table for each size.
pub fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let policy = built_in::gated(DEFAULT_BAKE).of(ReleaseId::new("simulated")?);
    let fleets = if arguments.fleets.is_empty() { &Kind::ALL[..] } else { &arguments.fleets[..] };
    let releases = if arguments.releases.is_empty() { &Release::ALL[..] } else { &arguments.releases[..] };
    for &devices in &arguments.sizes {
        let releases: Vec<_> =
            releases.iter().filter(|release| fleets.iter().any(|kind| release.applies_to(*kind, devices))).collect();
        let runs = if devices > SMALL_FLEET_MAX { arguments.large_runs } else { arguments.runs };
        let measure = |kind: Kind, release: Release| -> anyhow::Result<String> {
            if !release.applies_to(kind, devices) {
                return Ok("-".to_owned());
            }
            let (name, began) = (format!("{}, {devices} {}", release.as_str(), kind.as_str()), Instant::now());
            let mut run = release.run(&policy, kind, devices, arguments.seed);
            run.fleet.habits.has_history = !arguments.no_history;
            let cell = Figure::cell(&release.figures(kind, devices, &play_seeds(&run, runs).context(name.clone())?));
            eprintln!("{name}: {cell} ({runs} runs in {:.1?})", began.elapsed());
            Ok(cell)
        };
        let row = |kind: &Kind| {
            let cells = releases.iter().map(|release| measure(*kind, **release));
            std::iter::once(Ok(kind.as_str().to_owned())).chain(cells).collect()
        };
        let rows: Vec<Vec<String>> = fleets.iter().map(row).collect::<anyhow::Result<_>>()?;
        let header: Vec<&str> = std::iter::once("fleet").chain(releases.iter().map(|release| release.as_str())).collect();
        table::print(&format!("{devices} devices, {runs} seeds (harm in 95 of 100 runs, median time)"), &header, &rows);
    }
    Ok(())
}
