//! Who may use the console, and from where.

use tidegate_model::Role;

use super::browser::Browser;
use super::{set_token, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_hosts_origins_and_forms_are_refused_even_without_tokens() {
    let (cluster, mut browser) = start(1, &[]).await;
    cluster.clients[0].publish("r1").await;
    let (home, pause) = (browser.get("/").await, [("release", "r1")]);
    let with = |name, value| Browser { headers: [(name, value)].into(), ..browser.clone() };
    for host in ["other.test", "localhost.other.test:7701", "127.0.0.1.other.test", ""] {
        with("host", host).get("/").await.expect(403, &["!r1"]);
    }
    for origin in ["http://other.test", "http://127.0.0.1:1", "null", ""] {
        with("origin", origin).submit(&home, "/pause", &pause).await.expect(403, &["origin"]);
    }
    let foreign = Browser::new(browser.address).get("/").await;
    browser.submit(&foreign, "/pause", &pause).await.expect(403, &["CSRF"]);
    browser.submit(&home, "/pause", &[pause[0], ("csrf", "")]).await.expect(403, &["CSRF"]);
    Browser::new(browser.address).submit(&home, "/pause", &pause).await.expect(403, &["CSRF"]);
    browser.get("/pause?release=r1").await;
    assert!(cluster.clients[0].check("r0").await.eligible);

    let form = browser.get("/actions/create").await;
    browser.upload(&form, &[("csrf", "")], "empty.bin", "").await.expect(403, &["CSRF", "!empty.bin"]);
    for path in ["/", "/missing", "/assets/icon.svg", "/devices.csv"] {
        let page = browser.get(path).await;
        let policy = page.header("content-security-policy");
        assert!(
            policy.starts_with("default-src 'none'") && policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe")
        );
        assert_eq!([page.header("x-content-type-options"), page.header("cache-control")], ["nosniff", "no-store"]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn behind_a_proxy_only_a_token_signs_in_and_cookies_are_protected() {
    let (cluster, mut browser) = start(1, &[("console.anonymous", "false"), ("console.url", "https://ota.test")]).await;
    browser.headers = [("host", "ota.test"), ("origin", "https://ota.test")].into();
    browser.get("/").await.expect(401, &["no API token yet"]);
    set_token(&cluster, "root", Some(Role::Admin)).await;
    set_token(&cluster, "nightly", Some(Role::Backup)).await;
    browser.sign_in("wrong-secret").await.expect(401, &["unknown", "!wrong-secret"]);
    browser.sign_in("nightly-secret").await.expect(401, &["has role backup"]);
    browser.get("/devices.csv").await.expect(401, &[]);

    let (form, token) = (browser.get("/rollouts/r1").await, ("token", " root-secret\n"));
    for next in ["//other.test", "/\\other.test", "/\t/other.test", "https://other.test", "/\r\nx: y"] {
        assert_eq!(browser.clone().post(&form, "/sign-in", &[token, ("next", next)]).await.header("location"), "/");
    }
    let response = browser.post(&form, "/sign-in", &[token]).await;
    assert_eq!(response.header("location"), "/rollouts/r1");
    let cookie = response.head.lines().find(|line| line.starts_with("set-cookie: __Host-tidegate-session=")).unwrap();
    assert!(cookie.ends_with("; HttpOnly; SameSite=Lax; Secure") && !cookie.contains("secret"), "{cookie}");
    let home = browser.get("/").await.expect(200, &[]);
    browser.submit(&home, "/sign-out", &[]).await.expect(401, &[]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_has_its_role_on_every_node_and_ends_with_its_token() {
    let (cluster, mut operator) = start(3, &[]).await;
    for (name, role) in [("root", Role::Admin), ("ops", Role::Operate), ("viewer", Role::Read)] {
        set_token(&cluster, name, Some(role)).await;
    }
    let mut viewer = operator.clone();
    operator.sign_in("ops-secret").await.expect(200, &[]);
    let preview = operator.get("/actions/publish?release=r1").await;
    // The second submission is a retry after a lost response.
    for node in &cluster.nodes[1..] {
        operator.address = node.console_addr().unwrap();
        operator.submit(&preview, "/actions/publish", &[("reason", "go")]).await.expect(200, &["Done: Publish r1"]);
    }
    operator.get("/audit?by=ops").await.expect(200, &["publish r1", ">go<"]);
    operator.get("/actions/drain?node=1").await.expect(403, &["needs admin"]);

    let home = viewer.sign_in("viewer-secret").await.expect(200, &["/rollouts/r1", "!>Pause<"]);
    viewer.submit(&home, "/pause", &[("release", "r1")]).await.expect(403, &["has role read and needs operate"]);
    viewer.get("/actions/withdraw?release=r1").await.expect(403, &[]);

    let preview = operator.get("/actions/withdraw?release=r1").await;
    set_token(&cluster, "ops", None).await;
    operator.submit(&preview, "/actions/withdraw", &[("reason", "typed text")]).await.expect(401, &["typed text"]);
    operator.get("/").await.expect(401, &[]);
    assert!(cluster.clients[0].check("r0").await.eligible);
    cluster.stop().await;
}

#[test]
fn a_console_that_others_can_reach_needs_tls_and_a_sign_in() {
    let error = |settings: &[(&str, &str)]| {
        let mut fragment = tidegate_server::config::Fragment::default();
        [("node.id", "1"), ("node.data_dir", "data")]
            .iter()
            .chain(settings)
            .for_each(|(key, value)| fragment.set_flag(key, *value).unwrap());
        tidegate_server::config::Config::load([fragment])
            .map(|(config, _)| config.listen.console)
            .map_err(|error| error.to_string())
    };
    let (public, anonymous) = (("listen.console", "0.0.0.0:7800"), ("console.anonymous", "true"));
    assert_eq!(error(&[]), Ok(None));
    assert!(error(&[public]).unwrap_err().contains("needs TLS"));
    assert!(error(&[public, anonymous, ("insecure", "true")]).unwrap_err().contains("loopback"));
    assert!(
        error(&[("listen.console", "127.0.0.1:7800"), anonymous, ("console.url", "https://ota.test")])
            .unwrap_err()
            .contains("loopback")
    );
}
