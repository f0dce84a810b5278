//! Runs one update check with an unmodified third-party client and acts on the response. `run.sh` drives it.

mod zincati {
    include!(concat!(env!("OUT_DIR"), "/zincati.rs"));
}

use std::collections::HashMap;

use anyhow::{Context as _, Result, bail};
use hawkbit::ddi::{Client, ClientAuthorization, Execution, Finished};
use omaha_client::common::App;
use omaha_client::configuration::{Config, Updater};
use omaha_client::cup_ecdsa::{Cupv2RequestHandler as _, PublicKeys, StandardCupv2Handler};
use omaha_client::protocol::request::{Event, EventErrorCode, EventType, OS};
use omaha_client::protocol::response::parse_json_response;
use omaha_client::request_builder::{RequestBuilder, RequestParams};
use omaha_client::version::Version;

#[derive(Clone, Copy)]
struct Device<'a> {
    key: &'a str,
    arch: &'a str,
    version: &'a str,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["hawkbit", url, tenant, key, arch, version, step] => hawkbit(url, tenant, Device { key, arch, version }, step).await,
        ["omaha", url, app, key, arch, version, step] => omaha(url, app, Device { key, arch, version }, step).await,
        ["packager", url, key, arch, version] => packager(url, Device { key, arch, version }),
        ["zincati", url, stream, key, arch, version] => graph(url, stream, Device { key, arch, version }).await,
        ["sign", file] => sign(file),
        _ => bail!("usage: clients hawkbit|omaha|packager|zincati|sign ARGS...; see run.sh"),
    }
}

/// `step` is `fetch`, `install`, or after the reboot `succeeded` or `failed`.
async fn hawkbit(url: &str, tenant: &str, device: Device<'_>, step: &str) -> Result<()> {
    let client = Client::new(url, tenant, device.key, ClientAuthorization::None, None, None, None)?;
    let reply = client.poll().await?;
    println!("next poll in {:?}", reply.polling_sleep()?);
    if let Some(request) = reply.config_data_request() {
        let data = HashMap::from([("arch", device.arch), ("version", device.version)]);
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
    match step {
        "install" => {
            for artifact in update.download(&std::env::temp_dir().join(std::process::id().to_string())).await? {
                artifact.check_md5().await?;
                artifact.check_sha1().await?;
                artifact.check_sha256().await?;
                print!("{}", std::fs::read_to_string(artifact.file())?);
            }
            update.send_feedback(Execution::Proceeding, Finished::None, vec!["installing"]).await?;
        }
        "succeeded" => update.send_feedback(Execution::Closed, Finished::Success, vec![]).await?,
        "failed" => update.send_feedback(Execution::Closed, Finished::Failure, vec![]).await?,
        _ => {}
    }
    Ok(())
}

/// `step` is `install` or `failed`. Responses must be signed with key 7, whose public key is in `public.pem`.
async fn omaha(url: &str, id: &str, device: Device<'_>, step: &str) -> Result<()> {
    let keys = serde_json::json!({"latest": {"id": 7, "key": std::fs::read_to_string("public.pem")?}, "historical": []});
    let keys: PublicKeys = serde_json::from_value(keys)?;
    let handler = StandardCupv2Handler::new(&keys);
    let text = |text: &str| text.to_owned();
    let config = Config {
        updater: Updater { name: text("clients"), version: Version::from([1]) },
        os: OS { platform: text("linux"), version: text("1"), service_pack: text(""), arch: text(device.arch) },
        service_url: url.to_owned(),
        omaha_public_keys: Some(keys),
    };
    let version = device.version.parse::<Version>().map_err(|error| anyhow::anyhow!("{error:?}"))?;
    let mut app = App::builder().id(id).version(version).build();
    app.extra_fields.insert(text("machineid"), text(device.key));
    let request = || RequestBuilder::new(&config, &RequestParams::default());
    let send = async |builder: RequestBuilder<'_>| {
        let (request, metadata) = builder.build(Some(&handler))?;
        let metadata = metadata.context("the request has no CUP metadata")?;
        let sent = reqwest::Client::new().post(request.uri().to_string()).body(metadata.request_body.clone()).send().await?;
        let mut response = http_response(&sent);
        *response.body_mut() = sent.bytes().await?.to_vec();
        let signature = handler.verify_response(&metadata, &response, metadata.public_key_id);
        signature.map_err(|error| anyhow::anyhow!("the signature is wrong: {error:?}"))?;
        parse_json_response(response.body())?.apps.pop().context("the response has no app")
    };
    if step == "failed" {
        return send(request().add_event(&app, Event::error(EventErrorCode::Installation))).await.map(drop);
    }
    let check = send(request().add_update_check(&app)).await?.update_check.context("the response has no update check")?;
    let Some(url) = check.get_all_full_urls().next() else {
        println!("no update");
        return Ok(());
    };
    print!("{}", reqwest::get(url).await?.error_for_status()?.text().await?);
    for kind in [EventType::UpdateDownloadStarted, EventType::UpdateDownloadFinished, EventType::UpdateComplete] {
        send(request().add_event(&app, Event::success(kind))).await?;
    }
    Ok(())
}

fn http_response(sent: &reqwest::Response) -> http::Response<Vec<u8>> {
    let mut response = http::Response::new(Vec::new());
    *response.status_mut() = sent.status();
    *response.headers_mut() = sent.headers().clone();
    response
}

fn packager(url: &str, Device { key, arch, version }: Device<'_>) -> Result<()> {
    // The client's architecture is fixed when it is compiled, so another one is set as a custom target.
    let is_native = arch == std::env::consts::ARCH;
    let target = if is_native { "{{target}}/{{arch}}".to_owned() } else { format!("linux/{arch}") };
    let endpoints = vec![format!("{url}/{target}/{{{{current_version}}}}").parse()?];
    let config = cargo_packager_updater::Config { endpoints, pubkey: std::fs::read_to_string("key.pub")?, ..Default::default() };
    let found = std::thread::scope(|scope| {
        // The updater starts its own runtime, so it needs its own thread.
        let asking = scope.spawn(|| -> Result<String> {
            let builder = cargo_packager_updater::UpdaterBuilder::new(version.parse()?, config).header("x-device-id", key)?;
            let builder = if is_native { builder } else { builder.target(format!("linux-{arch}")) };
            let Some(update) = builder.build()?.check()? else { return Ok("no update".to_owned()) };
            Ok(String::from_utf8(update.download()?)?)
        });
        asking.join().expect("it does not panic")
    });
    println!("{}", found?);
    Ok(())
}

async fn graph(url: &str, stream: &str, Device { key, arch, version }: Device<'_>) -> Result<()> {
    let checksum = "c0ffee";
    let parameters = [
        ("basearch", arch),
        ("stream", stream),
        ("os_version", version),
        ("os_checksum", checksum),
        ("group", "default"),
        ("node_uuid", key),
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

/// Prints the signature of a file as Tauri's tools do. The first call writes `key` and `key.pub`.
fn sign(file: &str) -> Result<()> {
    use base64::Engine as _;
    let text = |text: String| base64::engine::general_purpose::STANDARD.encode(text);
    if !std::fs::exists("key")? {
        let keys = minisign::KeyPair::generate_unencrypted_keypair()?;
        std::fs::write("key.pub", text(keys.pk.to_box()?.to_string()))?;
        std::fs::write("key", keys.sk.to_bytes())?;
    }
    let secret = minisign::SecretKey::from_bytes(&std::fs::read("key")?)?;
    let signature = minisign::sign(None, &secret, std::fs::File::open(file)?, None, None)?;
    println!("{}", text(signature.to_string()));
    Ok(())
}
