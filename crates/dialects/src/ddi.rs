//! hawkBit's Direct Device Integration API (DDI), used by SWUpdate, rauc-hawkbit-updater and others.
//!
//! A device polls and follows links. An offer becomes a numbered *action*, on which the device sends feedback until it is closed.
//! Polls carry no version, so the server stores each device's state ([`DdiDevice`]). [`action`] has the transitions.

pub mod action;
mod deployment;
mod feedback;
mod request;
mod write;

use percent_encoding::percent_decode_str;

pub use tidegate_proto::storage::v1::{DdiAction, DdiActionState, DdiAutoConfirm, DdiDevice};

pub use self::deployment::Deployment;
pub use self::feedback::{ConfigData, Confirmation, Feedback, Mode, message_of, read_json};
pub use self::request::check_request;
pub use self::write::{Links, action_body, artifacts, auto_confirm, cancel, error, poll};

/// A DDI resource. Numbers are action ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The poll.
    Root,
    /// The software to install.
    Deployment(u32),
    /// Installation progress.
    DeploymentFeedback(u32),
    /// A cancellation.
    Cancel(u32),
    /// The result of a cancellation.
    CancelFeedback(u32),
    /// The installed action.
    Installed(u32),
    /// A version that was installed outside an action.
    InstalledByName,
    /// The device's attributes.
    ConfigData,
    /// The auto-confirmation status.
    Confirmations,
    /// An action that awaits confirmation.
    Confirmation(u32),
    /// Confirms or denies an action.
    ConfirmationFeedback(u32),
    /// Turns auto-confirmation on or off.
    AutoConfirm(bool),
    /// Files of an action.
    Artifacts(u32),
    /// One file, by name.
    Artifact(u32, String),
}

/// A parsed DDI path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address<'p> {
    /// The product, which hawkBit calls the tenant.
    pub product: String,
    /// Key of the device.
    pub device: String,
    /// The path up to and including the device, still percent-encoded.
    pub base: &'p str,
    /// The requested resource.
    pub resource: Resource,
}

/// Whether a path is one of this protocol.
#[must_use]
pub fn is_ours(path: &str) -> bool {
    path.split('/').nth(2) == Some("controller")
}

/// Reads `/{product}/controller/v1/{device}` and what is below; `None` if there is no such resource.
#[must_use]
pub fn address(path: &str) -> Option<Address<'_>> {
    let text = |part: &str| Some(percent_decode_str(part).decode_utf8().ok()?.into_owned()).filter(|text| !text.is_empty());
    let mut parts = path.strip_prefix('/')?.split('/');
    let product = text(parts.next()?)?;
    let ("controller", "v1") = (parts.next()?, parts.next()?) else { return None };
    let device = text(parts.next()?)?;
    let rest: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    let below: usize = path.match_indices('/').nth(4).map_or(path.len(), |(at, _)| at);
    let number = |text: &str| text.parse::<u32>().ok();
    let resource = match rest.as_slice() {
        [] => Resource::Root,
        ["deploymentBase", id] => Resource::Deployment(number(id)?),
        ["deploymentBase", id, "feedback"] => Resource::DeploymentFeedback(number(id)?),
        ["cancelAction", id] => Resource::Cancel(number(id)?),
        ["cancelAction", id, "feedback"] => Resource::CancelFeedback(number(id)?),
        ["installedBase"] => Resource::InstalledByName,
        ["installedBase", id] => Resource::Installed(number(id)?),
        ["configData"] => Resource::ConfigData,
        ["confirmationBase"] => Resource::Confirmations,
        ["confirmationBase", "activateAutoConfirm"] => Resource::AutoConfirm(true),
        ["confirmationBase", "deactivateAutoConfirm"] => Resource::AutoConfirm(false),
        ["confirmationBase", id] => Resource::Confirmation(number(id)?),
        ["confirmationBase", id, "feedback"] => Resource::ConfirmationFeedback(number(id)?),
        ["softwaremodules", id, "artifacts"] => Resource::Artifacts(number(id)?),
        ["softwaremodules", id, "artifacts", name] => Resource::Artifact(number(id)?, text(name)?),
        _ => return None,
    };
    Some(Address { product, device, base: &path[..below], resource })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_names_product_device_and_resource() {
        let read = |path| address(path).map(|found| (found.product, found.device, found.base.len(), found.resource));
        let device = |resource| Some(("DEFAULT".to_owned(), "d 7".to_owned(), "/DEFAULT/controller/v1/d%207".len(), resource));
        assert_eq!(read("/DEFAULT/controller/v1/d%207"), device(Resource::Root));
        assert_eq!(read("/DEFAULT/controller/v1/d%207/"), device(Resource::Root));
        assert_eq!(read("/DEFAULT/controller/v1/d%207/deploymentBase/42/feedback"), device(Resource::DeploymentFeedback(42)));
        assert_eq!(
            read("/DEFAULT/controller/v1/d%207/softwaremodules/1/artifacts/a%2Fb.swu"),
            device(Resource::Artifact(1, "a/b.swu".to_owned()))
        );
        for path in ["/x/controller/v2/d", "/x/controller/v1/", "/x/controller/v1/d/deploymentBase/-1", "/x/controller/v1/d/y"] {
            assert_eq!(read(path), None, "{path}");
        }
        assert!(is_ours("/x/controller/v1/d") && !is_ours("/v1/check"));
    }
}
