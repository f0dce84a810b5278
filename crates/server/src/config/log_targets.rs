//! Aliases of log targets: `tidegate_server` selects all services of a node, and the module names of earlier releases keep working.

/// Pairs of an alias and a module that it selects. Modules that never logged need none.
const ALIASES: &[(&str, &str)] = &[
    ("tidegate_server", "tidegate_admin"),
    ("tidegate_server", "tidegate_api"),
    ("tidegate_server", "tidegate_events"),
    ("tidegate_server", "tidegate_payloads"),
    ("tidegate_server", "tidegate_replica"),
    ("tidegate_server", "tidegate_webhooks"),
    ("tidegate_server::backup", "tidegate_replica::backup"),
    ("tidegate_server::beginning", "tidegate_replica::initial_version"),
    ("tidegate_server::event_log", "tidegate_events::service"),
    ("tidegate_server::event_log::archive", "tidegate_events::archive"),
    ("tidegate_server::event_log::archive", "tidegate_events::retention"),
    ("tidegate_server::event_log::fetch", "tidegate_events::backfill"),
    ("tidegate_server::event_log::gather", "tidegate_events::propose"),
    ("tidegate_server::event_log::members", "tidegate_events::members"),
    ("tidegate_server::event_log::read", "tidegate_events::read"),
    ("tidegate_server::journal", "tidegate_replica::journal"),
    ("tidegate_server::journal::recorded", "tidegate_replica::journal::snapshot_gate"),
    ("tidegate_server::journal::writer", "tidegate_replica::journal::writer"),
    ("tidegate_server::membership", "tidegate_admin::membership"),
    ("tidegate_server::operation_audit", "tidegate_replica::operation_audit"),
    ("tidegate_server::payloads", "tidegate_payloads"),
    ("tidegate_server::payloads::bucket", "tidegate_payloads::bucket_sync"),
    ("tidegate_server::payloads::gc", "tidegate_payloads::gc_loop"),
    ("tidegate_server::payloads::monitor", "tidegate_payloads::monitor"),
    ("tidegate_server::payloads::ownership", "tidegate_payloads::ownership"),
    ("tidegate_server::payloads::repair", "tidegate_payloads::repair"),
    ("tidegate_server::steering::run", "tidegate_events::control_loop"),
    ("tidegate_server::verify", "tidegate_replica::verify"),
    ("tidegate_server::webhooks::deliver", "tidegate_webhooks::deliver"),
    ("tidegate_server::webhooks::due", "tidegate_webhooks::due"),
    ("tidegate_payloads::payloads", "tidegate_pieces"),
];

/// Adds a directive for each module that `directives` select through an alias. As in `tracing`, a target matches by prefix.
pub(super) fn expand(directives: Vec<String>) -> Vec<String> {
    let mut parts: Vec<_> = directives.iter().map(|text| text.split_at(text.find(['[', '=']).unwrap_or(text.len()))).collect();
    // Among equal targets the last directive wins, so specific aliases follow general ones, and explicit directives come last.
    parts.sort_by_key(|(target, _)| target.len());
    let mut expanded = Vec::new();
    for (target, rest) in parts {
        let mut covered = vec![target];
        for (alias, module) in ALIASES {
            // Parents come first. A redundant directive for a submodule would override an explicit one for its crate.
            if alias.starts_with(target) && !covered.iter().any(|parent| module.starts_with(parent)) {
                covered.push(module);
                expanded.push(format!("{module}{rest}"));
            }
        }
    }
    expanded.extend(directives);
    expanded
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tracing_subscriber::EnvFilter;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn a_filter_for_the_server_selects_the_code_in_its_services() {
        for (filter, module, logs_debug) in [
            ("info,tidegate_server=debug", "tidegate_server::node", true),
            ("info,tidegate_server=debug", "tidegate_events::archive", true),
            ("info,tidegate_server=debug", "tidegate_consensus", false),
            ("tidegate_server", "tidegate_admin::membership", true),
            ("debug,tidegate_server=off", "tidegate_replica::verify", false),
            ("tidegate_server::event_log=debug", "tidegate_events::propose", true),
            ("tidegate_server::event_log=debug", "tidegate_events::control_loop", false),
            ("tidegate_server::steering=debug", "tidegate_events::control_loop", true),
            ("tidegate_server::payloads=debug,tidegate_server=warn", "tidegate_payloads::repair", true),
            ("tidegate_server::payloads::gc=warn,tidegate_server=debug", "tidegate_payloads::gc_loop", false),
            ("tidegate_events=warn,tidegate_server=debug", "tidegate_events::archive", false),
            ("tidegate_payloads=debug", "tidegate_pieces::cache", true),
        ] {
            let directives = expand(filter.split(',').map(str::to_owned).collect()).join(",");
            let targets: Targets = EnvFilter::new(directives).to_string().parse().unwrap();
            assert_eq!(targets.would_enable(module, &tracing::Level::DEBUG), logs_debug, "{module} with {filter}");
        }
    }

    #[test]
    fn every_alias_selects_a_module_that_exists() {
        for (_, module) in ALIASES {
            let name = module.strip_prefix("tidegate_").unwrap();
            let (package, path) = name.split_once("::").unwrap_or((name, "lib"));
            let path = format!("{}/../{package}/src/{}", env!("CARGO_MANIFEST_DIR"), path.replace("::", "/"));
            assert!([".rs", "/mod.rs"].iter().any(|end| std::fs::exists(format!("{path}{end}")).unwrap()), "{module}");
        }
    }
}
