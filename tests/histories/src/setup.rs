//! The configuration with which a history starts.

use tidegate_machine::built_in;
use tidegate_manifest::Source;
use tidegate_model::{
    Artifact, Command, Digest, Document, IdentityMode, Owner, ProductChange, ProductId, PrometheusQuery, Role, Span, Spec,
    Threshold, TokenGrant, TokenTerms, TrustChange,
};
use tidegate_planning::staging::{Staging, parse_stages};

use crate::cluster::{Cluster, principal, product};
use crate::history::{BAKE_TICKS, Feature, History, Ring, TICK_SECS};

pub const BAKE: Span = Span::from_secs(BAKE_TICKS as u64 * TICK_SECS);
pub const SHARES: &str = "some=40,all=100";
pub const OPERATOR: &str = "operator";
/// The operator after a second login.
pub const OPERATOR_AGAIN: &str = "operator.again";
pub const REVIEWER: &str = "reviewer";
/// A token for another product.
pub const OUTSIDER: &str = "outsider";
const ADMIN: &str = "admin";

pub fn configure(cluster: &mut Cluster, history: &History) {
    let mut objects = vec!["kind: bundle, id: app-1.0.0, product: app, version: 1.0.0".to_owned()];
    objects.extend(history.rings().into_iter().map(Ring::name).map(|ring| {
        format!(
            "kind: release, id: first-{ring}, product: app, cohort: {ring}, bundle: app-1.0.0, version: 1.0.0, adopt: completed"
        )
    }));
    if history.has(Feature::Windows) {
        let terms = "scope: {selector: {attributes: {site: [c]}}}, window: {cron: '30 1-23/2 * * *', duration: 30m}";
        objects.push(format!("kind: hold, id: window, product: app, hold: window, {terms}"));
    }
    let mut commands = vec![Command::Apply([repository(history), documents(&objects)].concat())];
    if history.has(Feature::Review) || history.has(Feature::ScopedRoles) {
        let scope = history.has(Feature::ScopedRoles).then(product);
        let tokens = [
            (ADMIN, None),
            (REVIEWER, None),
            (OPERATOR_AGAIN, scope.clone()),
            (OPERATOR, scope),
            (OUTSIDER, ProductId::new("other").ok()),
        ];
        commands.extend(tokens.map(|(name, scope)| token(name, scope)));
    }
    let guard = |change| Command::from(TrustChange::Product { product: product(), change });
    commands.extend(history.has(Feature::Review).then(|| guard(ProductChange::Identity(IdentityMode::Reports))));
    commands.into_iter().for_each(|command| cluster.write(ADMIN, command).expect("the setup is valid"));
    if history.has(Feature::Review) {
        let proposal =
            cluster.write(ADMIN, guard(ProductChange::Review(true))).err().and_then(|rejection| rejection.current_version);
        cluster.write(REVIEWER, TrustChange::Approve(proposal.expect("review needs a review")).into()).expect("two admins agree");
    }
}

/// The product and its cohorts, as they would be kept in git.
pub fn repository(history: &History) -> Vec<Document> {
    let scheme = if history.has(Feature::Images) { "natural" } else { "semver" };
    let mut objects =
        vec![format!("kind: product, id: app, version_scheme: {scheme}, default_cohort: stable, allow_unregistered: true")];
    for ring in history.rings() {
        let rules = format!(", rules: [{{attributes: {{ring: [{}]}}}}]", ring.name());
        let fields = match ring {
            Ring::Stable => String::new(),
            Ring::Beta => rules,
            Ring::Mirror => format!("{rules}, follows: stable"),
            Ring::Racks => {
                let gate = format!("{{tolerate_percent: 1, stop_percent: 10, bake: {BAKE}, deadline: {BAKE}}}");
                let stage = format!("{{name: sites, domains: {{key: site, values: [a, b, c]}}, gate: {gate}}}");
                format!("{rules}, default_policy: {{auto_complete: true, stages: [{stage}]}}")
            }
        };
        objects.push(format!("kind: cohort, id: {}, product: app{fields}", ring.name()));
    }
    let mut documents = documents(&objects);
    for document in &mut documents {
        if let Spec::Cohort(cohort) = &mut document.spec
            && cohort.follows.is_some()
        {
            cohort.default_policy = Some(built_in::gated(BAKE));
        } else if let Spec::Cohort(cohort) = &mut document.spec
            && cohort.id.as_str() == Ring::Stable.name()
            && history.has(Feature::Queries)
        {
            let query = PrometheusQuery::new("prod", "{{version}}").within(None, Threshold::parse("0.5").ok());
            let stages = history.has(Feature::Shares).then(|| parse_stages(SHARES).expect("they increase"));
            let staging = Staging { stages, bake: BAKE, max_failure_share: None, min_sample: None, selector: Default::default() };
            let stages = cohort.default_policy.insert(staging.policy(0)).stages.iter_mut();
            stages.flat_map(|stage| &mut stage.gate).for_each(|gate| gate.prometheus = Some(query.clone()));
        }
    }
    documents
}

/// Parses objects that are written as YAML flow mappings without the braces.
pub fn documents(objects: &[String]) -> Vec<Document> {
    let text = objects.iter().flat_map(|fields| ["--- {", fields, "}\n"]).collect();
    let parsed =
        tidegate_manifest::parse(&[Source { name: "history".to_owned(), text }]).expect("the test writes valid manifests");
    parsed.into_iter().map(|located| located.value).collect()
}

pub fn file(number: usize, platform: Option<&str>) -> Artifact {
    Artifact {
        name: format!("app-{number}.bin"),
        size: 1,
        sha256: format!("{number:064}"),
        base_sha256: None,
        url: Some(format!("https://downloads.example/app-{number}.bin")),
        digests: Default::default(),
        signature: None,
        platform: platform.map(str::to_owned),
    }
}

fn token(name: &str, scope: Option<ProductId>) -> Command {
    let role = if scope.is_some() { Role::Operate } else { Role::Admin };
    let owner = Some(Owner { name: name.trim_end_matches(".again").to_owned(), is_person: true });
    let terms = TokenTerms { products: scope.into_iter().collect(), owner, ..TokenTerms::default() };
    TrustChange::Token(TokenGrant { name: principal(name), hash: Some(Digest::of("secret", name.as_bytes())), role, terms })
        .into()
}
