//! Scope and review in the console.

use std::collections::BTreeSet;

use tidegate_model::{Owner, ProductChange, ProductId, Role, TokenTerms, TrustChange};

use super::browser::Browser;
use super::{apply, outcome, start_rollout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_page_shows_another_product() {
    let (cluster, mut root) = start_rollout().await;
    cluster.clients[0].record(vec![outcome("d1", "ZEBRA")]).await.unwrap();
    apply(&mut root, "{kind: product, id: kite, allow_unregistered: false}").await;
    cluster.grant("root", Role::Admin, TokenTerms::default()).await;
    cluster
        .grant("kite", Role::Admin, TokenTerms { products: [ProductId::new("kite").unwrap()].into(), ..TokenTerms::default() })
        .await;
    let mut scoped = Browser::new(root.address);
    root.sign_in("root-secret").await;
    scoped.sign_in("kite-secret").await.expect(200, &[]);
    let (mut paths, mut forms, mut found) = (vec!["/".to_owned()], BTreeSet::new(), BTreeSet::new());
    while let Some(path) = paths.pop() {
        let (full, own) = (root.get(&path).await, scoped.get(&path).await);
        for text in ["ZEBRA", "tag-a", ">d2<", "/rollouts/r1", "publish r1", "allow_unregistered: true", "3 devices"] {
            found.extend(full.body.contains(text).then_some(text));
            assert!(path.contains(text.trim_matches(['<', '>'])) || !own.body.contains(text), "{path} shows {text}");
        }
        // One link for each path and first parameter.
        paths.extend(
            full.links()
                .into_iter()
                .filter(|link| link.starts_with('/') && forms.insert(link.split('&').next().unwrap().to_owned())),
        );
    }
    assert_eq!(found.len(), 7, "{found:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_person_pauses_and_a_second_one_approves_the_resume() {
    let (cluster, mut root) = start_rollout().await;
    for name in ["root", "bob"] {
        cluster
            .grant(
                name,
                Role::Admin,
                TokenTerms { owner: Some(Owner { name: name.to_owned(), is_person: true }), ..TokenTerms::default() },
            )
            .await;
    }
    cluster
        .change_trust(
            "root",
            TrustChange::Product { product: ProductId::new("os").unwrap(), change: ProductChange::Review(true) },
        )
        .await
        .unwrap_err();
    let mut bob = Browser::new(root.address);
    root.sign_in("root-secret").await;
    bob.sign_in("bob-secret").await;
    let mut approve = async |shown: &str| {
        let path = bob.get("/").await.links().into_iter().find(|link| link.starts_with("/changes/")).unwrap();
        let page = bob.wait_for(&path, shown).await.expect(200, &["!(PAUSED)", "!(OFFER_LATEST)"]);
        bob.submit(&page, &format!("{path}/approve"), &[]).await.expect(200, &["Approved"]);
    };
    approve("person bob").await;
    let admin = &cluster.nodes[0].services().admin;
    let report = tidegate_proto::admin::v1::RecordInstallEventRequest { events: vec![outcome("d1", "")] };
    let refusal =
        admin.record_install_event(&admin.authenticate(Some(b"Bearer root-secret")).unwrap(), report).await.unwrap_err();
    assert!(refusal.to_string().contains("only its devices may report"), "{refusal}");
    let page = root.get("/rollouts/r1").await;
    root.submit(&page, "/pause", &[("release", "r1")]).await.expect(200, &["Paused r1"]);
    let preview = root.get("/actions/resume?release=r1").await.expect(200, &["second person"]);
    root.submit(&preview, "/actions/resume", &[("reason", "fixed")])
        .await
        .expect(200, &["Another person must approve", "!>Approve<"]);
    assert!(!cluster.clients[0].check("r0").await.eligible);
    approve("3 of 3 known devices").await;
    assert!(cluster.clients[0].check("r0").await.eligible);

    // A deletion has no field for its reason, and a rollback has.
    let preview = root.get("/actions/freeze?product=os").await;
    root.submit(&preview, "/actions/freeze", &[("reason", "holidays")]).await.expect(200, &["Done: "]);
    for (action, query) in [("delete", "kind=hold&id=freeze:os"), ("rollback", "release=r1")] {
        let (path, reason) = (format!("/actions/{action}"), format!("ticket {action}"));
        let preview = root.get(&format!("{path}?{query}")).await.expect(200, &["second person"]);
        root.submit(&preview, &path, &[("reason", &reason)]).await.expect(200, &[&format!("Reason: {reason}")]);
        root.wait_for("/audit", &reason).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_that_expires_soon_needs_attention() {
    let (cluster, mut browser) = start_rollout().await;
    let expires_at = Some(cluster.nodes[0].services().replica.now().plus(tidegate_model::Span::from_days(3)));
    cluster.grant("root", Role::Admin, TokenTerms::default()).await;
    cluster.grant("ci", Role::Operate, TokenTerms { expires_at, ..TokenTerms::default() }).await;
    browser.sign_in("root-secret").await;
    browser.get("/").await.expect(200, &["token ci", "tidegate cluster token update ci --expires 365d"]);
    cluster.stop().await;
}
