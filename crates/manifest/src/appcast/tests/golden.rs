//! What Sparkle's own tests expect of a feed, at the level of the import: G-25 to G-38 and G-40.

use tidegate_model::Timestamp;

use super::cluster::{Cluster, DATE_TEXT, Host, day, feed, host, item, phased};

const CRITICAL: &str = "<sparkle:criticalUpdate/>";

fn imported(items: &[String], now: Timestamp) -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::new();
    let plan = cluster.import(&feed(items), now).unwrap();
    // These feeds name no hashes, as hardly any does.
    let warnings = plan.warnings.into_iter().filter(|warning| !warning.starts_with("the feed names no SHA-256")).collect();
    (cluster, warnings)
}

fn groups(cluster: &Cluster, now: Timestamp) -> Vec<u8> {
    (0..7).filter(|group| cluster.offered(&Host { group: Some(*group), ..host("1.0") }, now).is_some()).collect()
}

#[test]
fn groups_open_one_interval_after_the_other() {
    // G-25, G-26
    for imported_at in [day(-5), day(0), day(1)] {
        let (cluster, warnings) = imported(&[item("2.0", &phased("86400"))], imported_at);
        assert!(warnings.is_empty(), "{warnings:?}");
        assert!(groups(&cluster, day(-3)).is_empty());
        assert_eq!(groups(&cluster, day(0)), [0]);
        assert_eq!(groups(&cluster, day(2)), [0, 1, 2]);
        assert_eq!(groups(&cluster, Timestamp::from_millis(day(2).as_millis() - 1)), [0, 1]);
        assert_eq!(groups(&cluster, day(6)), [0, 1, 2, 3, 4, 5, 6]);
    }
}

#[test]
fn a_users_own_request_passes_the_ramp() {
    // G-28
    let (cluster, _) = imported(&[item("2.0", &phased("86400"))], day(-4));
    let asking = Host { is_interactive: true, group: Some(0), ..host("1.0") };
    assert_eq!(cluster.answer(&asking, day(-3)), "OFFER_LATEST 2.0");
}

#[test]
fn a_critical_item_passes_the_ramp_even_before_its_date() {
    // G-29
    let unread = "<pubDate>some day</pubDate><sparkle:phasedRolloutInterval>1 day</sparkle:phasedRolloutInterval><sparkle:criticalUpdate/>";
    let (cluster, _) = imported(&[item("2.0", unread)], day(-4));
    assert_eq!(groups(&cluster, day(-3)), [0, 1, 2, 3, 4, 5, 6]);
    for critical in [
        CRITICAL,
        "<sparkle:tags><sparkle:criticalUpdate/></sparkle:tags>",
        // Sparkle reads only its own attributes.
        "<sparkle:criticalUpdate version=\"1.0\"/>",
    ] {
        let (cluster, _) = imported(&[item("2.0", &(phased("86400") + critical))], day(-4));
        assert_eq!(groups(&cluster, day(-3)), [0, 1, 2, 3, 4, 5, 6], "{critical}");
        assert_eq!(cluster.answer(&Host { group: Some(0), ..host("1.0") }, day(-3)), "OFFER_CRITICAL 2.0");
    }
}

#[test]
fn critical_below_a_version_is_critical_for_lower_ones_alone() {
    // G-30
    let critical = phased("86400") + "<sparkle:criticalUpdate sparkle:version=\"1.5\"/>";
    let (cluster, _) = imported(&[item("2.0", &critical)], day(-4));
    let at = |version| cluster.answer(&Host { group: Some(6), ..host(version) }, day(1));
    assert_eq!(at("1.0"), "OFFER_CRITICAL 2.0");
    assert_eq!(at("1.5"), "NOT_IN_PHASE");
    assert_eq!(at("1.6"), "NOT_IN_PHASE");
}

#[test]
fn critical_below_no_version_is_critical_for_nobody() {
    for version in ["", " ", "1.x"] {
        let critical = phased("86400") + &format!("<sparkle:criticalUpdate sparkle:version=\"{version}\"/>");
        let (cluster, warnings) = imported(&[item("2.0", &critical)], day(-4));
        assert_eq!(cluster.answer(&Host { group: Some(6), ..host("1.0") }, day(1)), "NOT_IN_PHASE", "{version:?}");
        assert!(warnings.iter().any(|warning| warning.contains("critical for nobody")), "{warnings:?}");
    }
}

#[test]
fn an_interval_without_a_date_admits_everybody_with_a_warning() {
    // G-31
    let more = "<sparkle:phasedRolloutInterval>86400</sparkle:phasedRolloutInterval>";
    let (cluster, warnings) = imported(&[item("2.0", more)], day(-4));
    assert_eq!(groups(&cluster, day(-3)), [0, 1, 2, 3, 4, 5, 6]);
    assert!(warnings.iter().any(|warning| warning.contains("without a pubDate")), "{warnings:?}");
    assert!(warnings.iter().all(|warning| warning.starts_with("line 4: item 2.0: ")), "{warnings:?}");
}

#[test]
fn an_invalid_date_or_interval_skips_only_the_phased_item() {
    // G-32, but nobody is let in by what cannot be read.
    let phased_as = |date: &str, interval: &str| {
        let interval = format!("<sparkle:phasedRolloutInterval>{interval}</sparkle:phasedRolloutInterval>");
        item("3.0", &format!("<pubDate>{date}</pubDate>{interval}"))
    };
    for (date, interval, field) in [
        (DATE_TEXT, "abc", "sparkle:phasedRolloutInterval"),
        (DATE_TEXT, "1 day", "sparkle:phasedRolloutInterval"),
        (DATE_TEXT, "-86400", "sparkle:phasedRolloutInterval"),
        (DATE_TEXT, "", "sparkle:phasedRolloutInterval"),
        ("some day", "86400", "pubDate"),
        ("05.10.2015", "86400", "pubDate"),
        ("", "86400", "pubDate"),
    ] {
        let (cluster, warnings) = imported(&[item("2.0", ""), phased_as(date, interval)], day(0));
        for days in [-1, 0, 1, 9] {
            assert_eq!(
                cluster.offered(&Host { group: Some(0), ..host("1.0") }, day(days)).as_deref(),
                Some("2.0"),
                "{date} {interval}"
            );
        }
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].starts_with(&format!("line 5: item 3.0 is left out: {field}: ")), "{warnings:?}");
    }
    for date in ["Monday, 05 October 2015 19:20:11 +0000", "Mon, 05 Oct 2015 19:20:11 UTC", "2015-10-05T19:20:11Z"] {
        let (cluster, warnings) = imported(&[phased_as(date, "86400")], day(0));
        assert_eq!((groups(&cluster, day(0)), warnings), (vec![0], Vec::new()), "{date}");
    }
}

#[test]
fn a_minimum_version_for_automatic_updates_holds_lower_ones_back() {
    // G-33
    let from_two = "<sparkle:minimumAutoupdateVersion>2.0</sparkle:minimumAutoupdateVersion>";
    let (cluster, _) = imported(&[item("3.0", from_two), item("2.0", "")], day(0));
    let at = |version| cluster.offered(&host(version), day(1)).unwrap();
    assert_eq!((at("1.0"), at("2.0"), at("2.5")), ("2.0".to_owned(), "3.0".to_owned(), "3.0".to_owned()));
    // What needs no question comes first, also for a user who asks.
    assert_eq!(cluster.offered(&Host { is_interactive: true, ..host("1.0") }, day(1)).as_deref(), Some("2.0"));
    // G-34
    let (cluster, _) = imported(&[item("3.0", from_two)], day(0));
    assert_eq!(cluster.answer(&host("1.0"), day(1)), "NEEDS_USER 3.0");
    assert_eq!(cluster.answer(&Host { is_interactive: true, ..host("1.0") }, day(1)), "OFFER_LATEST 3.0");
}

#[test]
fn a_newest_item_in_phase_leaves_the_one_before() {
    // G-36
    let (cluster, _) = imported(&[item("3.0", &phased("86400")), item("2.0", "")], day(-1));
    let at = |group, now| cluster.offered(&Host { group: Some(group), ..host("1.0") }, now).unwrap();
    assert_eq!((at(0, day(1)), at(6, day(1)), at(6, day(6))), ("3.0".to_owned(), "2.0".to_owned(), "3.0".to_owned()));
}

#[test]
fn a_channel_sees_its_own_items_and_the_default_ones() {
    // G-37
    let channel = |name: &str| format!("<sparkle:channel>{name}</sparkle:channel>");
    let items = [item("2.0", ""), item("3.0", ""), item("4.0", &channel("beta")), item("5.0", &channel("nightly"))];
    let (cluster, _) = imported(&items, day(0));
    for (channel, newest) in [(None, "3.0"), (Some("beta"), "4.0"), (Some("nightly"), "5.0"), (Some("unknown"), "3.0")] {
        assert_eq!(cluster.offered(&Host { channel, ..host("1.0") }, day(1)).as_deref(), Some(newest), "{channel:?}");
    }
    // Whoever cannot take the channel's own item is not worse off than without the channel.
    let items =
        [item("3.0", ""), item("4.0", &(channel("beta") + "<sparkle:minimumSystemVersion>12</sparkle:minimumSystemVersion>"))];
    let (cluster, _) = imported(&items, day(0));
    let old = Host { channel: Some("beta"), os: Some("11"), ..host("1.0") };
    assert_eq!(cluster.answer(&old, day(1)), "OFFER_CANDIDATE 3.0");
}

#[test]
fn an_illegal_channel_is_refused() {
    // G-38
    for name in ["be ta", "b\u{e9}ta", "", "a/b"] {
        let text = feed(&[item("2.0", &format!("<sparkle:channel>{name}</sparkle:channel>"))]);
        let error = Cluster::new().plan(&text, day(0)).unwrap_err();
        assert!(error.starts_with("appcast.xml:4:"), "{error}");
        assert!(error.contains("item 2.0: sparkle:channel") && error.contains("must be one or more of A-Z"), "{error}");
    }
}

#[test]
fn limits_of_the_operating_system_are_inclusive() {
    // G-40
    let limits = "<sparkle:minimumSystemVersion>10</sparkle:minimumSystemVersion><sparkle:maximumSystemVersion>12</sparkle:maximumSystemVersion>";
    let (cluster, _) = imported(&[item("2.0", limits)], day(0));
    let at = |os| cluster.offered(&Host { os: Some(os), ..host("1.0") }, day(1)).is_some();
    assert_eq!(["9", "10", "12", "12.0", "13"].map(at), [false, true, true, true, false]);
    let none = "<sparkle:minimumSystemVersion></sparkle:minimumSystemVersion><sparkle:maximumSystemVersion/>";
    let (cluster, _) = imported(&[item("2.0", none)], day(0));
    assert!(["9", "13"].into_iter().all(|os| cluster.offered(&Host { os: Some(os), ..host("1.0") }, day(1)).is_some()));
    assert!(cluster.offered(&host("1.0"), day(1)).is_some());
}

#[test]
fn an_informational_item_is_information_for_those_whom_it_names() {
    let info = "<link>https://x.example/</link><sparkle:informationalUpdate><sparkle:version>1.2</sparkle:version><sparkle:belowVersion>1.0</sparkle:belowVersion></sparkle:informationalUpdate>";
    let (cluster, _) = imported(&[item("2.0", info)], day(0));
    let at = |version| cluster.answer(&host(version), day(1));
    assert_eq!((at("0.9"), at("1.0"), at("1.2")), ("OFFER_INFO 2.0".into(), "OFFER_LATEST 2.0".into(), "OFFER_INFO 2.0".into()));
    let read_only = "<item><sparkle:version>2.0</sparkle:version><link>https://x.example/</link></item>".to_owned();
    let (cluster, _) = imported(&[read_only], day(0));
    assert_eq!(cluster.answer(&host("1.0"), day(1)), "OFFER_INFO 2.0");
    // Without a page to read on Sparkle installs it.
    for link in ["", "<link>mailto:a@x.example</link>"] {
        let (cluster, warnings) = imported(&[item("2.0", &format!("{link}<sparkle:informationalUpdate/>"))], day(0));
        assert_eq!(cluster.answer(&host("1.0"), day(1)), "OFFER_LATEST 2.0");
        assert!(warnings.iter().any(|warning| warning.contains("informationalUpdate is ignored")), "{warnings:?}");
    }
}

#[test]
fn a_date_alone_holds_nobody_back() {
    let (cluster, _) = imported(&[item("2.0", &format!("<pubDate>{DATE_TEXT}</pubDate>"))], day(-9));
    assert_eq!(cluster.offered(&host("1.0"), day(-8)).as_deref(), Some("2.0"));
}

#[test]
fn hardware_is_named_in_any_case() {
    let (cluster, _) = imported(&[item("2.0", "<sparkle:hardwareRequirements>ARM64</sparkle:hardwareRequirements>")], day(0));
    assert_eq!(cluster.answer(&host("1.0"), day(1)), "INCOMPATIBLE_HARDWARE");
}

#[test]
fn a_system_that_no_client_accepts_is_left_out() {
    let for_os = |version: &str, os: &str| item(version, "").replace(" length=", &format!(" sparkle:os=\"{os}\" length="));
    let (cluster, warnings) = imported(&[for_os("2.0", "macos"), for_os("3.0", "osx"), for_os("4.0", "win64")], day(0));
    assert_eq!(cluster.offered(&host("1.0"), day(1)).as_deref(), Some("2.0"));
    assert_eq!(warnings.len(), 2, "{warnings:?}");
}

#[test]
fn the_version_on_the_enclosure_counts() {
    let both = item("3.1", "").replace(" length=", " sparkle:version=\"3104\" length=");
    let (cluster, warnings) = imported(&[both], day(0));
    assert_eq!(cluster.offered(&host("3007"), day(1)).as_deref(), Some("3104"));
    assert!(warnings[0].contains("\"3.1\" in the item and \"3104\" on its enclosure"), "{warnings:?}");
    let none = "<item><enclosure url=\"https://x.example/App_3105.zip\" length=\"1\"/></item>".to_owned();
    let (cluster, warnings) = imported(&[none], day(0));
    assert_eq!(cluster.offered(&host("3007"), day(1)).as_deref(), Some("3105"));
    assert!(warnings[0].contains("name of the file"), "{warnings:?}");
}

#[test]
fn a_pre_release_does_not_choose_the_versions_of_all_others() {
    let beta = "<sparkle:channel>beta</sparkle:channel>";
    let (cluster, warnings) = imported(&[item("3.0.0-beta.1", beta), item("2.9", ""), item("2.8", "")], day(0));
    assert_eq!(cluster.offered(&host("2.8"), day(1)).as_deref(), Some("2.9"));
    assert!(warnings[0].contains("item 3.0.0-beta.1 is left out"), "{warnings:?}");
    // Where it was the only one, the next versions are read as semantic ones.
    let mut cluster = Cluster::new();
    cluster.import(&feed(&[item("3.0.0-beta.1", "")]), day(0)).unwrap();
    cluster.import(&feed(&[item("3.0", ""), item("3.0.0-beta.1", "")]), day(1)).unwrap();
    cluster.verb("3.0.0", tidegate_model::Verb::Complete, day(1));
    assert_eq!(cluster.offered(&host("2.9.0"), day(1)).as_deref(), Some("3.0.0"));
}
