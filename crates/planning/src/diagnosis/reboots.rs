//! Warns before reboot groups reach their shared limit.

use super::Finding;

/// 70% of the groups that fit if all have the longest names.
const WARNING_GROUPS: usize = 70_000;

/// A finding if there are so many reboot groups that new ones may be refused.
pub fn of_reboot_groups(groups: usize) -> Option<Finding> {
    (groups >= WARNING_GROUPS).then(|| {
        let found = format!("{groups} reboot groups exist; once they take 64 MiB, clients cannot lock new ones");
        let advice = "reserve yours with `tidegate reboot slots`; remove abandoned ones with `reboot list` and `reboot release`";
        Finding::warning("reboot groups", found, advice)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_groups_are_a_finding() {
        assert!(of_reboot_groups(1_000).is_none());
        assert!(of_reboot_groups(112_000).is_some_and(|finding| finding.found.starts_with("112000 reboot groups")));
    }
}
