//! Handshakes over loopback with certificates made for the test.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, Issuer, KeyPair as Key, SanType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::clock::BootTime;
use crate::net::TcpNetwork;
use crate::vfs::StdVfs;

/// A boot clock that only the test advances.
#[derive(Default)]
struct TestClock(Mutex<Duration>);

impl TestClock {
    fn advance(&self, by: Duration) {
        *self.0.lock().unwrap() += by;
    }
}

impl Clock for TestClock {
    fn boot(&self) -> BootTime {
        BootTime(*self.0.lock().unwrap())
    }

    /// 2026-01-01T00:00:00Z.
    fn wall_ms(&self) -> i64 {
        1_767_225_600_000
    }
}

struct TestCa {
    dir: tempfile::TempDir,
    authority: CertifiedIssuer<'static, Key>,
}

impl TestCa {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(params, Key::generate().unwrap()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("ca.pem"), authority.pem()).unwrap();
        Self { dir, authority }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Issues `<name>.pem` and `<name>.key` for 127.0.0.1 and `dns`.
    fn issue(&self, name: &str, dns: &str) -> KeyPair {
        self.issue_by(&self.authority, name, dns, 4_096)
    }

    /// Issues a certificate from another CA that expires at the start of a year.
    fn issue_by(&self, issuer: &Issuer<'_, Key>, name: &str, dns: &str, year: i32) -> KeyPair {
        let key = Key::generate().unwrap();
        let mut params = CertificateParams::new(vec![dns.to_owned()]).unwrap();
        params.subject_alt_names.push(SanType::IpAddress("127.0.0.1".parse().unwrap()));
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = params.signed_by(&key, issuer).unwrap();
        let pair = KeyPair { certificate: self.path(&format!("{name}.pem")), key: self.path(&format!("{name}.key")) };
        std::fs::write(&pair.certificate, certificate.pem()).unwrap();
        std::fs::write(&pair.key, key.serialize_pem()).unwrap();
        pair
    }

    fn listen(&self, identity: KeyPair, clients: ClientCertificates) -> ListenTls {
        ListenTls { identity, clients, protocols: vec!["h2".to_owned()] }
    }

    fn connect(&self, identity: Option<KeyPair>) -> ConnectTls {
        ConnectTls { authority: self.path("ca.pem"), identity, protocols: vec!["h2".to_owned()] }
    }
}

fn network(clock: Arc<TestClock>, listen: Option<ListenTls>, connect: Option<ConnectTls>) -> Result<TlsNetwork, TlsError> {
    TlsNetwork::new(Arc::new(TcpNetwork), Arc::new(StdVfs), clock, listen, connect)
}

/// Exchanges a message, and returns the client's identity as seen by the server.
async fn exchange(server: &mut Box<dyn Listener>, client: &TlsNetwork) -> std::io::Result<Option<PeerIdentity>> {
    let authority = server.local_addr()?.to_string();
    let ask = async {
        let mut io = client.connect(&authority).await?;
        io.write_all(b"word").await?;
        let mut answer = [0; 4];
        io.read_exact(&mut answer).await?;
        assert_eq!(&answer, b"WORD");
        Ok::<_, std::io::Error>(())
    };
    let answer = async {
        let mut accepted = server.accept().await?;
        let mut word = [0; 4];
        accepted.io.read_exact(&mut word).await?;
        accepted.io.write_all(&word.to_ascii_uppercase()).await?;
        Ok::<_, std::io::Error>(accepted.identity)
    };
    tokio::select! {
        both = async { tokio::try_join!(ask, answer) } => both.map(|((), identity)| identity),
        () = tokio::time::sleep(Duration::from_secs(10)) => Err(std::io::ErrorKind::TimedOut.into()),
    }
}

async fn listener(network: &TlsNetwork) -> Box<dyn Listener> {
    network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap()
}

#[tokio::test]
async fn mutual_tls_authenticates_both_sides() {
    let dir = TestCa::new();
    let required = ClientCertificates::Required { authority: dir.path("ca.pem") };
    let listen = dir.listen(dir.issue("server", "node-1"), required);
    let clock = Arc::new(TestClock::default());
    let server = network(Arc::clone(&clock), Some(listen), None).unwrap();
    let mut listener = listener(&server).await;
    let connect = dir.connect(Some(dir.issue("client", "node-2")));
    let client = network(clock, None, Some(connect)).unwrap();
    let identity = exchange(&mut listener, &client).await.unwrap().unwrap();
    assert_eq!(identity.names, ["node-2", "127.0.0.1"]);
}

#[tokio::test]
async fn a_client_without_certificate_is_refused_only_where_one_is_required() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let client = network(Arc::clone(&clock), None, Some(dir.connect(None))).unwrap();
    let authority = dir.path("ca.pem");
    for (clients, is_served) in [
        (ClientCertificates::Ignored, true),
        (ClientCertificates::Optional { authority: authority.clone() }, true),
        (ClientCertificates::Required { authority: authority.clone() }, false),
    ] {
        let listen = dir.listen(dir.issue("server", "node-1"), clients.clone());
        let server = network(Arc::clone(&clock), Some(listen), None).unwrap();
        let mut listener = listener(&server).await;
        let result = exchange(&mut listener, &client).await;
        assert_eq!(result.is_ok(), is_served, "{clients:?}: {result:?}");
        assert_eq!(result.ok().flatten(), None);
    }
}

#[tokio::test]
async fn a_server_of_another_ca_is_rejected() {
    let (ours, theirs) = (TestCa::new(), TestCa::new());
    let clock = Arc::new(TestClock::default());
    let listen = theirs.listen(theirs.issue("server", "node-1"), ClientCertificates::Ignored);
    let server = network(Arc::clone(&clock), Some(listen), None).unwrap();
    let mut listener = listener(&server).await;
    let client = network(clock, None, Some(ours.connect(None))).unwrap();
    assert!(exchange(&mut listener, &client).await.is_err());
}

#[tokio::test]
async fn a_silent_client_blocks_no_others() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let listen = dir.listen(dir.issue("server", "node-1"), ClientCertificates::Ignored);
    let server = network(Arc::clone(&clock), Some(listen), None).unwrap();
    let mut listener = listener(&server).await;
    let address = listener.local_addr().unwrap().to_string();
    let _silent = TcpNetwork.connect(&address).await.unwrap();
    let client = network(clock, None, Some(dir.connect(None))).unwrap();
    exchange(&mut listener, &client).await.unwrap();
}

#[tokio::test]
async fn changed_files_are_picked_up_and_broken_ones_change_nothing() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let required = ClientCertificates::Required { authority: dir.path("ca.pem") };
    let listen = dir.listen(dir.issue("server", "node-1"), required);
    let server = network(Arc::clone(&clock), Some(listen), None).unwrap();
    let mut listener = listener(&server).await;
    let pair = dir.issue("client", "before");
    let client = network(Arc::clone(&clock), None, Some(dir.connect(Some(pair.clone())))).unwrap();
    let names = async |listener: &mut Box<dyn Listener>| exchange(listener, &client).await.unwrap().unwrap().names[0].clone();
    assert_eq!(names(&mut listener).await, "before");
    dir.issue("client", "after");
    assert_eq!(names(&mut listener).await, "before", "no look within a second");
    clock.advance(Duration::from_secs(2));
    assert_eq!(names(&mut listener).await, "after");
    std::fs::write(&pair.certificate, "not a certificate").unwrap();
    clock.advance(Duration::from_secs(2));
    assert_eq!(names(&mut listener).await, "after", "the former certificate stays in force");
    let again = || client.reload(None, Some(dir.connect(Some(pair.clone()))));
    let refused = again().unwrap_err();
    assert_eq!(refused.path(), Some(&*pair.certificate));
    assert_eq!(names(&mut listener).await, "after", "also when somebody asks for it");
    dir.issue("client", "at once");
    again().unwrap();
    assert_eq!(names(&mut listener).await, "at once", "whoever asks does not wait for the next look");
}

#[tokio::test]
async fn the_full_chain_is_sent_however_its_files_were_concatenated() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let between = CertifiedIssuer::signed_by(params, Key::generate().unwrap(), &dir.authority).unwrap();
    let pair = dir.issue_by(&between, "server", "node-1", 4_096);
    let own = std::fs::read_to_string(&pair.certificate).unwrap();
    let client = network(Arc::clone(&clock), None, Some(dir.connect(None))).unwrap();
    for chain in [
        format!("{}{}", own.trim_end(), between.pem()),
        format!("\u{feff}{own}\u{feff}{}", between.pem()),
        format!("{own}{}", between.pem()).replace('\n', "\r\n"),
    ] {
        std::fs::write(&pair.certificate, &chain).unwrap();
        let server = network(Arc::clone(&clock), Some(dir.listen(pair.clone(), ClientCertificates::Ignored)), None).unwrap();
        let mut listener = listener(&server).await;
        exchange(&mut listener, &client).await.unwrap_or_else(|error| panic!("{error}: {chain}"));
    }
}

#[tokio::test]
async fn plaintext_http_gets_an_explanatory_error() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let listen = dir.listen(dir.issue("server", "node-1"), ClientCertificates::Ignored);
    let server = network(Arc::clone(&clock), Some(listen), None).unwrap();
    let mut listener = listener(&server).await;
    let address = listener.local_addr().unwrap().to_string();
    let ask = async |request: String| {
        let mut io = TcpNetwork.connect(&address).await.unwrap();
        io.write_all(request.as_bytes()).await.unwrap();
        io.shutdown().await.unwrap();
        let mut answer = Vec::new();
        io.read_to_end(&mut answer).await.unwrap();
        answer
    };
    let both = async {
        let old = ask(format!("POST /v1/check HTTP/1.1\r\nhost: x\r\n\r\n{}", "x".repeat(9_000))).await;
        (String::from_utf8(old).unwrap(), ask("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_owned()).await)
    };
    let (answer, alert) = tokio::select! {
        answers = both => answers,
        _ = listener.accept() => panic!("it is no connection for anybody"),
        () = tokio::time::sleep(Duration::from_secs(10)) => panic!("no answer"),
    };
    assert_eq!(alert.first(), Some(&0x15), "who speaks HTTP/2 hears that it is TLS: {alert:?}");
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.ends_with("use https://\n"), "{answer}");
    let client = network(clock, None, Some(dir.connect(None))).unwrap();
    exchange(&mut listener, &client).await.unwrap();
}

#[test]
fn expired_certificates_are_reported_but_used() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let old = dir.issue_by(&dir.authority, "old", "node-1", 2_025);
    let validity_errors = |pair: &KeyPair| {
        let listen = dir.listen(pair.clone(), ClientCertificates::Required { authority: dir.path("ca.pem") });
        let network = network(Arc::clone(&clock), Some(listen), None).unwrap();
        network.validity_errors().iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(validity_errors(&dir.issue("new", "node-1")), [""; 0]);
    let messages = validity_errors(&old);
    assert_eq!(messages.len(), 1);
    assert!(
        messages[0].starts_with(&format!("{}, line 1: the certificate expired on ", old.certificate.display())),
        "{messages:?}"
    );
}

#[test]
fn errors_name_the_file() {
    let dir = TestCa::new();
    let clock = Arc::new(TestClock::default());
    let good = dir.issue("server", "node-1");
    let other = dir.issue("other", "node-2");
    let check = |pair: KeyPair, expected: &str, about: &Path| {
        let listen = dir.listen(pair, ClientCertificates::Ignored);
        let error = network(Arc::clone(&clock), Some(listen), None).err().unwrap().to_string();
        assert!(error.contains(expected) && error.contains(&about.display().to_string()), "{error}");
    };
    let missing = dir.path("missing.pem");
    check(KeyPair { certificate: missing.clone(), ..good.clone() }, "cannot read", &missing);
    let key = good.key.clone();
    check(KeyPair { certificate: key.clone(), ..good.clone() }, "holds no certificate", &key);
    let certificate = good.certificate.clone();
    check(KeyPair { key: certificate.clone(), ..good.clone() }, "holds no private key", &certificate);
    check(KeyPair { key: other.key.clone(), ..good.clone() }, "the key belongs to another certificate", &other.key);
    let reversed = dir.path("reversed.pem");
    let text = |path: &Path| std::fs::read_to_string(path).unwrap();
    std::fs::write(&reversed, format!("{}{}", dir.authority.pem(), text(&good.certificate))).unwrap();
    check(KeyPair { certificate: reversed.clone(), ..good.clone() }, "must be the first one", &reversed);
    let encrypted = dir.path("encrypted.key");
    std::fs::write(&encrypted, text(&good.key).replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY")).unwrap();
    check(KeyPair { key: encrypted.clone(), ..good.clone() }, "line 1: the private key is encrypted", &encrypted);
    let strange = dir.path("strange.key");
    std::fs::write(&strange, "-----BEGIN PRIVATE KEY-----\nMAA=\n-----END PRIVATE KEY-----\n").unwrap();
    check(KeyPair { key: strange.clone(), ..good.clone() }, "the key must be RSA of 2048 bits or more, ECDSA", &strange);
    let binary = dir.path("ca.der");
    std::fs::write(&binary, dir.authority.der()).unwrap();
    check(KeyPair { certificate: binary.clone(), ..good }, "but binary data (DER or PKCS#12)", &binary);
}

#[tokio::test]
async fn a_following_file_takes_only_the_self_signed_certificate_of_the_new_root() {
    let (old, key) = (TestCa::new(), Key::generate().unwrap());
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "new");
    let (cross_signed, new) = (params.signed_by(&key, &old.authority).unwrap().pem(), params.self_signed(&key).unwrap().pem());
    let forged = params.signed_by(&key, &Issuer::new(params.clone(), Key::generate().unwrap())).unwrap().pem();
    let (issuer, first, foreign) = (Issuer::new(params, key), old.authority.pem(), TestCa::new().authority.pem());
    for (stored, last, expected) in [
        (&first, &new, &new),
        (&cross_signed, &new, &new),
        (&first, &forged, &first),
        (&first, &foreign, &first),
        (&first, &String::new(), &first),
    ] {
        let pair = old.issue_by(&issuer, "server", "node-1", 4_096);
        std::fs::write(&pair.certificate, std::fs::read_to_string(&pair.certificate).unwrap() + &cross_signed + last).unwrap();
        std::fs::write(old.path("ca.pem"), following_ca_file(stored)).unwrap();
        let server = network(Arc::default(), Some(old.listen(pair, ClientCertificates::Ignored)), None).unwrap();
        let mut listener = server.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        exchange(&mut listener, &network(Arc::default(), None, Some(old.connect(None))).unwrap()).await.unwrap();
        assert_eq!(std::fs::read_to_string(old.path("ca.pem")).unwrap(), following_ca_file(expected));
    }
}
