//! The phone guide at the size of LineageOS, with phones that follow the updater's rules.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::http::Device;
use tidegate_harness::wait;

const GUIDE: &str = include_str!("../../../docs/guide/updaters/phones.md");
const MODELS: usize = 598;
/// Phones leave the factory with the first.
const BUILDS: [&str; 5] = ["20260105", "20260112", "20260119", "20260126", "20260202"];
/// The first two models have this many phones, and the others one.
const POPULAR_PHONES: usize = 30;
const CANARIES: usize = 10;
/// No phone of the first model boots the build of this week.
const BROKEN_WEEK: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(180);

fn file_name(model: &str, week: usize, is_incremental: bool) -> String {
    let source = if is_incremental { format!("-from-{}", BUILDS[week - 1]) } else { String::new() };
    format!("lineage-23.2-{}-nightly-{model}{source}.zip", BUILDS[week])
}

fn built_at(week: usize) -> usize {
    1_767_571_200 + week * 7 * 24 * 3_600
}

/// Writes the full and the incremental package of each model into a folder named after the build, and returns their paths.
pub fn build(folder: &Path, models: &[impl AsRef<str>], week: usize) -> Vec<String> {
    let folder = folder.join(BUILDS[week]);
    std::fs::create_dir(&folder).unwrap();
    let package = |model: &str, is_incremental| {
        let path = folder.join(file_name(model, week, is_incremental));
        let mut zip = zip::ZipWriter::new(std::fs::File::create(&path).unwrap());
        zip.start_file("META-INF/com/android/metadata", zip::write::SimpleFileOptions::default()).unwrap();
        writeln!(zip, "pre-device={model}\npost-build-incremental={}\npost-timestamp={}", BUILDS[week], built_at(week)).unwrap();
        if is_incremental {
            writeln!(zip, "pre-build-incremental={}", BUILDS[week - 1]).unwrap();
        }
        zip.finish().unwrap();
        path.display().to_string()
    };
    models.iter().flat_map(|model| [false, true].map(|is_incremental| package(model.as_ref(), is_incremental))).collect()
}

struct Phone<'m> {
    model: &'m str,
    key: String,
    week: usize,
    is_bricked: bool,
}

impl Phone<'_> {
    /// The week of the build that it installs. Panics if any listed package is one that it would reject.
    async fn check(&self, connection: &mut Device) -> Option<usize> {
        let url = GUIDE.split_once("lineage.updater.uri=https://updates.example").unwrap().1.lines().next().unwrap();
        let values = [("{device}", self.model), ("{type}", "nightly"), ("{incr}", BUILDS[self.week]), ("{key}", &self.key)];
        let url = values.iter().fold(url.to_owned(), |url, (placeholder, value)| url.replace(placeholder, value));
        let response = connection.get(&url, TIMEOUT).await.unwrap();
        let listed = response.body.as_array().unwrap_or_else(|| panic!("{url}: {}", response.body));
        let first = listed.first()?;
        let week = (self.week + 1..BUILDS.len()).find(|week| first["datetime"] == built_at(*week)).expect("the build is newer");
        let kinds = [true, false].into_iter().filter(|is_incremental| !is_incremental || week == self.week + 1);
        let expected = Vec::from_iter(kinds.map(|is_incremental| file_name(self.model, week, is_incremental)));
        assert_eq!(Vec::from_iter(listed.iter().map(|entry| entry["files"][0]["filename"].as_str().unwrap())), expected, "{url}");
        assert!(listed.iter().all(|entry| entry["type"] == "nightly" && entry["version"] == "23.2"), "{listed:?}");
        Some(week)
    }
}

/// Lets each phone check and install. Returns whether all but those of `broken` run the build of the week.
async fn round(cluster: &Cluster, phones: &mut [Phone<'_>], week: usize, broken: &str) -> bool {
    let mut connection = cluster.device(0);
    for phone in phones.iter_mut().filter(|phone| !phone.is_bricked) {
        if let Some(week) = phone.check(&mut connection).await {
            (phone.week, phone.is_bricked) = (week, week == BROKEN_WEEK && phone.model == broken);
        }
    }
    phones.iter().all(|phone| phone.week == week || week >= BROKEN_WEEK && phone.model == broken)
}

#[tokio::test(flavor = "multi_thread")]
async fn four_weekly_builds_reach_all_models_but_the_one_that_breaks() {
    let cluster = Cluster::start(1).await;
    cluster.apply("{kind: product, id: os, version_scheme: natural, default_cohort: stable, allow_unregistered: true, poll_interval: 1s, protocols: [lineageos]}\n---\n{kind: cohort, id: stable, product: os}").await;
    // As among real models, one name begins another.
    let models = Vec::from_iter((1..=MODELS).map(|number| format!("a{number}")));
    let owners = models.iter().enumerate().flat_map(|(index, model)| vec![model; if index < 2 { POPULAR_PHONES } else { 1 }]);
    let phones =
        owners.enumerate().map(|(number, model)| Phone { model, key: format!("phone-{number}"), week: 0, is_bricked: false });
    let (phones, broken) = (tokio::sync::Mutex::new(Vec::from_iter(phones)), models[0].as_str());
    for (week, version) in BUILDS.iter().enumerate().skip(1) {
        let files = build(cluster.folder.path(), &models, week);
        let flags = ["deploy", "--product=os", "--bake=1s", "--no-wait", "--yes"];
        let (code, _, errors) = cluster.try_run(&Vec::from_iter(flags.into_iter().chain(files.iter().map(String::as_str)))).await;
        assert_eq!(code, Some(0), "{errors}");
        let all_have_it = || async { round(&cluster, &mut phones.lock().await, week, broken).await.then_some(()) };
        wait::until(&format!("the phones run {version}"), TIMEOUT, all_have_it).await;
        let only_one_stops = || async {
            round(&cluster, &mut phones.lock().await, week, broken).await;
            let all: Value = serde_json::from_str(&cluster.run(&["rollout", "list", "--product=os", "-o=json"]).await).unwrap();
            let stopped = all.as_array().unwrap().iter().filter(|it| it["status"]["state"] == "HELD" || it["state"] == "PAUSED");
            Some(Vec::from_iter(stopped.map(|it| it["cohort"].clone()))).filter(|stopped| !stopped.is_empty())
        };
        if week == BROKEN_WEEK {
            assert_eq!(wait::until("the gate stops the build", TIMEOUT, only_one_stops).await, [format!("stable:{broken}")]);
        }
    }
    let bricked = phones.lock().await.iter().filter(|phone| phone.is_bricked).count();
    assert!((1..=CANARIES).contains(&bricked), "{bricked} phones are bricked");
}
