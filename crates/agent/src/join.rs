//! `join`: enrols the machine once, writes the agent's configuration and a service's file, and starts the unit.

mod service_file;
mod service_flags;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use http::HeaderValue;
use tidegate_http::Url;
use tidegate_model::{JoinRole, ProductId};
use tidegate_platform::tls::{PinError, fetch_pinned_ca};
use tidegate_platform::{Platform, Vfs, systemd};
use tidegate_signing::JoinToken;

use self::service_file::ServiceFile;
use self::service_flags::ServiceFlags;
use crate::agent::AgentError;
use crate::data_dir::DataDir;
use crate::error::Error;
use crate::host::{Host, Tls};
use crate::join_error::JoinError;
use crate::membership::CREDENTIAL_FILE;
use crate::upstreams::{Enrolled, ErrorKind, Identity, Upstreams};
use crate::{token, trust};

const UNIT: &str = "tidegate-agent.service";
const PACKAGED: (&str, &str) = ("/var/lib/tidegate-agent", "/etc/tidegate");
const ENVIRONMENT_HEADER: &str = "# Written by `tidegate-agent join`, which rewrites this file when it is repeated.";
const ENVIRONMENT_BYTES_MAX: u64 = 64 * 1024;
/// How long an edge may lack the root of a product that a script has just signed.
const EDGE_LAG: Duration = Duration::from_secs(2);

/// The flags of `join`.
#[derive(Debug, Clone, Args)]
pub struct Join {
    /// Join token, from `tidegate init` or `tidegate join-token create agent`; not needed once the machine has joined
    #[arg(long, env = "TIDEGATE_JOIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub token: Option<String>,
    /// Where to write agent.env and services/
    #[arg(long, default_value = PACKAGED.1, value_name = "DIR")]
    pub config_dir: PathBuf,
    /// Only write the files, and print the command that runs the agent
    #[arg(long)]
    pub no_start: bool,
    /// The service.
    #[command(flatten)]
    pub flags: ServiceFlags,
}

/// Returns what to tell the user.
pub(crate) async fn join(join: &Join, dir: &Path, platform: Platform) -> Result<String, Error> {
    let (dir, config_dir, vfs) = (std::path::absolute(dir)?, std::path::absolute(&join.config_dir)?, platform.vfs.clone());
    let environment_file = config_dir.join("agent.env");
    let exists = vfs.exists(&environment_file).unwrap_or(false);
    let environment = if exists { vfs.read_text(&environment_file, ENVIRONMENT_BYTES_MAX)? } else { String::new() };
    if !environment.starts_with(ENVIRONMENT_HEADER) && !environment.lines().all(|it| it.trim().is_empty() || it.starts_with('#'))
    {
        return Err(JoinError::ForeignConfiguration(environment_file).into());
    }
    let join = &mut join.clone();
    if join.flags.run.upstream.is_empty() {
        let earlier = earlier_flags(&environment).remove("upstream");
        join.flags.run.upstream.extend(earlier.iter().flat_map(|urls| urls.split(',')).map(str::to_owned));
    }
    if join.flags.run.ca.is_none() {
        join.flags.run.ca = earlier_flags(&environment).remove("ca").map(PathBuf::from).filter(|ca| *ca != dir.join("ca.pem"));
    }
    let (token, product) = validate(join, &dir)?;
    let services = join.flags.run.services.as_ref().map_or(Ok(config_dir.join("services")), std::path::absolute)?;
    let service = product.map(|id| ServiceFile::merge(&*vfs, &services, id, join.flags.of_service())).transpose()?;
    let is_rejoining = environment.starts_with(ENVIRONMENT_HEADER) && !vfs.exists(&dir.join(CREDENTIAL_FILE))?;
    let (is_new_dir, ca_file) = (!vfs.exists(&dir).unwrap_or(false), dir.join("ca.pem"));
    let had_ca = vfs.exists(&ca_file).unwrap_or(false);
    let (enrolled, upstreams, ca) = enrol(join, token.as_ref(), &dir, platform).await.inspect_err(|_| {
        let _is_clean = (!is_new_dir || vfs.remove_dir_all(&dir).is_ok()) && (had_ca || vfs.remove_file(&ca_file).is_ok());
    })?;
    let mut lines = vec![format!("this machine has joined as device {}", enrolled.device)];
    if is_rejoining {
        lines.push("warning: this device key is new; records, holds and overrides of the old one do not apply to it".to_owned());
    }
    vfs.create_dir_all(&services).map_err(|error| JoinError::Write(services.clone(), error))?;
    if let Some(mut service) = service {
        let (product, root_file) = (service.product.clone(), config_dir.join(format!("roots/{}.json", service.product)));
        let issued = async { Some(upstreams.enrol(product.as_str(), None, &bearer(&enrolled.credential)?, 0).await) }.await;
        // The product may not exist yet, and then needs no credential.
        let refusal = issued.as_ref().and_then(|it| it.as_ref().err()).filter(|it| it.kind != ErrorKind::UnknownProduct);
        let refusal = refusal.map(|error| format!("service {product} has no device credential yet: {}", error.message));
        lines.extend(refusal.iter().map(|refusal| format!("warning: {refusal}")));
        let token = issued.and_then(|issued| bearer(&issued.ok()?.credential));
        // If the root needs a credential, the lack of that is the cause.
        let cause = |error| refusal.map_or(error, |refusal| JoinError::Refused(refusal).into());
        if service.root().is_none()
            && pin_root(&*vfs, &upstreams, &product, (&enrolled, token), &root_file).await.map_err(cause)?
        {
            service.set_root(&root_file);
        }
        lines.push(match service.root() {
            Some(root) => format!("service {product} installs only files that are signed under {root}"),
            None => format!("service {product} verifies no signatures; after `tidegate trust init`, repeat this command"),
        });
        lines.extend(service.describe_kept());
        service.changed_text().map_or(Ok(()), |text| write(&*vfs, &service.path, &text))?;
    }
    let options = options(join, &environment, (&upstreams.configured, &enrolled), (&dir, &services, ca.as_deref()))?;
    write(&*vfs, &environment_file, &format!("{ENVIRONMENT_HEADER}\nOPTIONS=\"{options}\"\n"))?;
    if !join.no_start
        && (dir.as_path(), config_dir.as_path()) == (Path::new(PACKAGED.0), Path::new(PACKAGED.1))
        && systemd::has_unit(UNIT)
    {
        // A restart hands the running services over.
        ["enable", "restart"].into_iter().try_for_each(|verb| systemd::systemctl(&[verb, UNIT])).map_err(JoinError::Start)?;
        lines.push("the agent is running; see `tidegate-agent status`".to_owned());
    } else {
        if DataDir::new(vfs, dir.clone()).is_locked() {
            lines.push("the running agent keeps its old settings until you restart it".to_owned());
        }
        lines.push(format!("start the agent with: tidegate-agent --dir {} {options}", dir.display()));
    }
    Ok(lines.join("\n"))
}

fn validate(join: &Join, dir: &Path) -> Result<(Option<JoinToken>, Option<ProductId>), Error> {
    let (run, usage) = (&join.flags.run, |message: &dyn ToString| Error::Usage(message.to_string()));
    if run.device.is_some() || run.device_token_file.is_some() || run.enrol_token_file.is_some() || run.cert.is_some() {
        return Err(usage(&"`join` obtains the device key and its credential: leave out --device, --cert and the token files"));
    }
    if run.services.is_none() {
        run.settings(dir.to_owned())?;
    }
    let token: Option<JoinToken> = join.token.as_deref().map(str::parse).transpose().map_err(|error| usage(&error))?;
    if let Some(role) = token.as_ref().map(|token| token.role).filter(|role| *role != JoinRole::Agent) {
        return Err(usage(&format!("this join token adds a cluster's {}: use it with `tidegate join`", role.as_str())));
    }
    let product = run.product.as_deref().map(ProductId::new).transpose().map_err(|error| usage(&error.at("--product")))?;
    Ok((token, product))
}

/// Redeems the token, or renews the credential of a machine that has joined. Also returns the CA file that the agent needs.
async fn enrol(
    join: &Join,
    token: Option<&JoinToken>,
    dir: &Path,
    platform: Platform,
) -> Result<(Enrolled, Upstreams, Option<PathBuf>), Error> {
    let (vfs, urls, ca_file) = (platform.vfs.clone(), join.flags.run.upstreams()?, dir.join("ca.pem"));
    let credential_file = dir.join(CREDENTIAL_FILE);
    let stored = vfs.exists(&credential_file).unwrap_or(false).then(|| token::read(&*vfs, &credential_file)).transpose();
    let stored = stored.map_err(AgentError::from)?;
    let secret = stored.clone().or_else(|| bearer(&token?.secret));
    let secret = secret.ok_or_else(|| Error::Usage("--token is required, because this machine has not joined yet".to_owned()))?;
    // The token must not be used up by a machine that cannot store its credential.
    write(&*vfs, &credential_file.with_extension("new"), "")?;
    vfs.remove_file(&credential_file.with_extension("new"))?;
    if let Some(pin) = token.and_then(|token| token.ca_pin).filter(|_| stored.is_none() && join.flags.run.ca.is_none()) {
        write(&*vfs, &ca_file, &pinned_ca(&platform, &urls, pin.0).await?)?;
    }
    let ca = join.flags.run.ca.as_ref().map(std::path::absolute).transpose()?.or(vfs.exists(&ca_file)?.then_some(ca_file));
    let host = Host::new(platform, &urls, Tls { ca: ca.clone(), certificate: None, dir }, None).map_err(AgentError::from)?;
    let enrolled = host.upstreams.enrol_machine(&host_name(), &secret).await.map_err(|error| {
        let is_refused = stored.is_some() && error.kind == ErrorKind::Unauthenticated;
        let advice = match is_refused {
            true => format!("; if it was revoked, delete {} to join again", credential_file.display()),
            // Other ports refuse in their own words.
            false if error.message.contains("join token") => String::new(),
            false => "; check that --upstream is the device port of a node or edge, 7400 by default".to_owned(),
        };
        JoinError::Refused(error.message + &advice)
    })?;
    token::device(&bearer(&enrolled.credential).unwrap_or(HeaderValue::from_static("")))
        .ok_or_else(|| JoinError::Refused("the response has no credential".to_owned()))?;
    write(&*vfs, &credential_file, &enrolled.credential)?;
    Ok((enrolled, host.upstreams, ca))
}

async fn pinned_ca(platform: &Platform, urls: &[Url], pin: [u8; 32]) -> Result<String, Error> {
    if !urls.iter().all(Url::is_https) {
        return Err(Error::Usage("each --upstream must begin with https://, because the join token names a CA".to_owned()));
    }
    let mut failure = PinError::OtherCa(String::new());
    for url in urls {
        match fetch_pinned_ca(&*platform.network, &url.host_port(), pin).await {
            Ok(ca) => return Ok(ca),
            Err(error) => failure = error,
        }
    }
    Err(match failure {
        PinError::OtherCa(_) => JoinError::OtherCa(failure),
        PinError::Connect(..) => JoinError::Unreachable(failure),
    }
    .into())
}

/// Stores the product's root unless one is pinned already. Returns whether there is one.
async fn pin_root(
    vfs: &dyn Vfs,
    upstreams: &Upstreams,
    product: &ProductId,
    (machine, token): (&Enrolled, Option<HeaderValue>),
    path: &Path,
) -> Result<bool, Error> {
    if vfs.exists(path)? {
        return Ok(true);
    }
    let identity = Identity { product: product.as_str().into(), device: machine.device.as_str().into(), token };
    let fetch = async || trust::fetch_root(upstreams, identity.clone()).await.map_err(JoinError::Refused);
    let mut root = fetch().await;
    // An edge may not have the root yet, or the issuer of the credential.
    if !matches!(root, Ok(Some(_))) && !are_nodes(&upstreams.configured, machine) {
        tokio::time::sleep(EDGE_LAG).await;
        root = fetch().await;
    }
    let Some(root) = root? else { return Ok(false) };
    write(vfs, path, &root)?;
    trust::read_root(vfs, path, product.as_str()).inspect_err(|_| drop(vfs.remove_file(path))).map_err(AgentError::from)?;
    Ok(true)
}

/// The agent's flags, over those in the earlier `environment`. If it was given a node, it gets all of them; a load balancer or an edge stays its only upstream.
fn options(
    join: &Join,
    environment: &str,
    (given, enrolled): (&[Url], &Enrolled),
    (dir, services, ca): (&Path, &Path, Option<&Path>),
) -> Result<String, Error> {
    let mut upstreams = join.flags.run.upstream.clone();
    if are_nodes(given, enrolled) {
        let scheme = if given.iter().all(Url::is_https) { "https" } else { "http" };
        let others = enrolled.nodes.iter().filter(|node| given.iter().all(|url| url.host_port() != **node));
        upstreams.extend(others.map(|node| format!("{scheme}://{node}")));
    }
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let given = earlier_flags(environment).into_iter().chain(join.flags.of_agent());
    let mut flags = BTreeMap::from_iter(given.map(|(key, value)| (key, value.to_owned())));
    flags.extend([
        ("upstream", upstreams.join(",")),
        ("services", text(services)),
        ("enrol-token-file", text(&dir.join(CREDENTIAL_FILE))),
    ]);
    flags.extend(ca.map(|ca| ("ca", text(ca))));
    match flags.iter().find(|(_, value)| value.contains(|letter: char| letter.is_whitespace() || "\"'\\$`".contains(letter))) {
        Some((key, _)) => Err(Error::Usage(format!("--{key} must have no spaces, quotes, backslashes or dollar signs"))),
        None => Ok(Vec::from_iter(flags.iter().map(|(key, value)| format!("--{key} {value}"))).join(" ")),
    }
}

fn are_nodes(upstreams: &[Url], enrolled: &Enrolled) -> bool {
    upstreams.iter().all(|url| enrolled.nodes.contains(&url.host_port()))
}

/// The agent's flags that an earlier `join` has written.
fn earlier_flags(environment: &str) -> BTreeMap<&str, &str> {
    let line = environment.lines().find_map(|line| line.strip_prefix("OPTIONS=\"--")?.strip_suffix('"'));
    line.into_iter().flat_map(|line| line.split(" --")).filter_map(|flag| flag.split_once(' ')).collect()
}

fn bearer(secret: &str) -> Option<HeaderValue> {
    token::parse(secret.as_bytes())
}

fn host_name() -> String {
    // past the seam: reads the name of this machine
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.split('.').next().unwrap_or_default().chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '-').collect()
}

fn write(vfs: &dyn Vfs, path: &Path, content: &str) -> Result<(), JoinError> {
    let written =
        path.parent().map_or(Ok(()), |dir| vfs.create_dir_all(dir)).and_then(|()| vfs.replace(path, content.as_bytes()));
    written.map_err(|error| JoinError::Write(path.to_owned(), error))
}
