//! Compares embedded databases on the workload of the fleet store. `run.sh` runs all of it.

mod engines;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use engines::{Batch, Engine};

/// Rows that are committed together.
const BATCH_ROWS: usize = 50_000;
/// Rows that every commit of the fault tests overwrites.
const FAULT_ROWS: u64 = 20_000;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [mode, name, path, number] = &arguments[..] else { bail!("usage: load|write|verify|fill ENGINE DIRECTORY NUMBER") };
    let (path, number) = (Path::new(path), number.parse()?);
    let engine = engines::open(name, path)?;
    match mode.as_str() {
        "load" => load(&*engine, path, number),
        "write" => (1..=number).try_for_each(|round| engine.commit(&generation(round)).map(|()| println!("{round}"))),
        "verify" => verify(&*engine, number),
        "fill" => fill(&*engine, path, number),
        _ => bail!("unknown mode {mode}"),
    }
}

fn hash(value: (u64, u64)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn key(table: &str, device: u64) -> Vec<u8> {
    format!("{table}/{:016x}{:016x}", hash((device, 0)), hash((device, 1))).into_bytes()
}

fn device_row(device: u64, release: u8) -> Vec<u8> {
    let (model, region, domain, site, seen) = (device % 7, device % 12, device % 5, device % 3_000, hash((device, 2)) >> 40);
    let attributes = format!("model=model-{model},region=region-{region},os=linux-6.8,arch=x86_64,env=prod,fd=fd-{domain}");
    format!("{attributes},site=site-{site},serial=SN{device:012},runs=os-{release},seen={seen}").into_bytes()
}

/// Every device is seen once. Then each reports four events: four new ids, and an update of its attempt and its own row.
fn load(engine: &dyn Engine, path: &Path, devices: u64) -> Result<()> {
    let mut batch = Batch::new();
    let mut upsert = |key: Vec<u8>, value: Vec<u8>, exists: bool| {
        ensure!((batch.contains_key(&key) || engine.get(&key)?.is_some()) == exists, "a lookup returned the wrong result");
        batch.insert(key, value);
        if batch.len() >= BATCH_ROWS { engine.commit(&std::mem::take(&mut batch)) } else { Ok(()) }
    };
    (0..devices).try_for_each(|device| upsert(key("a/os", device), device_row(device, 1), false))?;
    let loaded = cpu_seconds()?;
    for device in 0..devices {
        for event in 10..14 {
            let id = [&b"i/os/"[..], &hash((device, event)).to_be_bytes(), &hash((event, device)).to_be_bytes()[..6]].concat();
            upsert(id, vec![0x51, 0x4c], false)?;
        }
        upsert(key("t/os-2", device), [hash((device, 3)).to_be_bytes(); 6].concat(), false)?;
        upsert(key("a/os", device), device_row(device, 2), true)?;
    }
    engine.commit(&batch)?;
    let (reported, began, mut scanned) = (cpu_seconds()?, Instant::now(), 0);
    engine.scan(&mut |key, _| {
        scanned += u64::from(key.starts_with(b"a"));
        key.starts_with(b"a")
    })?;
    ensure!(scanned == devices, "the scan found {scanned} devices");
    let (scan, elapsed) = (cpu_seconds()? - reported, began.elapsed());
    println!(
        "CPU: {loaded:.1} s devices, {:.1} s rollout, {scan:.1} s scan ({elapsed:.1?}); peak memory {} MB, disk {} MB, written {} MB",
        reported - loaded,
        proc_field("status", "VmHWM:")? / 1_000,
        disk_bytes(path)? / 1_000_000,
        proc_field("io", "wchar:")? / 1_000_000
    );
    Ok(())
}

fn generation(round: u64) -> Batch {
    (0..FAULT_ROWS).map(|device| (key("a", device), [&round.to_be_bytes()[..], &device_row(device, 1)].concat())).collect()
}

/// After a power loss, all rows must be those of one commit, and not older than the last acknowledged one.
fn verify(engine: &dyn Engine, acknowledged: u64) -> Result<()> {
    let mut found = Batch::new();
    engine.scan(&mut |key, value| found.insert(key.to_vec(), value.to_vec()).is_none())?;
    let first = found.values().next().and_then(|value| value.first_chunk()).context("no rows")?;
    let round = u64::from_be_bytes(*first);
    ensure!(round >= acknowledged, "commit {acknowledged} is lost");
    ensure!(found == generation(round), "commit {round} is incomplete");
    Ok(())
}

/// Writes until the disk is full, deletes the file `ballast` next to the database, and retries without reopening it.
fn fill(engine: &dyn Engine, path: &Path, rounds_max: u64) -> Result<()> {
    let batch = |round: u64| (round * FAULT_ROWS..(round + 1) * FAULT_ROWS).map(|n| (key("a", n), device_row(n, 1))).collect();
    let failed = (0..rounds_max).find(|round| engine.commit(&batch(*round)).is_err()).context("the disk never filled up")?;
    let reads = (0..failed * FAULT_ROWS).step_by(97).all(|device| engine.get(&key("a", device)).is_ok_and(|row| row.is_some()));
    std::fs::remove_file(path.with_file_name("ballast"))?;
    println!("reads on a full disk: {reads}; writes once there is space: {}", engine.commit(&batch(failed)).is_ok());
    // Some engines hang when they are closed after an error.
    std::process::exit(0)
}

fn cpu_seconds() -> Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let ticks = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    Ok(ticks.map(str::parse::<f64>).sum::<Result<f64, _>>()? / 100.0)
}

fn proc_field(file: &str, name: &str) -> Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/self/{file}"))?;
    let line = text.lines().find_map(|line| line.strip_prefix(name)).with_context(|| format!("no {name} in {file}"))?;
    Ok(line.split_whitespace().next().unwrap_or_default().parse()?)
}

fn disk_bytes(path: &Path) -> Result<u64> {
    if path.is_dir() {
        std::fs::read_dir(path)?.map(|entry| disk_bytes(&entry?.path())).sum()
    } else {
        Ok(path.metadata()?.len())
    }
}
