//! Feeds for several platforms, in and out.

use tidegate_model::{Command, Verb};

use super::super::xml::{self, SPARKLE};
use super::cluster::{Cluster, day, feed, item, phased};
use crate::Source;

fn enclosure(name: &str, attributes: &str) -> String {
    format!("<enclosure url=\"https://x.example/{name}\" length=\"1002.0\" {attributes}/>")
}

fn version_2(elements: &[&str]) -> String {
    format!("<item><sparkle:version>2.0</sparkle:version>{}</item>", elements.concat())
}

/// A line for each exported enclosure, with what clients select and verify it by.
fn enclosures(cluster: &Cluster) -> Vec<String> {
    let text = cluster.export(day(0)).xml;
    let document = xml::parse("", &text).unwrap();
    let line = |file: roxmltree::Node<'_, '_>| {
        let element = |name| file.parent()?.children().find(|node| xml::is_sparkle(*node, name))?.text();
        let attributes = ["os", "dsaSignature", "installerArguments", "deltaFrom"].map(|name| file.attribute((SPARKLE, name)));
        let own =
            [file.attribute("url").unwrap().rsplit('/').next(), element("hardwareRequirements"), element("minimumSystemVersion")];
        own.into_iter().chain(attributes).flatten().collect::<Vec<_>>().join(" ")
    };
    document.descendants().filter(|node| xml::is_plain(*node, "enclosure")).map(line).collect()
}

#[test]
fn the_items_of_one_version_keep_their_own_files_and_requirements() {
    let minimum = |version| format!("<sparkle:minimumSystemVersion>{version}</sparkle:minimumSystemVersion>");
    let deltas = format!("<sparkle:deltas>{}</sparkle:deltas>", enclosure("arm.delta", "sparkle:deltaFrom=\"1.0\""));
    let items = [
        version_2(&[
            &minimum("6.1"),
            &enclosure("any/a.exe", "sparkle:os=\"windows\" sparkle:dsaSignature=\"MC0C\n AQ==\""),
            &enclosure("arm/a.exe", "sparkle:os=\"windows-arm64\" sparkle:installerArguments=\"/S /D=x\""),
        ]),
        version_2(&["<sparkle:hardwareRequirements>arm64</sparkle:hardwareRequirements>", &enclosure("arm.zip", ""), &deltas]),
        version_2(&[&minimum("10.15"), &enclosure("intel.zip", "")]),
        item("1.0", "<sparkle:dsaSignature>MCwC</sparkle:dsaSignature>"),
    ];
    let expected = [
        "arm.zip arm64 macos",
        "arm.delta macos 1.0",
        "a.exe 6.1 windows-arm64 /S /D=x",
        "a.exe 6.1 windows MC0CAQ==",
        "intel.zip 10.15",
        "App-1.0.zip MCwC",
    ];
    let mut text = feed(&items);
    for _ in 0..2 {
        let mut cluster = Cluster::new();
        cluster.import(&text, day(0)).unwrap();
        assert_eq!(enclosures(&cluster), expected);
        text = cluster.export(day(0)).xml;
        assert!(text.contains("intel.zip\" length=\"1002\""), "{text}");
    }
}

#[test]
fn what_changes_meaning_or_is_lost_has_a_warning() {
    let items = [
        item("2.0", "<guid>7</guid>"),
        version_2(&[&phased("86400"), &enclosure("a.exe", "sparkle:os=\"windows\" md5=\"1\"")]),
        item(
            "1.5",
            "<sparkle:minimumSystemVersion>12</sparkle:minimumSystemVersion>\
             <sparkle:maximumSystemVersion>9</sparkle:maximumSystemVersion>",
        ),
        item("1.0", "<sparkle:criticalUpdate>false</sparkle:criticalUpdate>"),
    ];
    let mut cluster = Cluster::new();
    let warnings = cluster.import(&feed(&items), day(0)).unwrap().warnings.join("\n");
    assert_eq!(enclosures(&cluster), ["App-2.0.zip", "App-1.0.zip"]);
    for part in ["must have the same phasing", "not imported: enclosure/@md5, item/guid", "\"false\" is ignored"] {
        assert!(warnings.contains(part), "{warnings}");
    }
}

#[test]
fn only_files_that_clients_can_install_are_listed() {
    let (sha256, mut cluster) = ("ab".repeat(32), Cluster::new());
    let old = item("1.0", "").replace(" length", &format!(" tidegate:sha256=\"{sha256}\" length"));
    cluster.import(&feed(&[old]), day(0)).unwrap();
    let delta = format!("macos-x64, base_sha256: {sha256}");
    let files = [
        ("a.exe.blockmap", "win-x64"),
        ("a.exe", "win-x64-nsis, signature: MEUCIQ=="),
        ("a.msi", "win-x64-msi"),
        ("intel.zip", "macos-x64"),
        ("arm.zip", "darwin-arm64"),
        ("intel.zip.from-abababababab", &delta),
        ("_2.intel.zip.from-abababababab", &delta),
    ];
    let own = "cd".repeat(32);
    let files = files.map(|(name, rest)| {
        format!("{{name: {name}, size: 1, sha256: {own}, url: 'https://x.example/{name}', platform: {rest}}}")
    });
    let text = format!(
        "{{kind: bundle, id: b, product: app, version: '2.0', artifacts: [{}]}}\n---\n\
         {{kind: release, id: r, product: app, cohort: stable, bundle: b, version: '2.0'}}",
        files.join(", ")
    );
    let documents = crate::parse(&[Source { name: String::new(), text }]).unwrap();
    cluster.run(Command::Apply(documents.into_iter().map(|document| document.value).collect()), day(0)).unwrap();
    cluster.verb("r", Verb::Publish { supersede: false, insert_unphased: false }, day(0));
    cluster.verb("r", Verb::Complete, day(0));
    assert_eq!(enclosures(&cluster), ["arm.zip arm64 macos", "intel.zip macos", "a.exe windows-x64 MEUCIQ==", "App-1.0.zip"]);
}
