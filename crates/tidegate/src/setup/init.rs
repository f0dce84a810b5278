//! `init`. Each step can be repeated, and the configuration is written after everything that the node needs.

use std::path::Path;
use std::time::Duration;

use tidegate_client::Client;
use tidegate_keyring::{AdminRequest, Keyring};
use tidegate_manifest::print::Value;
use tidegate_model::{JoinRole, Principal, Span, TrustChange};
use tidegate_platform::tls::{ca_pin, following_ca_file};
use tidegate_platform::{OsRandom, Platform, Random as _};
use tidegate_server::config::Fragment;
use tidegate_server::{Config, read_keyring};
use tidegate_signing::secret_hash;
use tokio::time::Instant;

use super::machine::{Machine, NODE, write_data_file};
use super::node::{self, Membership, UNFINISHED};
use crate::cli::backup::EpochOptions;
use crate::cli::setup::Init;
use crate::cli::{Global, Output};
use crate::commands::join_token::Invitation;
use crate::commands::{backup, new_epoch, token};
use crate::contexts::{self, Context};
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, print, print_line, text};
use crate::{connect, files, time};

const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const TOKEN_LIFETIME: Span = Span::from_secs(3_600);
/// The tokens that it prints: role, count and what they are for.
const INVITATIONS: [(JoinRole, u64, &str); 3] = [
    (JoinRole::Node, 2, "Add nodes, until there are three:"),
    (JoinRole::Agent, 100, "Add up to 100 machines, each with the flags of its service, e.g. --product web --run:"),
    (JoinRole::Edge, 1, "Add an edge, if devices are far away:"),
];

/// Creates the cluster, or finishes that, schedules its backup, and prints new join commands.
pub async fn init(global: &Global, arguments: &Init) -> Outcome {
    let (machine, admin) = (Machine::new(&arguments.machine, NODE)?, admin_name(arguments)?);
    // It fails now if there is no place for the credential.
    Context::open(global.context.as_deref().unwrap_or("tidegate"))?;
    let config = match node::existing(&machine)? {
        Some(config) => config,
        None => create(global, &machine, arguments)?,
    };
    let keyring = read_keyring(&*Platform::system().vfs, &config.data_dir).map_err(anyhow::Error::new)?;
    let (is_unfinished, has_joined) = (node::unfinished_file(&config), !config.bootstrap.contains(&config.peer_addr()));
    let is_unfinished = is_unfinished.exists() && !has_joined;
    let current = contexts::current();
    let context = match contexts_of(&keyring).max_by_key(|it| Some(&it.name) == current.as_ref()) {
        _ if is_unfinished => request_admin(global, &config, &keyring, &admin)?,
        Some(context) => context,
        None => {
            return Err(Failure::Refused(format!(
                "ALREADY_INITIALIZED: this machine is node {} of cluster {}, and this user has no context for it; \
                 see `tidegate context set` and `tidegate cluster grant-admin`",
                config.node, config.cluster_name
            )));
        }
    };
    contexts::make_current(&context.name)?;
    if !node::start(&machine, &config).await? {
        return Ok(());
    }
    let mut own = Global { endpoint: Vec::new(), ca: None, token_file: None, ..global.clone() };
    context.apply(&mut own);
    let client = connect::client(&own)?;
    await_token(&client, is_unfinished).await?;
    // A restored cluster keeps its settings.
    if is_unfinished && config.epoch == 1 {
        client.change_trust(&TrustChange::RequireEdgeRole(true), &client.request_id()).await?;
    }
    if is_unfinished && config.epoch > 1 {
        note(format!("token {admin} now has the secret in {}, and no other", context.file("token").display()));
    }
    let _was_unfinished = is_unfinished && std::fs::remove_file(node::unfinished_file(&config)).is_ok();
    note(format!("cluster {} is running; later commands use the context {}", config.cluster_name, context.name));
    if context.file("recovery.key").exists() {
        note(format!("move {} off this machine: a restore needs it", context.file("recovery.key").display()));
    }
    super::daily_backup::schedule(&machine, &config, &context, &client).await?;
    invite(&client, global.output, &context).await
}

fn admin_name(arguments: &Init) -> Outcome<String> {
    let user = std::env::var("SUDO_USER").ok().filter(|user| user != "root" && Principal::is_valid(user));
    let name = arguments.admin.clone().or(user).unwrap_or_else(|| "admin".to_owned());
    super::grant_admin::check_name(&name).map(|()| name)
}

/// Writes the keys or restores a backup, and then the configuration.
fn create(global: &Global, machine: &Machine<'_>, arguments: &Init) -> Outcome<Config> {
    let (host, dir) = (machine.host(None)?, &machine.data_dir);
    machine.check(node::listen_addresses(machine, &host))?;
    let backup = arguments.restore.as_deref().map(backup::directory::resolve).transpose()?;
    let epoch = match (&backup, arguments.epoch) {
        (Some(path), None) => backup::read(path)?.0.epoch + 1,
        (_, epoch) => epoch.unwrap_or(1),
    };
    let text = node::configuration(machine, &host, &Membership { cluster: &arguments.name, epoch, node: 1, is_first: true });
    let settings = Fragment::from_toml(&machine.config_file.display().to_string(), &text)?;
    let (config, _) = Config::load([settings]).map_err(|error| error.problems)?;
    match &backup {
        // A restore needs an empty directory, and writes its identity last.
        Some(path) if !dir.join("identity").exists() => restore(global.output, &config, path, arguments)?,
        None if !dir.join(Keyring::FILE).exists() => {
            let keyring = Keyring::generate(time::now(), |bytes| OsRandom.fill(bytes)).map_err(anyhow::Error::new)?;
            write_data_file(dir, Keyring::FILE, &keyring.to_json())?;
        }
        Some(_) | None => {}
    }
    write_data_file(dir, UNFINISHED, "")?;
    machine.write_config(&text)?;
    note(format!("wrote {}, with the address {host}", machine.config_file.display()));
    node::load(&machine.config_file)
}

fn restore(output: Output, config: &Config, backup: &Path, arguments: &Init) -> Outcome {
    let options = EpochOptions::default();
    let cluster = new_epoch::restore_into(config, backup, arguments.recovery_key_file.as_deref(), &options)?;
    if output == Output::Table {
        new_epoch::report(output, config, &options, &cluster);
    }
    Ok(())
}

/// The contexts that trust one of the cluster's CAs.
fn contexts_of(keyring: &Keyring) -> impl Iterator<Item = Context> {
    let pins = Vec::from_iter(keyring.ca_certificates().filter_map(ca_pin));
    let pin_of = |context: &Context| ca_pin(&files::secret_text(&context.file("ca.pem")).ok()?);
    Context::all()
        .into_iter()
        .filter(move |context| context.credential().is_some() && pin_of(context).is_some_and(|pin| pins.contains(&pin)))
}

/// Saves a context of its own, and has the node create its token. After a restore, the other contexts of the cluster may have the
/// tokens of other people, so the marker of the unfinished setup names the one that a repetition continues with.
fn request_admin(global: &Global, config: &Config, keyring: &Keyring, admin: &str) -> Outcome<Context> {
    let begun = files::secret_text(&node::unfinished_file(config))?;
    let found = contexts_of(keyring).find(|context| context.name == begun);
    let name = || {
        global
            .context
            .clone()
            .filter(|name| Context::find(name).is_err())
            .unwrap_or_else(|| contexts::unused_name(&config.cluster_name))
    };
    let mut context = found.map_or_else(|| Context::open(&name()), Ok)?;
    write_data_file(&config.data_dir, UNFINISHED, &context.name)?;
    let authority = keyring.authority().ok_or_else(|| anyhow::Error::new(tidegate_keyring::Error::NoAuthority))?;
    context.write("ca.pem", &following_ca_file(&authority.certificate))?;
    if !context.file("token").exists() {
        context.write("token", &format!("{}\n", token::generate_secret().0))?;
    }
    // After a restore, the operator has it already.
    keyring
        .recovery_key()
        .filter(|_| config.epoch == 1)
        .map_or(Ok(()), |key| context.write("recovery.key", &format!("{key}\n")))?;
    context.save(&Global { endpoint: vec![node::admin_url(config)], ca: None, cert: None, key: None, ..global.clone() })?;
    let hash = secret_hash(files::secret_text(&context.file("token"))?.trim().as_bytes());
    write_data_file(&config.data_dir, AdminRequest::FILE, &AdminRequest::new(admin, hash, time::now()).to_json())?;
    Ok(context)
}

/// Waits until the cluster accepts the credential, which a new one creates once it has a leader.
async fn await_token(client: &Client, is_new: bool) -> Outcome {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        match client.trust(None, false).await {
            Err(_) if is_new && Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            result => return Ok(result.map(drop)?),
        }
    }
}

async fn invite(client: &Client, output: Output, context: &Context) -> Outcome {
    if client.trust(None, false).await?.products.iter().flat_map(|row| &row.trust).any(|trust| trust.review) {
        note("join tokens need review here: create one with `tidegate join-token create`");
        return Ok(());
    }
    let (mut created, missing_nodes) = (Vec::new(), 3_u64.saturating_sub(client.cluster_status().await?.members.len() as u64));
    for (role, count, purpose) in INVITATIONS {
        // A node receives all private keys, so no spare token is left.
        let count = if role == JoinRole::Node { count.min(missing_nodes) } else { count };
        if count == 0 {
            continue;
        }
        let invitation = Invitation::new(client, role).await?;
        invitation.register(client, count, time::now().plus(TOKEN_LIFETIME)).await?;
        created.push((purpose, invitation));
    }
    if output == Output::Table {
        created.iter().for_each(|(purpose, it)| format!("\n{purpose}\n  {}", it.command).lines().for_each(print_line));
        print_line("");
        note("Run them as root within an hour. `tidegate join-token create` prints further ones.");
        return Ok(());
    }
    let entry = |(_, it): &(_, Invitation)| {
        (it.token.role.as_str().to_owned(), map([("token", text(it.token.to_string())), ("command", text(&it.command))]))
    };
    print(output, &map([("context", text(&context.name)), ("join", Value::Map(created.iter().map(entry).collect()))]), &[]);
    Ok(())
}
