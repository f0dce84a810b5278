//! What `status`, `device get` and `device versions` say about devices.

use crate::access::run;

/// `poll DEVICE VERSION [QUERY]` checks at the edge.
const SETUP: &str = r#"
    $ echo 'curl -s "$EDGE/v1/check?product=app&device=$1&version=$2$3" | grep -o "reason...[A-Z_]*" | cut -c10-' > poll
    $ for v in 1 2; do tidegate deploy f --product app --version $v.0.0 --stages all=100 --no-wait --yes && tidegate promote app --full --reason test --yes; done
    ...
    $ sh poll d0 2.0.0 # retry
    UP_TO_DATE
"#;

#[tokio::test(flavor = "multi_thread")]
async fn status_and_the_view_follow_what_devices_say() {
    let transcript = r#"
        $ sh poll d1 2.0.0 '&attr.hostname=till&attr.model=a' > /dev/null; tidegate device get till | head -2 # retry
        d1 in app: healthy
        runs 2.0.0 (app-2.0.0)
        $ sh poll d1 3.0.0-test '&attr.hostname=till&attr.model=a' > answer; tidegate device get till | grep 'runs' # retry
        runs 3.0.0-test, which was not released here
        $ tidegate device get d1 | grep -c "no update ($(cat answer))"; tidegate check --product app --device d1 2> /dev/null | grep -c "$(cat answer)"
        1
        1
        $ echo '{kind: device, product: app, id: d1, attributes: {region: eu}}' | tidegate apply -f - > /dev/null 2>&1
        $ sh poll d1 3.0.0-test '&attr.region=us&attr.model=a' > /dev/null; tidegate device get app/d1 | grep 'region\|model' # retry
        model a report -
        region eu record us
        $ sh poll d2 2.0.0 '&attr.tidegate.unhealthy=app-2.0.0&attr.model=a' > /dev/null; tidegate status app # retry
        PRODUCT COHORT ENV DESIRED RUNNING UPDATING UNHEALTHY BEHIND SILENT
        app stable - 2.0.0 1 0 1 1 0
        ...
        app in stable: 1 device is unhealthy. Next: tidegate device list --product app --condition unhealthy
        $ tidegate status -o json | grep -c '"cause": *"DEVICES_UNHEALTHY"'; tidegate device list --product app --condition unhealthy 2> /dev/null | grep -o 'd[0-9]'
        1
        d2
        $ tidegate device versions --by model --csv | tr -d '"\r' | tail -n +2
        ,2.0.0,app-2.0.0,1,100.0
        a,3.0.0-test,,1,50.0
        a,2.0.0,app-2.0.0,1,50.0
        $ tidegate device versions --of region --where model=a
        no region 1 50.0 % [..]
        region=eu 1 50.0 % [..]
        2 devices
        $ tidegate device get nobody 2>&1 | grep -c 'error: NOT_FOUND'
        1"#;
    run("", &format!("{}\n{}", SETUP.trim(), transcript.trim())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cohort_includes_the_devices_of_its_boards() {
    let transcript = r#"
        $ cp f g; echo more >> g; tidegate deploy f,board=pi g,board=gw --product app --version 3.0.0 --no-wait --yes > /dev/null 2>&1
        $ sh poll d1 2.0.0 '&attr.board=pi' > /dev/null; tidegate device versions --of board --where cohort=stable:pi | tail -1 # retry
        1 device
        $ tidegate device versions --of board --where cohort=stable | tail -1
        2 devices"#;
    run("", &format!("{}\n{}", SETUP.trim(), transcript.trim())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_device_is_listed_counted_apart_from_downloads_and_cleared_by_its_host_name() {
    let transcript = r#"
        $ echo '{"events": [{"event_id": "ID", "product": "app", "device": "KEY", "release": "app-2.0.0", "kind": "KIND", "phase": "PHASE"}]}' > event
        $ echo 'sed "s/ID/$$/; s/KEY/$1/; s/KIND/$2/; s/PHASE/$3/" event | curl -sf -o /dev/null $NODE/v1/events -d @-' > report
        $ sh poll d1 0.1.0 '&attr.hostname=till' > /dev/null; tidegate device get till > /dev/null # retry
        $ sh report d1 rolled_back_locally health; sh report d2 failed download
        $ tidegate get failures # retry
        PRODUCT BUNDLE DEVICE CAUSE UNTIL
        app app-2.0.0 d1 rolled_back -
        $ tidegate device versions --failures --csv | tr -d '"\r' | tail -n +2 # retry
        app-2.0.0,failed_devices,,1
        app-2.0.0,failed_downloads,,1
        $ tidegate rollout clear app-2.0.0 --device nobody
        error: NOT_FOUND[..]
        ...
        $ tidegate rollout clear app-2.0.0 --device till > /dev/null 2>&1; tidegate get failures -o json
        []"#;
    run("", &format!("{}\n{}", SETUP.trim(), transcript.trim())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_view_answers_as_the_protocol_of_the_device_does() {
    let transcript = r#"
        $ tidegate deploy f --product app --version 3.0.0 --protocol ddi --stages all=100 --no-wait --yes && tidegate promote app --full --reason test --yes
        ...
        $ curl -s $NODE/app/controller/v1/board > /dev/null; tidegate device get board | grep 'runs\|last seen\|next check' # retry
        runs not reported
        last seen [..], by ddi
        next check app-3.0.0 (OFFER_LATEST)
        $ sh poll board ''
        POSITION_UNKNOWN
        $ echo 'b=$NODE/app/controller/v1/board; curl -s $b/$1 -d "$2"; curl -s $b | grep -o "deploymentBase/[0-9]*" | tee action' > send
        $ sh send configData '{"data":{"version":"1.0.0"}}' | wc -l
        1
        $ sh send $(cat action)/feedback '{"status":{"execution":"closed","result":{"finished":"success"}}}'; sh send configData '{"data":{"version":"3.0.0"}}'
        $ sh send configData '{"data":{"version":"0.1.0"}}' | wc -l
        1
        $ tidegate device get board | grep 'runs\|next check' # retry
        runs 0.1.0, which was not released here
        next check app-3.0.0 (OFFER_LATEST)
        $ sh send $(cat action)/feedback '{"status":{"execution":"closed","result":{"finished":"failure"}}}' > /dev/null
        $ tidegate device get board | grep 'next check'; sh send configData '{"data":{"version":"0.1.0"}}' > /dev/null; curl -s $NODE/app/controller/v1/board/$(cat action) | grep -o '"version":"[0-9.]*"' # retry
        next check app-2.0.0 (OFFER_CANDIDATE)
        "version":"2.0.0""#;
    run("", &format!("{}\n{}", SETUP.trim(), transcript.trim())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_waits_for_a_device_that_was_only_offered_the_release() {
    let transcript = r#"
        $ sh poll d1 1.0.0 > /dev/null; tidegate device get d1 | grep 'may have' # retry
        may have app-2.0.0
        $ tidegate rollback app --for 1s --yes > out 2>&1; echo $?; grep -o '0 of 2 devices back' out | tail -1
        5
        0 of 2 devices back
        $ sh poll d0 2.0.0 # retry
        OFFER_REVERT
        $ for d in d0 d1; do sh poll $d 1.0.0; done > /dev/null; tidegate rollback app --for 1s --yes 2>&1 | grep -o '2 of 2 devices back' | tail -1 # retry
        2 of 2 devices back"#;
    run("", &format!("{}\n{}", SETUP.trim(), transcript.trim())).await;
}
