//! Logins against a minimal provider. `interop/oidc` uses a real one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use tidegate_model::{LoginRule, Principal, Role, Span, TokenTerms, TrustChange};
use tidegate_proto::admin::v1::LoginRequest;
use tidegate_proto::admin::v1::trust_service_client::TrustServiceClient;

use crate::console::browser::Browser;
use crate::nodes::{Cluster, product};

struct Site {
    cluster: Cluster,
    issuer: String,
    keys: [EcdsaKeyPair; 2],
    /// The provider's response on every path. With `Null`, it hangs.
    document: Arc<Mutex<Value>>,
}

impl Site {
    async fn start() -> Self {
        let (listener, document) =
            (tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(Mutex::new(Value::Null)));
        let (issuer, served) = (format!("http://{}", listener.local_addr().unwrap()), Arc::clone(&document));
        let respond = move || {
            let document = served.lock().unwrap().clone();
            async move { if document.is_null() { std::future::pending().await } else { document.to_string() } }
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("allow = ['127.0.0.1']\n[[provider]]\nissuer = '{issuer}'\nclient_id = 'tidegate'"))
            .unwrap();
        let cluster =
            Cluster::start(1, &[("auth.providers", file.path().to_str().unwrap()), ("listen.console", "127.0.0.1:0")]).await;
        cluster.clients[0].apply(product(2), "").await.unwrap();
        cluster.clients[0].publish("r1").await;
        cluster.grant("root", Role::Admin, TokenTerms::default()).await;
        let (name, claims) = (Principal::new("staff").unwrap(), [("groups".to_owned(), "release".to_owned())].into());
        let rule = LoginRule {
            name,
            issuer: issuer.clone(),
            audience: "tidegate".to_owned(),
            claims,
            role: Role::Operate,
            products: [].into(),
            is_person: true,
            lifetime: Span::from_secs(900),
        };
        cluster.change_trust("root", TrustChange::PutRule(rule)).await.unwrap();
        let random = SystemRandom::new();
        let keys = [(); 2].map(|()| {
            EcdsaKeyPair::from_pkcs8(&ES256, EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap().as_ref(), &random).unwrap()
        });
        let site = Self { cluster, issuer, keys, document };
        site.publish(0);
        site
    }

    fn publish(&self, key: usize) {
        let ((x, y), url) = (self.keys[key].public_key().as_ref()[1..].split_at(32), &self.issuer);
        let key = json!({"kty": "EC", "crv": "P-256", "kid": format!("k{key}"), "x": BASE64.encode(x), "y": BASE64.encode(y)});
        *self.document.lock().unwrap() =
            json!({"issuer": url, "jwks_uri": url, "authorization_endpoint": url, "token_endpoint": url, "keys": [key]});
    }

    fn now(&self) -> i64 {
        self.cluster.nodes[0].services().replica.now().as_millis() / 1_000
    }

    /// A valid JWT, except for `changes` to its claims, `alg` or `kid`.
    fn jwt(&self, key: usize, changes: &Value) -> String {
        let mut all = json!({"alg": "ES256", "kid": format!("k{key}"), "iss": self.issuer, "aud": ["tidegate"], "sub": "carol", "groups": ["release"], "iat": self.now(), "exp": self.now() + 300});
        all.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let message = [json!({"alg": all["alg"], "kid": all["kid"]}), all].map(|part| BASE64.encode(part.to_string())).join(".");
        format!("{message}.{}", BASE64.encode(self.keys[key].sign(&SystemRandom::new(), message.as_bytes()).unwrap()))
    }

    async fn login(&self, jwt: &str) -> Result<String, String> {
        let response = TrustServiceClient::new(self.cluster.clients[0].channel.clone())
            .login(LoginRequest { jwt: jwt.to_owned(), rule: None })
            .await;
        response.map(|response| response.into_inner().token).map_err(|status| status.message().to_owned())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_bad_jwt_is_refused_with_its_cause() {
    let site = Site::start().await;
    let (now, valid) = (site.now(), site.jwt(0, &json!({})));
    site.login(&valid).await.unwrap();
    let changes = [
        (json!({"iat": now - 3_600, "exp": now - 3_300}), "has expired"),
        (json!({"iat": now + 3_600, "exp": now + 3_900}), "not valid yet (iat"),
        (json!({"nbf": now + 3_600}), "not valid yet (nbf"),
        (json!({"exp": null}), "sub, iat and exp"),
        (json!({"iss": format!("{}/other", site.issuer)}), "not listed"),
        (json!({"aud": "other"}), "aud=\"other\""),
        (json!({"groups": ["releases"]}), "groups=[\"releases\"]"),
        (json!({"alg": "HS256"}), "alg HS256"),
        (json!({"alg": "none"}), "unsigned"),
    ];
    let others = [
        (valid[..60].to_owned(), "truncated"),
        (valid, "has been used"),
        (site.jwt(1, &json!({"kid": "k0"})), "does not match"),
        (site.jwt(1, &json!({})), "\"k1\" is not published"),
    ];
    for (jwt, cause) in changes.map(|(changes, cause)| (site.jwt(0, &changes), cause)).into_iter().chain(others) {
        let error = site.login(&jwt).await.expect_err(cause);
        assert!(error.contains(cause) && !error.contains(&jwt[..20]), "{cause}: {error}");
    }
    site.publish(1);
    site.login(&site.jwt(1, &json!({}))).await.unwrap();
    assert!(site.login(&site.jwt(0, &json!({"jti": "2"}))).await.unwrap_err().contains("\"k0\" is not published"));
    site.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_signs_in_with_its_own_state_and_nonce_and_pauses_during_an_outage() {
    let site = Site::start().await;
    let mut browser = Browser::new(site.cluster.nodes[0].console_addr().unwrap());
    let link = browser.get("/").await.links().into_iter().find(|link| link.starts_with("/login?")).unwrap();
    let redirect = browser.send("GET", &link, "", "").await;
    let query: BTreeMap<_, _> = form_urlencoded::parse(redirect.header("location").as_bytes()).collect();
    let (state, nonce) = (&*query["state"], &*query["nonce"]);
    for (state, nonce, status, text) in
        [("other", nonce, 401, "state belongs"), (state, "other", 401, "nonce belongs"), (state, nonce, 200, "login:carol")]
    {
        site.document.lock().unwrap()["id_token"] = site.jwt(0, &json!({"nonce": nonce})).into();
        browser.get(&format!("/login/callback?code=c&state={state}")).await.expect(status, &[text]);
    }
    site.document.lock().unwrap().take();
    let (page, jwt) = (browser.get("/rollouts/r1").await, site.jwt(1, &json!({})));
    let (login, paused) = tokio::join!(site.login(&jwt), browser.submit(&page, "/pause", &[("release", "r1")]));
    assert!(login.unwrap_err().contains("existing tokens keep working"));
    paused.expect(200, &["Paused r1"]);
    site.cluster.stop().await;
}
