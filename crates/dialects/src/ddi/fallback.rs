//! Notices that a device runs older software than it has installed, because it fell back or was reflashed.
//!
//! A low `version` attribute alone means nothing: many devices report a constant, and others report success before they reboot. It
//! counts when it has decreased, or when the attribute `boot_id` shows a reboot.

use tidegate_model::Scheme;

use super::{DdiAction, DdiDevice, Fact};

/// The value of an attribute.
pub(crate) fn attribute<'a>(attributes: &'a [Fact], name: &str) -> Option<&'a str> {
    attributes.iter().find(|fact| fact.name == name).map(|fact| fact.value.as_str())
}

/// Compares the device's new attributes with those `before`. If it has gone back from the `installed` version, its reported version
/// counts from now on, and the action that it has lost is returned.
pub fn detect(device: &mut DdiDevice, before: &[Fact], installed: Option<&str>, scheme: Scheme) -> Option<DdiAction> {
    let pair = |name| attribute(before, name).zip(attribute(&device.attributes, name));
    let (previous, reported) = pair("version")?;
    let has_rebooted = pair("boot_id").is_some_and(|(old, new)| old != new);
    let is_credible = scheme.is_above(previous, reported) || (has_rebooted && previous == reported);
    if !is_credible || !scheme.is_above(installed.unwrap_or(previous), reported) {
        return None;
    }
    device.installed.replace(DdiAction::default()).filter(|action| !action.release.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_decrease_or_a_reboot_shows_a_fallback() {
        let facts = |text: &str| -> Vec<Fact> {
            ["version", "boot_id"]
                .into_iter()
                .zip(text.split(' '))
                .map(|(name, value)| Fact { name: name.into(), value: value.into() })
                .collect()
        };
        for (before, after, has_fallen_back) in [
            ("1.0.0", "1.0.0", false),
            ("1.0.0", "2.0.0-build.5", false),
            ("3.0.0", "2.0.0", false),
            ("2.0.0", "1.0.0", true),
            ("1.0.0 a", "1.0.0 a", false),
            ("1.0.0 a", "1.0.0 b", true),
            ("2.0.0 a", "2.0.0 b", false),
        ] {
            let installed = Some(DdiAction { release: "r2".to_owned(), ..DdiAction::default() });
            let mut device = DdiDevice { installed, attributes: facts(after), ..DdiDevice::default() };
            let lost = detect(&mut device, &facts(before), Some("2.0.0"), Scheme::SemVer);
            assert_eq!(lost.is_some(), has_fallen_back, "{before} -> {after}");
        }
    }
}
