//! A minimal client for every device protocol, which finds out what a real client would install.

pub mod mender;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use serde_json::{Value, json};
use tidegate_client::device::v1::CheckRequest;
use tidegate_client::{Client, Options};
use tidegate_dialects::Route;
use tidegate_model::DottedVersion;
use tidegate_platform::{Platform, TcpNetwork};

use crate::http::Device;

/// A kind of client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Updater {
    /// `POST /v1/check`.
    Native,
    /// `DeviceService.Check`.
    Grpc,
    /// update_engine.
    OmahaXml,
    /// omaha-client.
    OmahaJson,
    /// Zincati.
    Cincinnati,
    /// A hawkBit client that sends its version in `configData`.
    Ddi,
    /// A hawkBit client that sends no `configData`.
    DdiNoVersion,
    /// An OFREP provider.
    Openfeature,
    /// Tauri.
    Tauri,
    /// electron-updater with downgrades allowed, and the header `x-app-version`.
    Electron,
    /// electron-updater with downgrades allowed.
    ElectronNoVersion,
    /// Sparkle.
    Sparkle,
    /// The LineageOS Updater, with a device key in its URL.
    Lineageos,
    /// The Mender client.
    Mender,
}

/// The device that checks for an update.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// Its product. The cohort has the same name, because Cincinnati names only the cohort.
    pub product: &'a str,
    /// Its key.
    pub key: &'a str,
    /// The version that it runs.
    pub version: &'a str,
    /// Id and version of the release that an OFREP provider evaluates.
    pub flag: (&'a str, &'a str),
}

/// The server responded with 429, which hawkBit and Mender clients take for neither an update nor its absence.
#[derive(Debug)]
pub struct Busy;

impl std::fmt::Display for Busy {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("the server is busy")
    }
}

/// `None` if the server was [`Busy`].
pub fn unless_busy<T>(result: Result<T>) -> Option<Result<T>> {
    Some(result).filter(|result| !result.as_ref().is_err_and(anyhow::Error::is::<Busy>))
}

/// Manifests of a product that enables all protocols, and of its cohort.
pub fn product(id: &str) -> String {
    let protocols = tidegate_model::Updater::ALL.map(tidegate_model::Updater::as_str).join(", ");
    format!(
        "{{kind: product, id: {id}, default_cohort: {id}, allow_unregistered: true, protocols: [{protocols}]}}\n---\n\
         {{kind: cohort, id: {id}, product: {id}, fixed_salt: 000102030405060708090a0b0c0d0e0f}}\n---\n"
    )
}

/// The same, with a cohort that offers each release to all devices at once.
pub fn unstaged_product(id: &str) -> String {
    product(id).replace("fixed_salt:", "default_policy: {stages: [{name: all}]}, fixed_salt:")
}

/// Manifests of a release and its bundle, both named `id`, with a file that suits all protocols. `fields` are added to the release.
pub fn release(product: &str, id: &str, version: &str, fields: &str) -> String {
    let [md5, sha1, sha256, sha512] = [16, 20, 32, 64].map(|bytes| "ab".repeat(bytes));
    format!(
        "{{kind: bundle, id: {id}, product: {product}, version: {version}, artifacts: [{{name: app.zip, size: 3, signature: c2ln, \
         platform: 'any;built_at=1', url: 'https://dl.example/{id}/app.zip', md5: {md5}, sha1: {sha1}, sha256: {sha256}, sha512: {sha512}}}]}}\n---\n\
         {{kind: release, id: {id}, product: {product}, cohort: {product}, bundle: {id}, version: {version}, \
         version_requirement: '<{version}', {fields}}}\n---\n"
    )
}

impl Updater {
    /// The clients of all registered routes. The match is exhaustive so that no route can be added without one.
    pub fn all() -> Vec<Self> {
        let clients = |route| match route {
            Route::OmahaXml => vec![Self::OmahaXml],
            Route::OmahaJson => vec![Self::OmahaJson],
            Route::Cincinnati => vec![Self::Cincinnati],
            Route::Ddi => vec![Self::Ddi, Self::DdiNoVersion],
            Route::Openfeature => vec![Self::Openfeature],
            Route::Tauri => vec![Self::Tauri],
            Route::Electron => vec![Self::Electron, Self::ElectronNoVersion],
            Route::Sparkle => vec![Self::Sparkle],
            Route::Lineageos => vec![Self::Lineageos],
            Route::Mender => vec![Self::Mender],
            // Reboot locks name no software.
            Route::RebootLock | Route::RebootUnlock => vec![],
        };
        [Self::Native, Self::Grpc].into_iter().chain(Route::ALL.into_iter().flat_map(clients)).collect()
    }

    /// Whether neither the server nor the client compares the offer with the installed version.
    pub fn hides_version(self) -> bool {
        matches!(self, Self::DdiNoVersion | Self::ElectronNoVersion)
    }

    /// Whether the server keeps the state of each of its devices in the event log.
    pub fn is_stateful(self) -> bool {
        matches!(self, Self::Ddi | Self::DdiNoVersion | Self::Mender)
    }

    /// The version that the client would change to. It asks again while the server is busy.
    ///
    /// # Errors
    /// There is no response, or one that the real client treats as an error.
    pub async fn check(self, connection: &mut Device, subject: Subject<'_>, timeout: Duration) -> Result<Option<String>> {
        // The server waits for the event log before each 429, which paces this loop.
        let deadline = Instant::now() + timeout;
        loop {
            match self.check_once(connection, subject, timeout).await {
                Err(error) if error.is::<Busy>() && Instant::now() < deadline => {}
                result => return result,
            }
        }
    }

    /// Like [`Self::check`], for a server that may stay busy.
    ///
    /// # Errors
    /// Also [`Busy`].
    pub async fn check_once(self, connection: &mut Device, subject: Subject<'_>, timeout: Duration) -> Result<Option<String>> {
        let Subject { product, key, version, flag } = subject;
        let mut headers = vec![("x-device-id", key)];
        headers.extend((self == Self::Electron).then_some(("x-app-version", version)));
        let mut http = Http { connection, headers, timeout };
        let offered = match self {
            Self::Native => {
                let request = json!({"product": product, "device": key, "version": version});
                let response = http.post("/v1/check", request.to_string()).await?;
                text(&response["version"]).filter(|_| response["eligible"] == true)
            }
            Self::Grpc => {
                let options = Options { deadline: timeout, ..Options::new(&[http.connection.address()])? };
                let (product, device, version) = (product.to_owned(), Some(key.to_owned()), Some(version.to_owned()));
                let request = CheckRequest { product, device, version, ..CheckRequest::default() };
                let response = Client::new(options, &Platform::system(), Arc::new(TcpNetwork)).check_as_device(&request).await?;
                response.version.filter(|_| response.eligible)
            }
            Self::OmahaXml => {
                let app = format!(r#"<app appid="{product}" version="{version}" machineid="{key}"><updatecheck/></app>"#);
                let response = http.post("/v1/update", format!(r#"<request protocol="3.0">{app}</request>"#)).await?;
                between(&response, "<manifest version=\"", '"').next()
            }
            Self::OmahaJson => {
                let app = json!({"appid": product, "version": version, "machineid": key, "updatecheck": {}});
                let response = http.post("/service/update2/json", json!({"request": {"app": [app]}}).to_string()).await?;
                text(&response["response"]["app"][0]["updatecheck"]["manifest"]["version"])
            }
            Self::Cincinnati => {
                let path = format!("/v1/graph?stream={product}&basearch=x86_64&os_version={version}&node_uuid={key}");
                text(&http.get(&path).await?["nodes"][1]["version"])
            }
            Self::Ddi | Self::DdiNoVersion => self.poll(&mut http, subject).await?,
            Self::Openfeature => {
                let context = json!({"context": {"targetingKey": key, "version": version}});
                let response = http.post(&format!("/ofrep/v1/evaluate/flags/{}", flag.0), context.to_string()).await?;
                (response["value"] == true).then(|| flag.1.to_owned())
            }
            Self::Tauri => text(&http.get(&format!("/v1/tauri/{product}/linux/x86_64/{version}")).await?["version"]),
            Self::Electron | Self::ElectronNoVersion => {
                let file = http.get(&format!("/v1/electron/{product}/{product}/latest-linux.yml")).await?;
                let is_staged_out = between(&file, "stagingPercentage: ", '\n').any(|share| share == "0");
                between(&file, "version: \"", '"').next().filter(|_| !is_staged_out)
            }
            Self::Sparkle => {
                let feed = http.get(&format!("/v1/appcast/{product}/{product}.xml")).await?;
                between(&feed, "<sparkle:version>", '<').find(|item| DottedVersion::read(item) > DottedVersion::read(version))
            }
            Self::Lineageos => {
                let builds = http.get(&format!("/v1/lineageos/{product}/v1/heron/{product}/{version}?key={key}")).await?;
                // The client compares the times of builds, which follow the versions.
                text(&builds["response"][0]["version"]).filter(|build| DottedVersion::read(build) > DottedVersion::read(version))
            }
            Self::Mender => mender::poll(http.connection, subject, timeout).await?,
        };
        Ok(offered.filter(|offered| !self.hides_version() || offered != version))
    }

    /// Up to two polls, in the order of RAUC's updater: poll, send `configData`, and follow the link of that same poll.
    async fn poll(self, http: &mut Http<'_>, subject: Subject<'_>) -> Result<Option<String>> {
        let root = format!("/{}/controller/v1/{}", subject.product, subject.key);
        for _ in 0..2 {
            let poll = http.get(&root).await?;
            let link = |name: &str| Some(format!("{root}{}", poll["_links"][name]["href"].as_str()?.split_once(&root)?.1));
            if let Some(path) = link("configData").filter(|_| self == Self::Ddi) {
                http.send(Method::PUT, &path, json!({"data": {"version": subject.version}}).to_string()).await?;
            }
            if let Some(path) = link("cancelAction") {
                let closed = json!({"status": {"execution": "closed", "result": {"finished": "success"}}});
                http.post(&format!("{path}/feedback"), closed.to_string()).await?;
            }
            if let Some(path) = link("deploymentBase") {
                let version = text(&http.get(&path).await?["deployment"]["chunks"][0]["version"]);
                return version.context("the deployment has no version").map(Some);
            }
        }
        Ok(None)
    }
}

struct Http<'a> {
    connection: &'a mut Device,
    headers: Vec<(&'a str, &'a str)>,
    timeout: Duration,
}

impl Http<'_> {
    async fn get(&mut self, path: &str) -> Result<Value> {
        self.send(Method::GET, path, String::new()).await
    }

    async fn post(&mut self, path: &str, body: String) -> Result<Value> {
        self.send(Method::POST, path, body).await
    }

    async fn send(&mut self, method: Method, path: &str, body: String) -> Result<Value> {
        let response = self.connection.send(method, path, &self.headers, body, self.timeout).await?;
        ensure!(response.status != 429, Busy);
        ensure!(response.status.is_success(), "{path}: {} {}", response.status, response.body);
        Ok(response.body)
    }
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

/// Each part of a text body that follows `start`, up to `end`.
fn between<'a>(body: &'a Value, start: &'a str, end: char) -> impl Iterator<Item = String> + 'a {
    body.as_str().unwrap_or_default().split(start).skip(1).filter_map(move |rest| Some(rest.split_once(end)?.0.to_owned()))
}
