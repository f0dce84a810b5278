//! Join tokens, their roles, and contexts.

use super::{Machines, ONE_NODE, SIGNED_PRODUCT, THREE_NODES, service};

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_machine_keeps_no_file() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ XDG_CONFIG_HOME=$HOME/other set-up 9 tidegate init | grep tgj1 > foreign
        $ for role in node edge agent; do tidegate join-token create $role --expires 2s > expired-$role; done 2> /dev/null
        $ tidegate join-token create node > revoked 2> /dev/null; tidegate join-token revoke $(tidegate join-token list | awk '/ node / && $4 == 1 {print $5, $1}' | sort | awk 'END {print $2}')
        ...
        $ set-up 2 $(sed 's/.$/x/' node)
        error: [..]
        $ set-up 2 $(sed -E 's/[^0]$/0/;t;s/0$/1/' node)
        error: JOIN_REFUSED: the join token is unknown or revoked[..]
        ...
        $ set-up 2 $(cat revoked)
        error: JOIN_REFUSED: the join token is unknown or revoked[..]
        ...
        $ set-up 2 $(sed s/tgj1.edge/tgj1.node/ edge)
        error: JOIN_REFUSED: the join token is unknown or revoked[..]
        ...
        $ set-up 2 $(grep tgj1.node foreign | sed 's/10.0.0.9/10.0.0.1/')
        error: JOIN_REFUSED: [..]CA[..]
        ...
        $ start-agent m $(grep tgj1.agent foreign | sed 's/10.0.0.9/10.0.0.1/') --product app --run
        error: JOIN_REFUSED: [..]has another CA[..]
        ...
        $ start-agent m $(sed -E 's/[^0]$/0/;t;s/0$/1/' agent) --product app --run
        error: [..]the join token is unknown or revoked[..]
        ...
        $ tidegate -o json join-token list | grep -o '20[0-9-]*T[0-9:]*' | sort | sed -n 3p | xargs -I{} date +%s -d {}Z | xargs test $(date +%s) -gt # retry
        $ for role in node edge; do set-up 2 $(cat expired-$role); done; start-agent m $(cat expired-agent) --product app --run
        error: JOIN_REFUSED: the join token expired at [..]
        ...
        error: JOIN_REFUSED: the join token expired at [..]
        ...
        error: [..]the join token [..]expired at [..]
        ...
        $ for port in 7500 7401; do start-agent m $(sed s/7400/$port/ agent) --product app --run; done 2>&1 | grep -c 'is the device port'
        2
        $ set-up 4 $(cat edge) > /dev/null && set-up 2 $(cat edge)
        error: JOIN_REFUSED: the join token is used up (its count was 1); [..]
        ...
        $ test ! -e machine-2 -a ! -e m -a ! -e m.etc";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_grows_to_three_that_sign_and_enrol_without_the_first() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    machines.run(SIGNED_PRODUCT).await;
    let steps = format!(
        r#"
        $ set-up 4 $(cat edge) | grep joined
        this machine has joined as an edge
        $ start-agent early $(cat agent) {} > /dev/null
        $ for n in 2 2 3; do set-up $n $(cat node) | tail -1; done
        this machine is node 2 of cluster tidegate
        this machine is already node 2 of cluster tidegate
        this machine is node 3 of cluster tidegate
        $ set-up 1 tidegate init | grep -o 'tgj1.[a-z]*'
        tgj1.agent
        tgj1.edge
        $ $(tidegate doctor | grep -o 'tidegate context set .*')
        ...
        $ stop-node early; start-agent early
        $ grep -q 10.0.0.3 early/nodes && grep -q 10.0.0.3 machine-4/data/nodes # retry
        $ stop-node 1; rm keys/root-*.key
        $ tidegate cluster status 2> /dev/null | grep -c ' up ' # retry
        2
        $ sh ship 1.0.0
        $ cmp file early.installed # retry
        $ curl -sf --cacert machine-4/data/ca.pem https://10.0.0.4:7400/readyz > /dev/null # retry
        $ start-agent m $(sed s/10.0.0.1/10.0.0.4/ agent) {}
        this machine has joined as device [..]
        service app installs only files that are signed under [..]
        $ cmp file m.installed # retry
        $ tidegate device get $(sed -n 's/.* as device //p' m.out) | grep runs # retry
        runs 1.0.0 (app-1.0.0)
        $ tidegate credential revoke --device $(sed -n 's/.* as device //p' m.out) > /dev/null 2>&1
        $ tidegate check --product app --device $(sed -n 's/.* as device //p' m.out) 2>&1 | grep -c 'was revoked at'
        1
        $ for file in m/machine-credential $(find m -name credential); do curl -s --cacert m/ca.pem -X POST -H "Authorization: Bearer $(cat $file)" https://10.0.0.2:7400/v1/enrol/app; echo; done | grep -c revoked # retry
        2"#,
        service("early"),
        service("m")
    );
    machines.run(&steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_machine_joins_again_and_keeps_its_settings() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r#"
        $ tidegate trust set --product app --device-identity all > /dev/null 2>&1
        $ start-agent m $(cat agent) --product app --run --with env=prod --health-port 80 --share 10.0.0.9:7900 --site a > /dev/null
        $ test -s m/services/app/credential # retry
        $ for command in check opt-in; do tidegate agent $command --dir m; done
        agent notified
        agent notified
        $ tidegate credential revoke --device $(sed -n 's/.* as device //p' m.out) > /dev/null 2>&1
        $ start-agent m $(cat agent) --product app --run
        error: JOIN_REFUSED: [..]delete [..]machine-credential to join again
        ...
        $ rm m/machine-credential; start-agent m $(cat agent) --product app --run --health true
        this machine has joined as device [..]
        warning: this device key is new; [..]
        service app verifies no signatures; [..]
        kept these settings in [..]app.toml: with
        the running agent keeps its old settings until you restart it
        $ start-agent m tidegate-agent join --product app --with zone=a > /dev/null; grep with m.etc/services/app.toml
        with = ["env=prod", "zone=a"]
        $ grep -c 'site a' m.etc/agent.env
        1
        $ tidegate agent status --dir m --service app | grep -c $(sed -n 's/.* as device //p' m.out) # retry
        1
        $ echo 1 > f; tidegate deploy f --product web --version 1.0.0 --no-wait > /dev/null 2>&1
        $ start-agent m tidegate-agent join --product web --install true > /dev/null
        $ tidegate device get $(sed -n 's/.* as device //p' m.out) 2>&1 | grep -q ' in web: ' # retry
        $ tidegate trust set --product web --device-identity all 2>&1 | grep refuses
        this refuses 0 of 1 known device, which have shown no credential"#;
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_a_product_of_another_issuer_names_the_remedy() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ echo 1 > f; tidegate deploy f --product app --version 1.0.0 --public --no-wait > /dev/null 2>&1
        $ tidegate credential add-issuer factory.key --generate --product app > /dev/null 2>&1
        $ start-agent m $(cat agent) --product app --run | grep warning
        warning: service app has no device credential yet: [..]`tidegate credential add-issuer --nodes --product app`[..]
        $ tidegate trust set --product app --device-identity all > /dev/null 2>&1
        $ start-agent m tidegate-agent join --product app
        error: JOIN_REFUSED: service app has no device credential yet: [..]no node is an issuer[..]
        ...
        $ tidegate status app | grep 'valid device token' # retry
          product app: [..]checks without a valid device token[..]Next: tidegate doctor
        $ tidegate credential add-issuer --nodes --product app > /dev/null 2>&1
        $ start-agent m tidegate-agent join --product app > out && ! grep warning out
        $ tidegate doctor | grep -q 'has been admitted since' && ! tidegate status app | grep 'valid device token' # retry";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_node_is_told_so_and_a_rotation_revokes_node_tokens() {
    let machines = Machines::new().await;
    machines.run(THREE_NODES).await;
    let steps = r"
        $ tidegate doctor | grep -c 'join token'; tidegate join-token create node > spare 2> /dev/null; tidegate doctor | grep -c 'join token'
        0
        1
        $ tidegate cluster remove 3 > /dev/null 2>&1; set-up 3 $(cat spare)
        error: JOIN_REFUSED: node 3 was removed from the cluster. [..]
        ...
        $ tidegate cluster rotate-keys 2> /dev/null; set-up 4 $(cat spare)
        error: JOIN_REFUSED: [..]
        ...";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_is_never_open_and_an_edge_is_no_peer() {
    let machines = Machines::new().await;
    let steps = r"
        $ tidegate init --address 10.0.0.1 --config-dir machine-1/etc --data-dir machine-1/data 2>&1 | grep -c 'start it with'
        1
        $ rm machine-1/data/admin-request.json; ln -s machine-1/etc/node.toml node-1.toml; start-node 1; cp .config/tidegate/contexts/tidegate/ca.pem .
        $ XDG_CONFIG_HOME=$HOME/stranger tidegate --endpoint https://10.0.0.1:7500 --ca ca.pem cluster token create thief --role admin
        error: UNAUTHENTICATED: [..]
        ...
        $ set-up 1 tidegate init | grep tgj1.edge > edge; set-up 4 $(cat edge) > /dev/null
        $ curl -sf --cacert ca.pem https://10.0.0.4:7400/readyz > /dev/null # retry
        $ for cert in machine-1/data/tls/peer.pem $(grep -rl 'BEGIN PRIVATE' machine-4/data --include='*.pem'); do curl -so /dev/null --cacert ca.pem --cert $cert https://10.0.0.1:7600 && echo accepted || echo refused; done
        accepted
        refused
        $ tidegate join-token create edge > edge 2> /dev/null; tidegate join $(cut -d' ' -f3- edge) --address 10.0.0.5 --tls-name 10.0.0.1 --config-dir e --data-dir e
        error: JOIN_REFUSED: 10.0.0.1 belongs to node 1; [..]
        ...";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_override_a_context_whose_token_goes_to_no_other_endpoint() {
    let machines = Machines::new().await;
    machines.run(THREE_NODES).await;
    let steps = r"
        $ tidegate cluster token create viewer --role read --secret-file viewer
        context: tidegate
        created token viewer; its secret is in viewer
        $ TIDEGATE_TOKEN_FILE=viewer tidegate cluster token list
        error: FORBIDDEN: [..]
        ...
        $ tidegate --endpoint https://10.0.0.2:7500 --ca .config/tidegate/contexts/tidegate/ca.pem cluster token list
        error: UNAUTHENTICATED: [..]
        ...
        $ tidegate context use dev && tidegate --context tidegate --endpoint https://10.0.0.2:7500 cluster token list | grep -c viewer
        the current context is dev
        1
        $ tidegate context delete tidegate
        error: move [..]recovery.key to a safe place first[..]";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn review_revokes_earlier_node_tokens_and_says_what_a_new_one_grants() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ tidegate cluster token create b --role admin --person b@example.com --secret-file b 2> /dev/null
        $ tidegate --token-file b $(tidegate trust set --product app --review on 2>&1 | grep -o 'change approve [0-9]*') > /dev/null 2>&1
        $ set-up 2 $(cat node)
        error: JOIN_REFUSED: the join token is unknown or revoked[..]
        ...
        $ tidegate join-token create node > /dev/null 2>&1; tidegate change list | grep -o 'create join token .* keys'
        create join token node-[..] for the role node, which receives all private keys
        $ tidegate cluster token revoke --owner B@example
        context: tidegate
        error: NOT_FOUND: no token belongs to B@example; did you mean b@example.com?
        ...";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_that_is_killed_at_any_moment_takes_one_use_and_one_id() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ (for n in 2 3; do for t in $(seq 0.005 0.001 0.15) 60; do timeout -s KILL $t $(cat node) --address 10.0.0.$n --config-dir m$n --data-dir m$n/data && break; done; done) > /dev/null 2>&1; grep -oh 'id = [0-9]*' m?/node.toml
        id = 2
        id = 3";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_that_lost_its_response_keeps_its_id_and_doctor_finds_the_recovery_key() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ $(cat node) --address 10.0.0.2 --config-dir lost --data-dir lost/data > /dev/null 2>&1; rm lost/node.toml
        $ $(cat node) --address 10.0.0.2 --config-dir lost --data-dir lost/data > /dev/null 2>&1; grep -o 'id = [0-9]*' lost/node.toml
        id = 2
        $ $(cat node) --address 10.0.0.3 --config-dir next --data-dir next/data > /dev/null 2>&1; grep -o 'id = [0-9]*' next/node.toml
        id = 3
        $ cd $(dirname $(find . -name recovery.key)); tidegate context set own --endpoint https://10.0.0.1:7500 --ca ca.pem --token-file token
        the current context is own
        $ tidegate doctor | grep -c 'move .*recovery.key'; mv $(find . -name recovery.key) safe; tidegate doctor | grep recovery | wc -l
        1
        0";
    machines.run(steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_pins_a_new_root_through_an_edge() {
    let machines = Machines::new().await;
    machines.run(ONE_NODE).await;
    let steps = r"
        $ set-up 4 $(cat edge) > /dev/null
        $ curl -ksf https://10.0.0.4:7400/readyz > /dev/null # retry
        $ tidegate trust init --product app --keys keys > out 2>&1 && start-agent m $(sed s/10.0.0.1/10.0.0.4/ agent) --product app --run | grep -o 'installs only files that are signed'
        installs only files that are signed";
    machines.run(steps).await;
}
