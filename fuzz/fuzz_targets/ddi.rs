//! Fuzzes DDI and FleetLock requests. Handling must not panic, and action ids must stay sequential.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_dialects::ddi::{self, ConfigData, Confirmation, DdiDevice, Feedback, Links, action};
use tidegate_dialects::fleet_lock::{Client, RebootGroup, lock, slots};

fuzz_target!(|bytes: &[u8]| {
    if let Ok(path) = std::str::from_utf8(bytes) {
        let _address = ddi::address(path);
    }
    let offer = tidegate_check::Offer::sample(&[]);
    let wanted = action::CurrentOffer { offer: &offer, needs_consent: false, has_failed: true, is_retried: false };
    let mut device = DdiDevice::default();
    let mut group = RebootGroup::default();
    for part in bytes.split(|byte| *byte == 0) {
        action::decide(&mut device, Some(&wanted).filter(|_| part.len() % 2 == 0));
        let id = device.action.as_ref().map_or(0, |action| action.id);
        if let Ok(feedback) = Feedback::read(part) {
            let apply = if part.len() % 3 == 0 { action::apply_cancel_feedback } else { action::apply_feedback };
            let _applied = apply(&mut device, id, &feedback);
        }
        if let Ok(body) = ConfigData::read(part) {
            body.apply(&mut device);
        }
        let _confirmed = Confirmation::read(part).map(|body| action::confirm(&mut device, id, body.is_confirmed, &body.details));
        let next = device.action.as_ref().map_or(0, |action| action.id);
        assert!(next == id || next == id + 1, "action ids are sequential");
        let poll = ddi::poll(&device, Links { base: "http://x" }, 300);
        assert!(serde_json::from_str::<serde_json::Value>(&poll).is_ok());
        if let Ok(client) = Client::read(part) {
            let _granted = lock(&mut group, &client.id, 0).is_ok();
        }
        assert!(group.holders.len() <= slots(&group));
    }
});
