//! The search box: leads to the one thing that has this name, or else to a list.

use tidegate_fleet::find_devices;
use tidegate_model::DeviceKey;

use super::summary::{device_link, rollout_link};
use crate::context::Context;
use crate::params::link;
use crate::response::Reply;

pub fn redirect(cx: &Context<'_>) -> Reply {
    let (text, catalog) = (cx.params.get("q"), &cx.view.catalog);
    let links = |name: DeviceKey| {
        let found = find_devices(catalog, &cx.view.fleet_state, &Vec::from_iter(catalog.products().keys()), &name);
        found.iter().take(2).map(|(product, key)| device_link(product, key)).collect()
    };
    let devices: Vec<String> = DeviceKey::new(text).map(links).unwrap_or_default();
    let to = match (devices.as_slice(), cx.release(text), cx.product(text)) {
        ([device], ..) => device.clone(),
        ([], Ok(stored), _) => rollout_link(&stored.body.id),
        ([], _, Ok(product)) => format!("/releases/{}", product.id),
        _ => link("/devices", &[(if text.contains('=') && devices.is_empty() { "where" } else { "q" }, text)]),
    };
    Reply::Redirect { to, notice: String::new(), session: None }
}
