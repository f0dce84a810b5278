//! Health check for the endpoints of a CLI context.

use super::Finding;

/// Warns if a context names nodes directly, and lacks some. Both lists have `HOST:PORT`. A load balancer needs no other endpoint.
#[must_use]
pub fn of_context(name: &str, scheme: &str, endpoints: &[&str], members: &[&str]) -> Option<Finding> {
    let missing = Vec::from_iter(members.iter().copied().filter(|member| !endpoints.contains(member)));
    (!missing.is_empty() && missing.len() < members.len()).then(|| {
        let found = format!("{name} lacks {}, so commands fail if its other nodes are down", missing.join(", "));
        let urls = Vec::from_iter(members.iter().map(|member| format!("{scheme}://{member}"))).join(",");
        Finding::warning("context", found, format!("tidegate context set {name} --endpoint {urls}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_context_with_some_of_the_nodes_is_reported() {
        let advice = |endpoints| of_context("prod", "https", endpoints, &["a:1", "b:1"]).map(|finding| finding.advice);
        assert_eq!(advice(&["a:1", "gone:1"]).as_deref(), Some("tidegate context set prod --endpoint https://a:1,https://b:1"));
        assert_eq!((advice(&["b:1", "a:1"]), advice(&["balancer:443"])), (None, None));
    }
}
