//! Devices with X.509 certificates from their factory.

use super::{Machines, ONE_NODE, SIGNED_PRODUCT, service};

/// `sh issue CA NAME` writes `NAME.pem` with its key, and `sh check FLAGS...` prints the HTTP status of a check by `pump-1`.
const FACTORY: &str = r#"
    $ echo 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 10 -subj /CN=$2 -keyout $2.key -out $2.crt ${1:+-CA $1.crt -CAkey $1.key -addext basicConstraints=critical,CA:FALSE} 2> /dev/null; cat $2.crt $2.key > $2.pem' > issue
    $ echo 'curl -so /dev/null -w "%{http_code}\\n" --cacert ca.pem https://10.0.0.1:7400/v1/check -d "{\"product\": \"app\", \"device\": \"pump-1\"}" "$@"' | sed 's/$/ --http1.1/' > check
    $ for ca in factory proxies; do sh issue '' $ca; done; sh issue factory pump-1; sh issue factory pump-2; sh issue proxies proxy
    $ mkdir forged; cd forged; sh ../issue '' factory; sh ../issue factory pump-1
    $ printf 'tls.device.%s_ca = "%s"\n' client $HOME/factory.crt proxy $HOME/proxies.crt >> node-1.toml; stop-node 1; start-node 1
    $ cp .config/tidegate/contexts/tidegate/ca.pem .; tidegate credential add-issuer factory.crt --product app # retry
    ..."#;

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_proves_its_own_device_directly_or_through_a_trusted_proxy() {
    let machines = Machines::new().await;
    for transcript in [ONE_NODE, SIGNED_PRODUCT, FACTORY] {
        machines.run(transcript).await;
    }
    let steps = format!(
        r#"
        $ sh check --cert pump-1.pem # retry
        200
        $ sh check; sh check --cert pump-2.pem; sh check --cert forged/pump-1.pem | grep -c 200; true
        401
        401
        0
        $ echo "Client-Cert: :$(grep -v -e --- pump-1.crt | tr -d '\n'):" > header
        $ sh check --cert proxy.pem -H @header; sh check -H @header; sh check --cert pump-2.pem -H @header; sh check --cert proxy.pem
        200
        401
        401
        401
        $ sh check -H "Authorization: Certificate $(openssl x509 -in factory.crt -pubkey -noout | openssl pkey -pubin -outform der | sha256sum | cut -c-64)/1/cHVtcC0x"
        401
        $ sh ship 1.0.0; tidegate agent --dir m --upstream https://10.0.0.1:7400 --ca ca.pem --cert pump-2.crt --key pump-2.key {} > m.log 2>&1 & echo $! > m.pid
        $ cmp file m.installed && tidegate device get pump-2 | grep -om1 app-1.0.0 # retry
        app-1.0.0
        $ tidegate device list --known --product app -o yaml | grep -c tidegate.issuer # retry
        2
        $ echo "kind: device|id: pump-1|product: app|token_sha256: '$(printf secret | sha256sum | cut -c-64)'" | tr '|' '\n' > device.yaml
        $ tidegate apply -f device.yaml > /dev/null 2>&1; sh check -H 'Authorization: Bearer secret'
        200
        $ tidegate device list --known --product app -o yaml | grep -c 'tidegate.issuer.*token' # retry
        1
        $ tidegate credential revoke --product app --device pump-1 > /dev/null 2>&1
        $ sh check --cert pump-1.pem; sh check -H 'Authorization: Bearer secret' # retry
        401
        401
        $ tidegate doctor | grep -o 'certificate of node 1, device.client_ca'
        certificate of node 1, device.client_ca
        $ set-up 2 $(cat node) > /dev/null; grep -o 'restart this node: .*' machine-2.out; tidegate doctor 2>&1 | grep -o 'node 2 refuses the device certificates'
        restart this node: tls.device.client_ca, tls.device.proxy_ca
        node 2 refuses the device certificates
        $ tidegate cluster token create ci --role operate --secret-file ci > /dev/null 2>&1; tidegate --token-file ci credential revoke --product app --issuer factory.crt
        ...
        warning: this refuses 1 of 2 known devices, which use a credential of this issuer
        error: FORBIDDEN: [..]
        ..."#,
        service("m")
    );
    machines.run(&steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intermediate_ca_is_admitted_and_revoked_by_itself() {
    let machines = Machines::new().await;
    for transcript in [ONE_NODE, SIGNED_PRODUCT, FACTORY] {
        machines.run(transcript).await;
    }
    let steps = r"
        $ mkdir line; cd line; cp ../factory.* .; sed s/CA:FALSE/CA:TRUE/ ../issue | sh -s factory line; sh ../issue line pump-1; cat line.crt >> pump-1.pem
        $ sh check --cert line/pump-1.pem # retry
        200
        $ for verb in add-issuer 'revoke --issuer'; do tidegate credential $verb line/line.crt --product app || exit; done
        ...
        $ sh check --cert line/pump-1.pem; sh check --cert pump-1.pem # retry
        401
        200
        $ tidegate credential add-issuer pump-1.crt --product app 2>&1 | grep -o 'is no CA certificate'
        is no CA certificate";
    machines.run(steps).await;
}
