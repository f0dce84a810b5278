//! The rules as pure functions, and the client against loopback servers, with a fake resolver and a fake environment.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::header::{AUTHORIZATION, LOCATION, RANGE};
use http::{HeaderMap, Method, StatusCode};
use tidegate_platform::net::NetFuture;
use tidegate_platform::{
    BootTime, ClientCertificates, Clock, KeyPair, ListenTls, Network, Platform, SystemClock, TcpNetwork, TlsNetwork,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::proxy::Proxies;
use crate::{Client, Config, Error, ErrorKind, Guard, Request, Timeouts, Url};

const LONG: Duration = Duration::from_secs(30);
const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
/// `me:p@ss`.
const BASIC: &str = "Basic bWU6cEBzcw==";

/// Sends one fixed response on each connection, and leaves it open.
struct Server {
    port: u16,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Server {
    async fn start(response: &str) -> Self {
        Self::start_on(&TcpNetwork, response).await
    }

    async fn redirecting(location: &str) -> Self {
        Self::start(&format!("HTTP/1.1 302 Found\r\nlocation: {location}\r\ncontent-length: 0\r\n\r\n")).await
    }

    async fn start_on(network: &dyn Network, response: &str) -> Self {
        let mut listener = network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let server = Self { port: listener.local_addr().unwrap().port(), requests: Arc::default() };
        let (requests, response) = (Arc::clone(&server.requests), response.to_owned());
        tokio::spawn(async move {
            let mut open = Vec::new();
            while let Ok(mut accepted) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n")
                    && let Ok(byte) = accepted.io.read_u8().await
                {
                    head.push(byte.into());
                }
                requests.lock().unwrap().push(head);
                accepted.io.write_all(response.as_bytes()).await.unwrap();
                open.push(accepted);
            }
        });
        server
    }

    fn url(&self, prefix: &str) -> String {
        format!("{prefix}:{}/file?signature=secret", self.port)
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

fn loopback(_host: String) -> NetFuture<'static, Vec<SocketAddr>> {
    Box::pin(async { Ok(vec!["127.0.0.1:0".parse().unwrap()]) })
}

fn env(variables: &str) -> impl Fn(&str) -> Option<String> {
    move |name| variables.split(';').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned)
}

fn client(config: Config, variables: &str) -> Client {
    Client::with_environment(config, &Platform::system(), env(variables), loopback).unwrap()
}

fn get(url: &str) -> Request {
    Request { redirects_max: 3, ..Request::new(Method::GET, url.parse().unwrap(), Timeouts::total(LONG)) }
}

async fn fetch(client: &Client, request: Request) -> Result<u16, Error> {
    let mut response = client.send(request).await?;
    response.bytes(4).await?;
    Ok(response.status().as_u16())
}

fn self_signed(dir: &Path, name: &str) -> KeyPair {
    let generated = rcgen::generate_simple_self_signed(["a.test".to_owned()]).unwrap();
    let pair = KeyPair { certificate: dir.join(format!("{name}.pem")), key: dir.join(format!("{name}.key")) };
    std::fs::write(&pair.certificate, generated.cert.pem()).unwrap();
    std::fs::write(&pair.key, generated.signing_key.serialize_pem()).unwrap();
    pair
}

#[test]
fn references_inherit_credentials_within_the_origin_and_never_show_them() {
    let base: Url = "https://me:p%40ss@edge:7400/a/b?c".parse().unwrap();
    for (reference, shown, inherits) in [
        ("/files/x", "https://edge:7400/files/x", true),
        ("x?signature=1", "https://edge:7400/a/x", true),
        ("../../../x/", "https://edge:7400/x/", true),
        ("https://EDGE:7400/x", "https://edge:7400/x", true),
        ("https://edge/x", "https://edge/x", false),
        ("http://edge:7400/x", "http://edge:7400/x", false),
        ("//cdn/x", "https://cdn/x", false),
    ] {
        let url = base.join(reference).unwrap();
        assert_eq!([url.to_string(), format!("{url:?}")], [shown; 2]);
        assert_eq!(url.basic_auth, inherits.then(|| BASIC.parse().unwrap()), "{reference}");
    }
    for invalid in ["file:///secret", "ftp://me:secret@a/b", "http://", "http://me:secret@a b/", "http://me:secret/@a"] {
        assert!(!base.join(invalid).unwrap_err().to_string().contains("secret"), "{invalid}");
    }
}

#[test]
fn a_post_is_redirected_only_with_its_method_token_and_tls() {
    for (status, location, has_token, refusal) in [
        (307, "/b", true, None),
        (308, "https://b.test/", false, None),
        (308, "https://b.test/", true, Some("to https://b.test: the token is not sent to another origin")),
        (307, "http://a.test/", false, Some("to http://a.test: it downgrades HTTPS to HTTP")),
        (302, "/b", false, Some("to https://a.test: only 307 and 308 preserve the request body")),
    ] {
        let mut request = Request { method: Method::POST, ..get("https://a.test/") };
        request.headers.extend(has_token.then(|| (AUTHORIZATION, "Bearer t".parse().unwrap())));
        let headers = HeaderMap::from_iter([(LOCATION, location.parse().unwrap())]);
        let next = request.redirect(StatusCode::from_u16(status).unwrap(), &headers, 0);
        let next = next.map(|next| next.unwrap().headers.contains_key(AUTHORIZATION)).map_err(|error| error.to_string());
        assert_eq!(next, refusal.map_or(Ok(has_token), |cause| Err(format!("a.test:443: refused a {status} redirect {cause}"))));
    }
}

#[test]
fn the_variables_select_the_proxy() {
    let select = |variables, url: &str| {
        Proxies::new(env(variables)).select(&url.parse().unwrap()).map(|proxy| proxy.uri().host().unwrap().to_owned())
    };
    for (variables, url, proxy) in [
        ("HTTP_PROXY=p:3128", "http://a.test", Some("p")),
        ("HTTP_PROXY=p", "https://a.test", None),
        ("HTTPS_PROXY=p;https_proxy=q;ALL_PROXY=r", "https://a.test", Some("q")),
        ("HTTPS_PROXY= http://me:p@ss@p/ ;https_proxy=", "https://a.test", Some("p")),
        ("ALL_PROXY=socks5://p", "https://a.test", None),
        ("ALL_PROXY=p;NO_PROXY=x, .a.test", "http://b.a.test", None),
        ("ALL_PROXY=p;NO_PROXY=a.test", "http://ba.test", Some("p")),
        ("ALL_PROXY=p;no_proxy=10.0.0.0/8", "http://10.1.2.3", None),
        ("ALL_PROXY=p;NO_PROXY=a.test", "http://127.0.0.2", Some("p")),
        ("ALL_PROXY=p;NO_PROXY=a.test", "http://127.0.0.1", None),
        ("ALL_PROXY=p;NO_PROXY=*", "http://10.1.2.3", None),
        ("ALL_PROXY=p", "http://10.1.2.3", Some("p")),
    ] {
        assert_eq!(select(variables, url).as_deref(), proxy, "{variables} {url}");
    }
    for host in ["localhost", "a.localhost.", "127.0.0.2", "[::1]", "0.0.0.0", "169.254.1.1", "[fe80::1]", "[fd00:ec2::1]"] {
        assert_eq!(select("ALL_PROXY=p", &format!("http://{host}")), None, "{host}");
    }
}

#[tokio::test]
async fn a_redirect_to_another_origin_keeps_the_range_and_drops_credentials() {
    for token in [None, Some("Bearer t")] {
        let second = Server::start(OK).await;
        let first = Server::redirecting(&format!("http://a.test:{}/", second.port)).await;
        let mut request = get(&first.url("http://me:p%40ss@a.test"));
        request.headers.insert(RANGE, "bytes=5-".parse().unwrap());
        request.headers.extend(token.map(|token| (AUTHORIZATION, token.parse().unwrap())));
        assert_eq!(fetch(&client(Config::new(LONG), ""), request).await, Ok(200));
        let (first, second) = (&first.requests()[0], &second.requests()[0]);
        assert!(first.contains(token.unwrap_or(BASIC)) && first.matches("authorization").count() == 1, "{first}");
        assert!(second.contains("bytes=5-") && !second.contains("authorization") && !second.contains("secret"), "{second}");
    }
}

#[tokio::test]
async fn redirects_are_bounded() {
    for (redirects_max, expected) in [(0, Ok(302)), (3, Err(ErrorKind::Redirect))] {
        let server = Server::redirecting("/again").await;
        let request = Request { redirects_max, ..get(&server.url("http://a.test")) };
        assert_eq!(fetch(&client(Config::new(LONG), ""), request).await.map_err(|error| error.kind), expected);
        assert_eq!(server.requests().len(), redirects_max + 1);
    }
}

#[tokio::test]
async fn limits_end_a_request_and_errors_name_only_the_host() {
    let (short, long) = (Duration::from_millis(100), Timeouts::total(LONG));
    let truncated = &OK[..OK.len() - 1];
    for (response, timeouts, kind) in [
        ("", Timeouts { headers: short, ..long }, ErrorKind::Timeout),
        (truncated, Timeouts { stall: short, ..long }, ErrorKind::Timeout),
        (truncated, Timeouts { total: Some(short), ..long }, ErrorKind::Timeout),
        ("HTTP/1.1 200 OK\r\n\r\n12345", long, ErrorKind::TooLarge),
        ("220 mail\r\n", long, ErrorKind::Interrupted),
    ] {
        let request = Request { timeouts, ..get(&Server::start(response).await.url("http://me:secret@a.test")) };
        let error = tokio::time::timeout(LONG / 2, fetch(&client(Config::new(LONG), ""), request)).await.unwrap().unwrap_err();
        assert!(error.kind == kind && !format!("{error:?}").contains("secret"), "{error:?}");
    }
    let stalled =
        Client::with_environment(Config::new(short), &Platform::system(), env(""), |_| Box::pin(std::future::pending()));
    assert_eq!(fetch(&stalled.unwrap(), get("http://a.test")).await.unwrap_err().to_string(), "a.test:80: connection timed out");
}

#[tokio::test]
async fn retry_after_is_read_in_seconds() {
    for (value, expected) in [(" 30 ", Some(LONG)), ("Fri, 01 Jan 2027 00:00:00 GMT", None)] {
        let server = Server::start(&format!("HTTP/1.1 503 Busy\r\nretry-after: {value}\r\n\r\n")).await;
        let response = client(Config::new(LONG), "").send(get(&server.url("http://a.test"))).await.unwrap();
        assert_eq!(response.retry_after(), expected);
    }
}

#[tokio::test]
async fn only_the_proxy_gets_its_credentials() {
    let (proxy, server) = (Server::start(OK).await, Server::start(OK).await);
    let client = client(Config::new(LONG), &format!("HTTP_PROXY=me:p%40ss@proxy.test:{}", proxy.port));
    let url = server.url("http://a.test");
    for is_direct in [false, true] {
        assert_eq!(fetch(&client, Request { is_direct, ..get(&url) }).await, Ok(200));
    }
    let (proxied, direct) = (&proxy.requests()[0], &server.requests()[0]);
    assert!(proxied.contains(&url) && proxied.contains(&format!("proxy-authorization: {BASIC}")), "{proxied}");
    assert!(!direct.contains(BASIC), "{direct}");
}

#[tokio::test]
async fn the_guard_checks_addresses_and_names_with_and_without_a_proxy() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Some(self_signed(dir.path(), "ca").certificate);
    let guarded = |allowed| Config { guard: Some(Guard { allowed }), ca: ca.clone(), ..Config::new(LONG) };
    let (proxy, server) = (Server::start("HTTP/1.1 403 Forbidden\r\n\r\n").await, Server::start(OK).await);
    let proxied = format!("ALL_PROXY=me:secret@proxy.test:{}", proxy.port);
    for variables in ["", &proxied] {
        for prefix in ["http://a.test", "https://a.test", "http://127.0.0.1", "https://0x7f.1", "https://[::ffff:127.0.0.1]"] {
            let error = fetch(&client(guarded(vec![]), variables), get(&server.url(prefix))).await.unwrap_err().to_string();
            assert!(error.contains("127.0.0.1 is not ") && error.ends_with("allowed address"), "{prefix}: {error}");
        }
    }
    assert!(proxy.requests().is_empty() && server.requests().is_empty());

    let client = client(guarded(vec!["127.0.0.1/32".parse().unwrap()]), &proxied);
    assert_eq!(fetch(&client, get(&server.url("http://a.test"))).await, Ok(200), "plain HTTP bypasses the proxy");
    let error = fetch(&client, get(&server.url("https://a.test"))).await.unwrap_err().to_string();
    assert!(error.contains(" via proxy proxy.test:") && !error.contains("secret"), "{error}");
    assert!(proxy.requests()[0].starts_with("CONNECT a.test:"));

    let outside = std::net::TcpListener::bind("127.0.0.2:0").unwrap();
    let first = Server::redirecting(&format!("http://{}/", outside.local_addr().unwrap())).await;
    let error = fetch(&client, get(&first.url("http://a.test"))).await.unwrap_err().to_string();
    assert!(error.ends_with("127.0.0.2 is not an allowed address"), "{error}");
}

#[tokio::test]
async fn without_cas_only_https_fails() {
    let (dir, server) = (tempfile::tempdir().unwrap(), Server::start(OK).await);
    let client = client(Config::new(LONG), &format!("SSL_CERT_FILE={}/missing.pem", dir.path().display()));
    assert_eq!(fetch(&client, get(&server.url("http://a.test"))).await, Ok(200));
    assert!(fetch(&client, get(&server.url("https://a.test"))).await.unwrap_err().to_string().contains("no trusted CAs"));
}

/// Advances a minute at every reading, so that a reload is always due.
struct FastClock(AtomicU64);

impl Clock for FastClock {
    fn boot(&self) -> BootTime {
        BootTime(Duration::from_secs(self.0.fetch_add(60, Ordering::Relaxed)))
    }

    fn wall_ms(&self) -> i64 {
        SystemClock.wall_ms()
    }
}

#[tokio::test]
async fn certificates_are_verified_against_the_current_ca_file() {
    let dir = tempfile::tempdir().unwrap();
    let (identity, ca) = (self_signed(dir.path(), "server"), self_signed(dir.path(), "other").certificate);
    let listen = ListenTls { identity: identity.clone(), clients: ClientCertificates::Ignored, protocols: vec![] };
    let Platform { network, vfs, clock, .. } = Platform::system();
    let server = Server::start_on(&TlsNetwork::new(network, vfs, clock, Some(listen), None).unwrap(), OK).await;
    let platform = Platform { clock: Arc::new(FastClock(0.into())), ..Platform::system() };
    let client =
        Client::with_environment(Config { ca: Some(ca.clone()), ..Config::new(LONG) }, &platform, env(""), loopback).unwrap();
    let fetch = async |prefix| fetch(&client, get(&server.url(prefix))).await.map_err(|error| error.to_string());
    assert!(fetch("https://a.test").await.unwrap_err().contains("invalid peer certificate"));
    std::fs::copy(identity.certificate, ca).unwrap();
    assert_eq!(fetch("https://a.test").await, Ok(200));
    assert!(fetch("https://b.test").await.unwrap_err().contains("not valid for name"));
}
