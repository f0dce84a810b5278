//! The cluster's keys through rotation, backup and restore, and the ways back to administration.

use super::{Machines, ONE_NODE, SIGNED_PRODUCT, THREE_NODES, service};

#[tokio::test(flavor = "multi_thread")]
async fn agents_follow_rotations_that_they_missed_and_a_restore_needs_no_root_key() {
    let machines = Machines::new().await;
    machines.run(THREE_NODES).await;
    machines.run(SIGNED_PRODUCT).await;
    let steps = format!(
        r"
        $ sh ship 1.0.0; start-agent m $(cat agent) {service} > /dev/null
        $ cmp file m.installed # retry
        $ stop-node m; cp m/ca.pem first-ca.pem; cat machine-1/data/tls/peer.pem > stolen.pem
        $ for flag in '' --compromised; do tidegate cluster rotate-keys $flag 2>&1 | grep 'generation\|root'; done
        the cluster has the keys of generation 2; take a backup
        the cluster has a new root; [..]
        the cluster has the keys of generation 3; take a backup
        $ curl -so /dev/null --cacert first-ca.pem --cert stolen.pem https://10.0.0.2:7600 -w '%{{errormsg}}\n' | grep -c alert # retry
        1
        $ sh ship 2.0.0; start-agent m $(cat agent) {service} > /dev/null
        $ cmp file m.installed && ! cmp -s first-ca.pem m/ca.pem # retry
        $ sed -n 's/^run this daily: //p' init.out | sh > backup.out 2>&1 || cat backup.out; mv machine-1/data-backups backups
        $ mv .config/tidegate/contexts/tidegate/recovery.key .; grep -o 'PRIVATE KEY-----..[A-Za-z0-9+/]\{{60\}}' machine-1/data/keyring.json | cut -c19- > secrets; wc -l < secrets
        8
        $ grep -rlFf secrets backups machine-1 node-1.log
        machine-1/data/keyring.json
        $ for n in 1 2 3; do stop-node $n; done; rm -r machine-? .config keys/root-*.key
        $ set-up 1 tidegate init --restore backups --recovery-key-file recovery.key > init.out || cat init.out
        $ set-up 2 $(grep tgj1.node init.out) | tail -1
        this machine is node 4 of cluster tidegate
        $ tidegate audit export audit 2> /dev/null && tidegate audit verify audit > /dev/null 2>&1 && grep -c 'keys and root to generation 3' audit
        2
        $ tidegate delete hold epoch-2-app > /dev/null 2>&1; sh ship 3.0.0
        $ cmp file m.installed # retry
        $ start-agent new $(grep tgj1.agent init.out) {new} > /dev/null
        $ cmp file new.installed # retry",
        service = service("m"),
        new = service("new"),
    );
    machines.run(&steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_replaces_the_admin_secret_and_leaves_other_contexts_alone() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ ln -s .config/tidegate/contexts .; cp -r contexts/tidegate contexts/alice; rm contexts/alice/token
        $ tidegate cluster token create alice --role admin --secret-file contexts/alice/token > /dev/null 2>&1; cp -r contexts/alice alice
        $ tidegate cluster backup backup > /dev/null 2>&1; stop-node 1; rm -r machine-1
        $ set-up 1 tidegate init --restore backup --recovery-key-file alice/recovery.key > init.out || cat init.out
        $ diff -r alice contexts/alice; cat .config/tidegate/current-context
        tidegate-2
        $ for name in alice tidegate tidegate-2; do tidegate --context $name cluster status > /dev/null 2>&1 && echo $name; done
        alice
        tidegate-2";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn openssl_accepts_the_ca_file_and_its_copies_after_any_rotation() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ echo 'openssl s_client -connect 10.0.0.1:7400 -CAfile $1 -verify_return_error < /dev/null > /dev/null 2>&1' > verifies
        $ ln -s .config/tidegate/contexts/tidegate/ca.pem .; cp ca.pem copy.pem
        $ for n in 1 2 3 4 5 6 7 8; do tidegate cluster rotate-keys 2> /dev/null || exit; done
        $ openssl x509 -in machine-1/data/tls/peer.pem -noout -issuer | grep -q 'CA 9' # retry
        $ tidegate cluster status > /dev/null 2>&1 && cmp ca.pem copy.pem && sh verifies copy.pem
        $ tidegate cluster rotate-keys --compromised 2> /dev/null
        $ tidegate cluster status > /dev/null 2>&1 && ! cmp -s ca.pem copy.pem # retry
        $ sh verifies ca.pem && sh verifies copy.pem # retry
        $ $(tidegate join-token create agent 2> /dev/null | sed 's/^/start-agent m /') --product app --run > /dev/null
        $ cmp ca.pem m/ca.pem";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_root_on_a_majority_creates_an_admin_despite_review() {
    let machines = Machines::new().await;
    machines.run(THREE_NODES).await;
    let steps = r"
        $ tidegate cluster token create bob --role admin --person bob --expires 90d --secret-file bob > /dev/null 2>&1
        $ tidegate trust set --product app --review on > out 2>&1; grep -o 'review blocks all changes when the token of bob expires' out
        review blocks all changes when the token of bob expires
        $ tidegate --token-file bob $(grep -o 'change approve [0-9]*' out | tail -1) && tidegate cluster token revoke --owner bob
        ...
        $ tidegate doctor 2> /dev/null | grep -o 'tidegate cluster grant-admin NAME'
        tidegate cluster grant-admin NAME
        $ tidegate cluster grant-admin carol --secret-file carol --config node-3.toml 2> /dev/null > second
        $ tidegate --token-file carol cluster token list
        error: UNAUTHENTICATED: [..]
        ...
        $ $(cat second) --config node-2.toml > /dev/null 2>&1
        $ tidegate --token-file carol audit tail | grep -o 'grant admin token carol by request on nodes 2, 3 of 3 voters' # retry
        grant admin token carol by request on nodes 2, 3 of 3 voters
        $ tidegate join-token create node > out 2>&1; echo $?; set-up 4 $(grep tgj1 out)
        6
        error: JOIN_REFUSED: [..]
        ...
        $ tidegate --token-file carol $(grep -o 'change approve [0-9]*' out | tail -1) > /dev/null 2>&1; set-up 4 $(grep tgj1 out) | tail -1
        this machine is node 4 of cluster tidegate";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn root_holders_sign_on_separate_machines() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ tidegate trust init --product app --keys keys --root-keys 2 --root-threshold 2 > /dev/null 2>&1
        $ for holder in a b; do mkdir $holder; cp keys/root.json $holder; mv $(ls keys/root-*.key | head -1) $holder; done
        $ tidegate trust rotate --product app --keys keys --draft draft > out 2>&1 || cat out
        $ for _ in 1 2; do XDG_CONFIG_HOME=$HOME/offline tidegate trust sign-root draft --product app --keys a 2>&1 | tail -1; done
        draft now has 1 signature
        draft now has 1 signature
        $ tidegate trust publish-root draft --product app --keys keys
        ...
        error: UNSIGNED: [..]
        ...
        $ XDG_CONFIG_HOME=$HOME/offline tidegate trust sign-root draft --product app --keys b 2>&1 | tail -1
        draft now has 2 signatures
        $ for _ in 1 2; do tidegate trust publish-root draft --product app --keys keys || exit; done
        ...
        product app has root 2, [..]
        ...
        the cluster has this root";
    machines.run(steps).await;
}
