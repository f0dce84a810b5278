//! hawkBit's Direct Device Integration API (DDI), used by SWUpdate, rauc-hawkbit-updater and others.
//!
//! A device polls and follows links. An offer becomes a numbered *action*, on which the device sends feedback until it is closed.
//! Polls carry no version, so the server stores each device's state ([`DdiDevice`]). [`action`] has the transitions.

pub mod action;
mod deployment;
pub mod fallback;
mod feedback;
mod messages;
pub(crate) mod not_undone;
mod phase;
mod request;
mod write;

use percent_encoding::percent_decode_str;

pub use tidegate_proto::storage::v1::{DdiAction, DdiActionState, DdiAutoConfirm, DdiDevice, Fact};

pub use self::deployment::Deployment;
pub use self::feedback::{ConfigData, Confirmation, Feedback, Mode, read_json};
pub use self::request::{
    REFLASH_CHECK_POLLS, check_request, is_version_awaited, may_have_stale_attributes, may_run_another_version,
};
pub use self::write::{Links, action_body, artifacts, auto_confirm, cancel, error, poll};
use crate::endpoint::Endpoint;

/// Hosted files for old Zephyr clients, which accept only links below the tenant `DEFAULT`.
pub const ZEPHYR_DOWNLOAD: Endpoint = Endpoint::new("GET, HEAD", "/DEFAULT/controller/v1/-/payloads/{sha256}");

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

/// Builds a resource from the `{action}` and `{file}` in its path.
type Constructor = fn(u32, String) -> Resource;

/// Defines the endpoints and their resources from one list.
macro_rules! resources {
    ($($allow:literal $path:literal => $constructor:expr,)*) => {
        pub(crate) const ENDPOINTS: &[Endpoint] = &[$(Endpoint::new($allow, concat!("/{product}/controller/v1/{device}", $path))),*];
        const RESOURCES: &[(&str, Constructor)] = &[$(($path, $constructor)),*];
    };
}

resources! {
    "GET, HEAD" "" => |_, _| Resource::Root,
    "GET, HEAD" "/deploymentBase/{action}" => |id, _| Resource::Deployment(id),
    "POST" "/deploymentBase/{action}/feedback" => |id, _| Resource::DeploymentFeedback(id),
    "GET, HEAD" "/cancelAction/{action}" => |id, _| Resource::Cancel(id),
    "POST" "/cancelAction/{action}/feedback" => |id, _| Resource::CancelFeedback(id),
    "PUT, POST" "/installedBase" => |_, _| Resource::InstalledByName,
    "GET, HEAD" "/installedBase/{action}" => |id, _| Resource::Installed(id),
    "PUT, POST" "/configData" => |_, _| Resource::ConfigData,
    "GET, HEAD" "/confirmationBase" => |_, _| Resource::Confirmations,
    "POST" "/confirmationBase/activateAutoConfirm" => |_, _| Resource::AutoConfirm(true),
    "POST" "/confirmationBase/deactivateAutoConfirm" => |_, _| Resource::AutoConfirm(false),
    "GET, HEAD" "/confirmationBase/{action}" => |id, _| Resource::Confirmation(id),
    "POST" "/confirmationBase/{action}/feedback" => |id, _| Resource::ConfirmationFeedback(id),
    "GET, HEAD" "/softwaremodules/{action}/artifacts" => |id, _| Resource::Artifacts(id),
    "GET, HEAD" "/softwaremodules/{action}/artifacts/{file}" => Resource::Artifact,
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
    /// Its entry in the route table.
    pub endpoint: &'static Endpoint,
}

/// Reads `/{product}/controller/v1/{device}` and what is below; `None` if there is no such resource.
#[must_use]
pub fn address(path: &str) -> Option<Address<'_>> {
    let text = |part: &str| Some(percent_decode_str(part).decode_utf8().ok()?.into_owned()).filter(|text| !text.is_empty());
    let mut parts = path.strip_prefix('/')?.split('/');
    let product = text(parts.next()?)?;
    let ("controller", "v1") = (parts.next()?, parts.next()?) else { return None };
    let device = text(parts.next()?)?;

    let below: usize = path.match_indices('/').nth(4).map_or(path.len(), |(at, _)| at);
    let (endpoint, resource) = ENDPOINTS.iter().zip(RESOURCES).find_map(|(endpoint, (template, constructor))| {
        let mut parts = parts.clone().filter(|part| !part.is_empty());
        let (mut action, mut file) = (0, String::new());
        for expected in template.split('/').skip(1) {
            match (expected, parts.next()?) {
                ("{action}", part) => action = part.parse().ok()?,
                ("{file}", part) => file = text(part)?,
                (_, part) if part == expected => {}
                _ => return None,
            }
        }
        parts.next().is_none().then(|| (endpoint, constructor(action, file)))
    })?;
    Some(Address { product, device, base: &path[..below], resource, endpoint })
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
    }
}
