//! Feeds that are refused, with line, field, value and rule; none makes the import panic or grow.

use proptest::prelude::*;

use tidegate_model::{Command, Spec};

use super::super::{Target, import};
use super::cluster::{Cluster, Host, day, feed, host, item, target};
use crate::Source;

fn refused(text: &str) -> String {
    Cluster::new().plan(text, day(0)).unwrap_err()
}

#[test]
fn errors_name_line_item_field_value_and_rule() {
    let of = |rest: &str| format!("<item><sparkle:version>2.0</sparkle:version>{rest}</item>");
    for (item, expected) in [
        (item("abc", ""), "appcast.xml:4:1: item abc: sparkle:version: \"abc\" must be 1 to 16 numbers joined by dots"),
        (item("1.2b3", ""), "appcast.xml:4:1: item 1.2b3: sparkle:version: \"1.2b3\" must be 1 to 16 numbers joined by dots"),
        ("<item><title>x</title></item>".to_owned(), "appcast.xml:4:1: item[0]: sparkle:version: is required to order the items"),
        (of(""), "appcast.xml:4:1: item 2.0: enclosure: is required unless the item has a link"),
        (
            of("<enclosure length=\"1\"/>"),
            "appcast.xml:4:45: item 2.0: enclosure.url: must be a URL of 1 to 2048 bytes with an ASCII host and without control characters",
        ),
        (
            of("<enclosure url=\"App 2.zip\"/>"),
            "appcast.xml:4:45: item 2.0: enclosure.url: \"App 2.zip\" must be an absolute URL: a relative one needs the URL of the feed (--feed-url)",
        ),
        (
            of("<link>notes/2.html</link>"),
            "appcast.xml:4:45: item 2.0: link: \"notes/2.html\" must be an absolute URL: a relative one needs the URL of the feed (--feed-url)",
        ),
        (
            item("2.0", "<sparkle:minimumSystemVersion>Catalina</sparkle:minimumSystemVersion>"),
            "appcast.xml:4:45: item 2.0: sparkle:minimumSystemVersion: \"Catalina\" must be 1 to 16 numbers joined by dots",
        ),
        (
            item("2.0", "<sparkle:hardwareRequirements>abacus</sparkle:hardwareRequirements>"),
            "appcast.xml:4:45: item 2.0: sparkle:hardwareRequirements: \"abacus\" must be arm64",
        ),
    ] {
        // Alone it refuses the feed; beside another item it costs only itself.
        assert_eq!(refused(&feed(std::slice::from_ref(&item))), expected);
        let plan = Cluster::new().plan(&feed(&[item, self::item("1.0", "")]), day(0)).unwrap();
        assert!(
            plan.warnings[0].starts_with("line 4: item") && plan.warnings[0].contains("is left out: "),
            "{:?}",
            plan.warnings
        );
        assert!(plan.summary.contains(&"new release 1.0: offered".to_owned()), "{:?}", plan.summary);
    }
}

#[test]
fn of_two_items_with_one_version_the_first_counts() {
    let warnings = |items: &[String]| {
        let mut cluster = Cluster::new();
        let plan = cluster.import(&feed(items), day(0)).unwrap();
        assert_eq!(cluster.offered(&Host { os: Some("12"), ..host("1.0") }, day(1)).as_deref(), Some("2.0"));
        plan.warnings[0].clone()
    };
    let os = "<sparkle:minimumSystemVersion>13</sparkle:minimumSystemVersion>";
    assert_eq!(
        warnings(&[item("2.0", ""), item("2.0", os)]),
        "line 5: item 2.0 is left out: sparkle:version: \"2.0\" must occur only once in a channel: the first item is used"
    );
    assert_eq!(
        warnings(&[item("2.0", ""), item("2", os)]),
        "line 5: item 2 is left out: sparkle:version: \"2\" must differ from 2.0, which is the same version"
    );
    let other_build = item("2.0", "<sparkle:channel>beta</sparkle:channel>").replace("App-", "Other-");
    assert_eq!(
        warnings(&[other_build, item("2.0", "")]),
        "line 4: item 2.0 is left out: sparkle:version: \"2.0\" must be the same build in each channel: its enclosures differ"
    );
}

#[test]
fn all_errors_are_reported_at_once() {
    let errors = refused(&feed(&[item("a", ""), item("b", "")]));
    assert_eq!(errors.lines().count(), 2, "{errors}");
}

#[test]
fn a_feed_without_items_says_so() {
    let mut cluster = Cluster::new();
    assert!(cluster.plan(&feed(&[]), day(0)).unwrap().has_no_items);
    assert!(!cluster.import(&feed(&[item("2.0", "")]), day(0)).unwrap().has_no_items);
    assert!(cluster.plan(&feed(&[]), day(0)).unwrap().has_no_items);
    // Other channels alone stop the default one too.
    let beta = feed(&[item("3.0", "<sparkle:channel>beta</sparkle:channel>")]);
    assert!(cluster.plan(&beta, day(0)).unwrap().has_no_items);
    assert!(!Cluster::new().plan(&beta, day(0)).unwrap().has_no_items);
}

#[test]
fn relative_addresses_are_those_of_the_feed() {
    let item = "<item><sparkle:version>2.0</sparkle:version><sparkle:releaseNotesLink>2.html</sparkle:releaseNotesLink>\
                <enclosure url=\"files/App 2.zip\" length=\"1 MB\"/></item>";
    let source = Source { name: "appcast.xml".to_owned(), text: feed(&[item.to_owned()]) };
    let target = Target { feed_url: Some("https://x.example/mac/appcast.xml".to_owned()), ..target() };
    let plan = import(&source, &target, &[], day(0)).unwrap();
    assert!(plan.warnings[0].contains("\"1 MB\" is not an integer and is treated as 0"), "{:?}", plan.warnings);
    let Some(Command::Apply(documents)) = plan.commands.first() else { panic!("{:?}", plan.commands) };
    let url = documents.iter().find_map(|document| match &document.spec {
        Spec::Bundle(bundle) => bundle.artifacts[0].url.clone(),
        _ => None,
    });
    assert_eq!(url.as_deref(), Some("https://x.example/mac/files/App%202.zip"));
    let notes = documents.iter().find_map(|document| match &document.spec {
        Spec::Release(release) => Some(release.notes.clone()),
        _ => None,
    });
    assert_eq!(notes.as_deref(), Some("Release notes: https://x.example/mac/2.html"));
    let target = Target { feed_url: Some("x.example".to_owned()), ..target };
    assert!(import(&source, &target, &[], day(0)).unwrap_err()[0].to_string().contains("feed-url"));
}

#[test]
fn other_documents_are_rejected() {
    for (text, expected) in [
        ("", "must be XML"),
        ("{\"items\": []}", "must be XML"),
        ("<rss><channel></rss>", "appcast.xml:1:15: must be XML"),
        ("<html/>", "appcast.xml:1:1: \"html\" must be an rss element with a channel in it"),
        ("<rss/>", "must be an rss element with a channel in it"),
        ("<rss><channel><item><sparkle:version>1</sparkle:version></item></channel></rss>", "must be XML"),
    ] {
        let error = refused(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn entities_are_refused_before_they_grow() {
    let bomb = "<!DOCTYPE rss [<!ENTITY a \"aaaaaaaaaa\"><!ENTITY b \"&a;&a;&a;&a;&a;&a;&a;&a;\">]>\n<rss><channel><title>&b;</title></channel></rss>";
    assert_eq!(refused(bomb), "appcast.xml:1:1: must have no document type: it could define entities");
    let external = "<!DOCTYPE rss SYSTEM \"file:///etc/passwd\"><rss/>";
    assert!(refused(external).contains("no document type"));
    assert!(refused("<rss><channel>&nbsp;</channel></rss>").contains("must be XML"));
}

#[test]
fn depth_and_size_are_bounded() {
    let deep = "<a>".repeat(200_000);
    assert!(refused(&deep).contains("must be XML"));
    let deep = format!("{}{}", "<a>".repeat(100_000), "</a>".repeat(100_000));
    assert!(refused(&deep).contains("must be an rss element"));
    let many: Vec<String> = (1..=10_001).map(|n| item(&n.to_string(), "")).collect();
    assert!(refused(&feed(&many)).contains("must have at most 10000 items"));
    let long = feed(&[item("2.0", &format!("<description>{}</description>", "x".repeat(16 * 1024 * 1024)))]);
    assert!(refused(&long).contains("must be at most 16777216"));
}

#[test]
fn texts_that_are_too_long_to_keep_are_left_out_with_a_warning() {
    let more = format!("<title>{}</title><description>{}</description>", "t".repeat(600), "d".repeat(5_000));
    let plan = Cluster::new().plan(&feed(&[item("2.0", &more)]), day(0)).unwrap();
    assert_eq!(
        plan.warnings[..2],
        [
            "line 4: item 2.0: Title is too long for notes and left out".to_owned(),
            "line 4: item 2.0: description is too long for notes and left out".to_owned()
        ]
    );
}

proptest! {
    #[test]
    fn no_text_makes_the_import_panic(text in "\\PC{0,200}", more in "[<>/a-z:= \"&;]{0,80}") {
        let _ = Cluster::new().plan(&text, day(0));
        let _ = Cluster::new().plan(&feed(&[item("2.0", &more), text]), day(0));
    }

    #[test]
    fn no_value_makes_the_import_panic(version in "[0-9a-z.~ -]{0,12}", date in "\\PC{0,30}", interval in "[0-9a-z.+-]{0,25}", channel in "\\PC{0,6}") {
        let escape = |text: &str| text.replace('&', "&amp;").replace('<', "&lt;");
        let more = format!(
            "<pubDate>{}</pubDate><sparkle:phasedRolloutInterval>{interval}</sparkle:phasedRolloutInterval><sparkle:channel>{}</sparkle:channel>",
            escape(&date), escape(&channel)
        );
        let _ = Cluster::new().plan(&feed(&[item(&version, &more)]), day(0));
    }
}
