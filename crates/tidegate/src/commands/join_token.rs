//! `join-token`.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_client::admin::v1::Member;
use tidegate_model::{BatchId, Digest, Enrolment, JoinRole, ProductChange, Timestamp, TrustChange};
use tidegate_planning::diagnosis::Finding;
use tidegate_platform::tls::ca_pin;
use tidegate_platform::{OsRandom, Random as _};
use tidegate_signing::JoinToken;

use crate::cli::Output;
use crate::cli::setup::JoinToken as Command;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print_documents, print_summary, text};
use crate::time;

/// A new token, before the cluster has it.
pub struct Invitation {
    pub id: BatchId,
    pub token: JoinToken,
    /// The command line that uses it.
    pub command: String,
}

impl Invitation {
    /// Generates a token that pins the cluster's CA.
    pub async fn new(client: &Client, role: JoinRole) -> Outcome<Self> {
        let pin = ca_pin(&client.authority().await?.certificate).map(Digest);
        if pin.is_none() && role != JoinRole::Agent {
            return Err(Failure::Refused(
                "JOIN_REFUSED: this cluster has certificates of its own, so only agents can join with a token; \
                 see `tidegate cluster join --help` and `tidegate edge --help`"
                    .to_owned(),
            ));
        }
        let (token, members) =
            (JoinToken::generate(role, pin, |bytes| OsRandom.fill(bytes)), client.cluster_status().await?.members);
        let scheme = if client.options().is_tls() { "https" } else { "http" };
        let urls = |address: fn(&Member) -> &String| {
            Vec::from_iter(members.iter().map(|it| format!("{scheme}://{}", address(it)))).join(",")
        };
        let command = match role {
            JoinRole::Agent => format!("tidegate-agent join --upstream {} --token {token}", urls(|it| &it.device_addr)),
            JoinRole::Node | JoinRole::Edge => format!("tidegate join --endpoint {} --token {token}", urls(|it| &it.admin_addr)),
        };
        let id = BatchId::new(&format!("{}-{:08x}", role.as_str(), OsRandom.u64() >> 32)).expect("letters, digits and a dash");
        Ok(Self { id, token, command })
    }

    /// Stores its hash in the cluster.
    pub async fn register(&self, client: &Client, count: u64, expires_at: Timestamp) -> Outcome {
        let enrolment = Enrolment { batch: self.id.clone(), hash: self.token.hash(), count, expires_at };
        change(client, self.token.role, ProductChange::OpenEnrolment { enrolment, issuers: BTreeSet::new() }).await
    }
}

/// Runs a join-token command.
pub async fn join_token(client: &Client, output: Output, command: &Command) -> Outcome {
    match command {
        Command::Create { role, count, expires } => {
            let (role, expires_at) = (JoinRole::parse(role).expect("clap has checked it"), time::expiry(expires)?);
            let invitation = Invitation::new(client, role).await?;
            let result = invitation.register(client, *count, expires_at).await;
            match &result {
                Ok(()) if role == JoinRole::Agent => {
                    note("run this as root on each machine, with the flags of its service, e.g. --product web --run")
                }
                Ok(()) => note("run this as root on the new machine"),
                Err(Failure::AwaitsReview(..)) => note("this works once the change is approved"),
                Err(_) => return result,
            }
            let Invitation { id, token, command } = invitation;
            let value = map([("id", text(id.as_str())), ("token", text(token.to_string())), ("command", text(&command))]);
            print_summary(output, &value, command);
            result
        }
        Command::List => {
            let row = |(role, token, used): (JoinRole, Enrolment, Option<u64>)| {
                map([
                    ("id", text(token.batch.as_str())),
                    ("role", text(role.as_str())),
                    ("used", number(used)),
                    ("count", number(token.count)),
                    ("expires_at", time::instant(token.expires_at.as_millis())),
                ])
            };
            let columns = columns("id, role, used, count, expires=expires_at");
            print_documents(output, list(client).await?.into_iter().map(row).collect(), &columns);
            Ok(())
        }
        Command::Revoke { id } => {
            let found = list(client).await?.into_iter().find(|(_, token, _)| token.batch.as_str() == id);
            let missing = || {
                Failure::Refused(format!(
                    "NOT_FOUND: join token {id} does not exist or is already revoked; see `tidegate join-token list`"
                ))
            };
            let (role, token, _) = found.ok_or_else(missing)?;
            change(client, role, ProductChange::CloseEnrolment(token.batch))
                .await
                .map(|()| note(format!("revoked join token {id}")))
        }
    }
}

/// Warns of the tokens with which a machine can still obtain the cluster's keys.
pub async fn open_node_tokens(client: &Client) -> Vec<Finding> {
    let is_open = |(role, token, used): &(JoinRole, Enrolment, Option<u64>)| {
        *role == JoinRole::Node && token.expires_at > time::now() && used.is_none_or(|used| used < token.count)
    };
    let finding = |(_, Enrolment { batch, expires_at, .. }, _)| {
        let found = format!("{batch} adds a node, without review, until {expires_at}");
        Finding::warning("join token", found, format!("tidegate join-token revoke {batch}"))
    };
    // A caller that may not list them learns nothing.
    list(client).await.unwrap_or_default().into_iter().filter(is_open).map(finding).collect()
}

/// Each token, with its uses if the fleet state is available.
async fn list(client: &Client) -> Outcome<Vec<(JoinRole, Enrolment, Option<u64>)>> {
    let mut tokens = Vec::new();
    for role in JoinRole::ALL {
        let response = client.trust(Some(&role.product()), false).await?;
        for token in crate::lookup::trust_table(&response)?.values().flat_map(|trust| &trust.enrolments) {
            tokens.push((
                role,
                token.clone(),
                response.enrolled.get(&format!("{}/{}", role.product_name(), token.batch)).copied(),
            ));
        }
    }
    Ok(tokens)
}

async fn change(client: &Client, role: JoinRole, change: ProductChange) -> Outcome {
    Ok(client.change_trust(&TrustChange::Product { product: role.product(), change }, &client.request_id()).await.map(drop)?)
}
