//! Runs one update check with an unmodified third-party client and acts on the response. `run.sh` drives it.

mod zincati {
    include!(concat!(env!("OUT_DIR"), "/zincati.rs"));
}

use std::collections::HashMap;
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use hawkbit::ddi::{Client, ClientAuthorization, Execution, Finished};
use omaha_client::common::App;
use omaha_client::configuration::{Config, Updater};
use omaha_client::cup_ecdsa::{Cupv2RequestHandler as _, PublicKeys, StandardCupv2Handler};
use omaha_client::protocol::request::OS;
use omaha_client::protocol::response::parse_json_response;
use omaha_client::request_builder::{RequestBuilder, RequestParams};
use omaha_client::version::Version;

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["hawkbit", url, tenant, device, outcome] => hawkbit(url, tenant, device, outcome).await,
        ["omaha", url, app, version, key] => omaha(url, app, version, key).await,
        ["packager", url, version, key] => packager(url, version, key),
        ["zincati", url, stream, version, checksum] => graph(url, stream, version, checksum).await,
        ["sign", file, key] => sign(file, key),
        _ => bail!("usage: clients hawkbit|omaha|packager|zincati|sign ARGS...; see run.sh"),
    }
}

/// `outcome` is `success`, `failure`, or `begin` to stop after fetching the deployment.
async fn hawkbit(url: &str, tenant: &str, device: &str, outcome: &str) -> Result<()> {
    let client = Client::new(url, tenant, device, ClientAuthorization::None, None, None, None)?;
    let reply = client.poll().await?;
    println!("next poll in {:?}", reply.polling_sleep()?);
    if let Some(request) = reply.config_data_request() {
        let data = HashMap::from([("hw_revision", "2")]);
        request.upload(Execution::Closed, Finished::Success, None, data, vec![]).await?;
        println!("sent configData");
    }
    if let Some(cancel) = reply.cancel_action() {
        println!("canceled action {}", cancel.id().await?);
        cancel.send_feedback(Execution::Closed, Finished::Success, vec![]).await?;
        return Ok(());
    }
    let Some(update) = reply.update() else {
        println!("no update");
        return Ok(());
    };
    let update = update.fetch().await?;
    let chunks: Vec<String> = update.chunks().map(|chunk| format!("{} {}", chunk.name(), chunk.version())).collect();
    println!("update {}", chunks.join(", "));
    if outcome == "begin" {
        return Ok(());
    }
    for artifact in update.download(&std::env::temp_dir()).await? {
        artifact.check_md5().await?;
        artifact.check_sha1().await?;
        artifact.check_sha256().await?;
        println!("fetched and checked {}", file_name(artifact.file()));
    }
    update.send_feedback(Execution::Proceeding, Finished::None, vec!["installing"]).await?;
    let finished = if outcome == "failure" { Finished::Failure } else { Finished::Success };
    update.send_feedback(Execution::Closed, finished, vec!["done"]).await?;
    println!("reported {outcome}");
    Ok(())
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// `key`: a file with the public key, as `NUMBER:FILE`.
async fn omaha(url: &str, id: &str, version: &str, key: &str) -> Result<()> {
    let (number, file) = key.split_once(':').context("the key must be NUMBER:FILE")?;
    let number: u64 = number.parse()?;
    let keys = serde_json::json!({"latest": {"id": number, "key": std::fs::read_to_string(file)?}, "historical": []});
    let keys: PublicKeys = serde_json::from_value(keys)?;
    let handler = StandardCupv2Handler::new(&keys);
    let text = |text: &str| text.to_owned();
    let config = Config {
        updater: Updater { name: text("clients"), version: Version::from([1]) },
        os: OS { platform: text("linux"), version: text("1"), service_pack: text(""), arch: text("x86_64") },
        service_url: url.to_owned(),
        omaha_public_keys: Some(keys),
    };
    let app = App::builder().id(id).version(version.parse::<Version>().map_err(|error| anyhow::anyhow!("{error:?}"))?).build();
    let (request, metadata) =
        RequestBuilder::new(&config, &RequestParams::default()).add_update_check(&app).build(Some(&handler))?;
    let metadata = metadata.context("the request has no CUP metadata")?;
    let sent = reqwest::Client::new().post(request.uri().to_string()).body(metadata.request_body.clone()).send().await?;
    let mut response = http_response(&sent);
    *response.body_mut() = sent.bytes().await?.to_vec();
    let signature = handler.verify_response(&metadata, &response, metadata.public_key_id);
    signature.map_err(|error| anyhow::anyhow!("the signature is wrong: {error:?}"))?;
    for app in parse_json_response(response.body())?.apps {
        let check = app.update_check.context("the response has no update check")?;
        let urls: Vec<String> = check.get_all_full_urls().collect();
        println!("valid signature; {:?} {} {}", check.status, check.manifest.map(|manifest| manifest.version).unwrap_or_default(), urls.join(" "));
    }
    Ok(())
}

fn http_response(sent: &reqwest::Response) -> http::Response<Vec<u8>> {
    let mut response = http::Response::new(Vec::new());
    *response.status_mut() = sent.status();
    *response.headers_mut() = sent.headers().clone();
    response
}

fn packager(url: &str, version: &str, key: &str) -> Result<()> {
    let config = cargo_packager_updater::Config { endpoints: vec![url.parse()?], pubkey: std::fs::read_to_string(key)?, ..Default::default() };
    let found = std::thread::scope(|scope| {
        // The updater starts its own runtime, so it needs its own thread.
        let asking = scope.spawn(|| -> Result<String> {
            let Some(update) = cargo_packager_updater::check_update(version.parse()?, config)? else { return Ok("no update".to_owned()) };
            let bytes = update.download()?;
            Ok(format!("update {}, fetched {} bytes, valid signature", update.version, bytes.len()))
        });
        asking.join().expect("it does not panic")
    });
    println!("{}", found?);
    Ok(())
}

async fn graph(url: &str, stream: &str, version: &str, checksum: &str) -> Result<()> {
    let parameters = [
        ("basearch", "x86_64"),
        ("stream", stream),
        ("os_version", version),
        ("os_checksum", checksum),
        ("group", "default"),
        ("node_uuid", "35ba2101ae3f4d45b96e9c51f461bbff"),
        ("platform", "qemu"),
    ];
    let parameters = parameters.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let client = zincati::client::ClientBuilder::new(url).query_params(Some(parameters)).build()?;
    let graph = client.fetch_graph().await.map_err(|error| anyhow::anyhow!("{error}"))?;
    let own = graph.nodes.iter().position(|node| node.payload == checksum).context("the graph lacks the machine's own release")?;
    let targets = graph.edges.iter().filter(|(from, _)| *from == own as u64).filter_map(|(_, to)| graph.nodes.get(*to as usize));
    let targets: Vec<String> = targets.map(|node| format!("{} {}", node.version, node.payload)).collect();
    println!("{}", if targets.is_empty() { "no update".to_owned() } else { format!("update {}", targets.join(", ")) });
    Ok(())
}

/// Writes a new public key, and prints the signature of a file as Tauri's tools do.
fn sign(file: &str, key: &str) -> Result<()> {
    use base64::Engine as _;
    let text = |text: String| base64::engine::general_purpose::STANDARD.encode(text);
    let keys = minisign::KeyPair::generate_unencrypted_keypair()?;
    std::fs::write(key, text(keys.pk.to_box()?.to_string()))?;
    let signature = minisign::sign(None, &keys.sk, std::fs::File::open(file)?, None, None)?;
    println!("{}", text(signature.to_string()));
    Ok(())
}
