//! Configuration in git: what applying an export, or the same folder again, does after an operator has acted.
#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;
use tidegate_manifest::print::{export, to_yaml};
use tidegate_model::{Object, Ppm, ReleaseId, Verb};

use crate::fixtures::{Cluster, withdraw};

const VERSIONS: [&str; 3] = ["1.0.0", "2.0.0", "3.0.0"];

fn bundle(number: &str, rest: &str) -> String {
    format!("- {{kind: bundle, id: b{number}, product: web, version: {number}{rest}}}\n")
}

fn folder() -> String {
    let release = |number| {
        format!(
            "{}- {{kind: release, id: r{number}, product: web, cohort: stable, bundle: b{number}, version: {number}, \
             version_requirement: '<{number}', required: {}}}\n\
             - {{kind: policy, release: r{number}, stages: [{{name: a, exposure: {{percent: 50}}}}, {{name: b}}]}}\n",
            bundle(number, ""),
            number == "2.0.0"
        )
    };
    VERSIONS.map(release).concat() + "- {kind: hold, id: h, product: web, hold: freeze, scope: {device: other}}\n"
}

/// Performs one action of an operator, unless the lifecycle forbids it.
fn act(cluster: &mut Cluster, number: &str, action: usize) {
    let revert_to = ReleaseId::new("r1.0.0").ok();
    let verb = match action {
        0..=2 => Verb::Publish { supersede: true, insert_unphased: false },
        3 => Verb::Pause,
        4 => Verb::Resume { acknowledge: true },
        5 => Verb::Advance { domain: None },
        6 => Verb::Complete,
        7 => withdraw(),
        8 => Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: true },
        9 => Verb::Disable,
        10 => Verb::Enable,
        11 => return cluster.apply(&bundle(number, ", recalled: true")),
        _ => {
            return cluster.apply(&format!(
                "{{kind: hold, id: s{number}, product: web, hold: safeguard, scope: {{product: web}}, release: r{number}}}"
            ));
        }
    };
    drop(cluster.try_transition(&format!("r{number}"), verb));
}

proptest! {
    #[test]
    fn neither_the_export_nor_the_folder_undoes_what_an_operator_did(actions in proptest::collection::vec((0..3_usize, 0..13_usize), 0..20)) {
        let mut cluster = Cluster::with_versions(&[]);
        cluster.apply(&folder());
        for (release, action) in actions {
            act(&mut cluster, VERSIONS[release], action);
        }
        let objects = |cluster: &Cluster| cluster.catalog().objects().collect::<Vec<Object>>();
        let before = objects(&cluster);
        for manifests in [to_yaml(&export(&before)), folder()] {
            cluster.apply(&manifests);
            prop_assert_eq!(&objects(&cluster), &before, "{}", manifests);
        }
    }
}
