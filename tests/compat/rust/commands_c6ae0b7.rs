//! The commands of commit c6ae0b7, and the traits of 411c108 that its messages can still have. Frozen.

use std::collections::HashSet;

use tidegate_client::{Client, Error, Run, admin::v1 as admin};
use tidegate_model::*;
use tidegate_proto::types::v1 as types;

pub fn main() -> Result<(), Box<dyn std::error::Error>> {
    let delete = CascadeDelete { product: ProductId::new("os")?, expected_version: None };
    let change = SettingsChange {
        expected_version: None, history_versions_max: None, audit_records_max: None, cluster_version: None, fleet_limits: None,
        cascade_delete: None, trust: Some(Box::new(TrustChange::Logout)),
    };
    assert_eq!(Command::from(TrustChange::Logout), Command::Settings(change.clone()));
    assert_eq!(Command::from(TrustChange::Logout).as_trust(), Some(&TrustChange::Logout));
    assert_eq!(Command::from(delete.clone()).as_cascade_delete(), Some(&delete));
    for command in [Command::from(delete), Command::Settings(change.clone())] {
        assert_eq!(Command::try_from(types::Command::from(&command))?, command);
        match command {
            Command::Settings(_) => {}
            Command::Apply(_) | Command::Transition(_) | Command::Delete(_) | Command::Batch(_) | Command::Token(_)
            | Command::ControllerStep(_) => unreachable!(),
        }
    }

    let message = types::SettingsChange::from(&change);
    assert_eq!(SettingsChange::try_from(message.clone())?, change);
    let messages = [message.clone(), message, Default::default()];
    assert_eq!(HashSet::from(messages.clone()).len(), 2);
    let requests = messages.map(|change| admin::UpdateSettingsRequest { change: Some(change), request_id: String::new() });
    assert_eq!(HashSet::from(requests).len(), 2);
    Ok(())
}

async fn calls(client: &Client, delete: CascadeDelete, entry: Entry) -> Result<(), Error> {
    client.batch(&[], &entry.request_id, Run::Dry).await?;
    client.batch(&[delete.into()], &entry.request_id, Run::Dry).await?;
    client.batch(entry.command.parts(), &entry.request_id, Run::Dry).await?;
    let _: Option<Command> = Proposal::try_from(client.proposals().await?.remove(0)).ok().and_then(|proposal| proposal.command);
    Ok(())
}
