//! Private and public products, on nodes with default settings.

use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;

use crate::console;

/// `ask ADDRESS PRODUCT DEVICE [TOKEN_FILE]` checks, `fetch ADDRESS [TOKEN_FILE]` downloads `f`, and `report DEVICE [TOKEN_FILE]` reports.
const CLIENTS: &str = r#"
    $ echo 'curl -s -w " %{http_code}\n" -H "Authorization: Bearer $(cat ${4:-/dev/null})" "$1/v1/check?product=$2&device=$3&version=0.1.0"' > ask
    $ echo 'curl -s -o /dev/null -w "%{http_code}\n" -H "Authorization: Bearer $(cat ${2:-/dev/null})" $1/v1/payloads/$(sha256sum < f | cut -c-64)' > fetch
    $ echo '{"events": [{"event_id": "ID", "product": "app", "device": "KEY", "release": "app-1.0.0", "kind": "downloading"}]}' > event
    $ echo 'sed "s/ID/$$/; s/KEY/$1/" event | curl -s -w "\n" -H "Authorization: Bearer $(cat ${2:-/dev/null})" $NODE/v1/events -d @-' > report
    $ echo build > f"#;

/// Runs a transcript against a node and an edge. A command that ends with `# retry` is repeated until its output matches.
pub async fn run(settings: &str, transcript: &str) {
    let cluster = Cluster::start_with(1, settings).await;
    let edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    let node = cluster.nodes[0].addresses.device.clone();
    let variables = [("TIDEGATE_ENDPOINT", cluster.endpoints()), ("NODE", node), ("EDGE", edge.device.clone())];
    let lines = [CLIENTS, transcript].into_iter().flat_map(|text| text.trim().lines()).map(str::trim);
    for step in console::steps(&Vec::from_iter(["```console"].into_iter().chain(lines)).join("\n")) {
        console::run("the transcript", &step, cluster.folder.path(), &variables, |command| command.ends_with("# retry")).await;
    }
}

const PRIVATE: &str = "products.public = false";

#[tokio::test(flavor = "multi_thread")]
async fn a_product_is_private_however_it_is_created_until_one_flag_opens_it() {
    let transcript = r#"
        $ tidegate deploy f --product app --version 1.0.0 --no-wait
        ...
        $ echo '{kind: product, id: manifest, allow_unregistered: true}' | tidegate apply -f -
        ...
        $ echo '{"content": [{"controllerId": "p1"}], "total": 1, "size": 1}' > t.json; tidegate import hawkbit t.json --product imported
        ...
        $ for at in $NODE $EDGE; do for p in app manifest imported; do sh ask $at $p d1; done; done | grep -c 'deploy --public.* 401$' # retry
        6
        $ sh fetch $NODE; sh fetch $EDGE; sh report d1
        401
        401
        {"accepted":0,[..]"discarded":1[..]
        $ tidegate deploy f --product app --version 1.0.0 --public --no-wait
        ...
        $ echo '{kind: product, id: manifest, allow_unregistered: true, public: true}' | tidegate apply -f -
        ...
        $ sh fetch $EDGE # retry
        200
        $ echo 2 > g; tidegate deploy g --product app --version 2.0.0 --supersede --no-wait --yes
        ...
        $ for p in app manifest imported; do sh ask $EDGE $p d1; done # retry
        [..]app-2.0.0[..] 200
        [..] 200
        [..] 401
        $ tidegate trust status | head -4
        PRODUCT ACCESS [..]
        app public [..]
        imported private [..]
        manifest public [..]
        $ tidegate trust set --product imported --device-identity all --yes
        ...
        $ echo '{kind: product, id: imported, public: true}' | tidegate apply -f -
        error: [..]cannot be set while device identity is `all`[..]
        ..."#;
    run(PRIVATE, transcript).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_or_the_shared_token_opens_a_private_product() {
    let transcript = r#"
        $ tidegate deploy f --product app --version 1.0.0 --no-wait && tidegate credential add-issuer key --generate --product app
        ...
        $ tidegate credential issue --issuer-key key --product app --batch b1 --device d1 > d1
        $ for file in old shared; do tidegate credential share --product app --secret-file $file; done
        ...
        $ for token in old shared d1; do sh ask $EDGE app d2 $token; sh fetch $EDGE $token; done # retry
        [..] 401
        401
        [..] 200
        200
        [..]another device key[..] 401
        200
        $ for token in old shared; do sh report d2 $token; done; sh report d1 d1
        {"accepted":0,[..]
        {"accepted":1,[..]
        {"accepted":1,[..]
        $ tidegate credential revoke --product app --device d1 2>&1 | grep -c 'still get updates'; sh fetch $NODE d1
        0
        401
        $ tidegate trust set --product app --device-identity all --yes > /dev/null 2>&1; sh fetch $NODE shared
        401"#;
    run(PRIVATE, transcript).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_has_shown_a_credential_never_counts_without_one() {
    let transcript = r#"
        $ tidegate deploy f --product app --version 1.0.0 --public --no-wait && tidegate credential add-issuer key --generate --product app
        ...
        $ tidegate credential issue --issuer-key key --product app --batch b1 --device d1 > d1
        $ sh report d1
        {"accepted":1,[..]
        $ sh ask $NODE app d1 d1 > /dev/null; sh report d1 # retry
        {"accepted":0,[..]
        $ curl -s "$EDGE/v1/check?product=app&device=d1&version=0.2.0" > /dev/null; tidegate doctor | grep -q 'check.* without a valid device token' # retry
        $ sh report d1; sh report d1 d1; sh report d2
        {"accepted":0,[..]
        {"accepted":1,[..]
        {"accepted":1,[..]
        $ tidegate credential issue --issuer-key key --product app --batch b1 --device full > full
        $ sh ask $NODE app "full$(seq -f '&attr.a%g=1' 64 | tr -d '\n')" full > /dev/null; sh report full # retry
        {"accepted":0,[..]"#;
    run(PRIVATE, transcript).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_node_setting_opens_only_new_products_and_is_not_exported() {
    let transcript = r#"
        $ tidegate deploy f --product app --version 1.0.0 --no-wait
        ...
        $ echo '{kind: product, id: closed, public: false}' | tidegate apply -f -
        ...
        $ echo '{kind: product, id: closed, public: false, allow_unregistered: true}' | tidegate apply -f -
        ...
        $ tidegate deploy f --product closed --cohort stable --version 1.0.0 --protocol ddi --no-wait --yes
        ...
        $ for p in app closed; do sh ask $NODE $p d1; done
        [..] 200
        [..] 401
        $ tidegate export | grep public
        public: false"#;
    run("products.public = true", transcript).await;
}
