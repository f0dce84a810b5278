# The agent, webhooks and the bucket behind tinyproxy, with proxy authentication.
. "$(dirname "$0")/../lib.sh"

unset no_proxy NO_PROXY "${!AWS_@}"
# Loopback addresses are never proxied, so the servers get names. The mount is private to this suite.
printf '%s\n' '127.0.0.1 localhost updates.test direct.test hooks.test s3.test' '127.0.0.2 private.test' > hosts
mount --bind hosts /etc/hosts
printf '%s\n' 'Listen 127.0.0.1' 'Port 3128' 'Timeout 60' 'BasicAuth fleet hunter2' 'LogLevel Connect' > tinyproxy.conf
spawn proxy tinyproxy -d -c tinyproxy.conf
proxy=http://fleet:hunter2@127.0.0.1:3128

prints() { grep -Eq -- "$1" <<< "$("${@:2}" 2>&1)"; }
eventually() { wait_for "$1" prints "${@:2}"; pass "$1"; }
absent() { ! grep -E -- "$2" "${@:3}" || fail "$1"; pass "$1"; }
webhook() { printf '[[webhook]]\nid = "%s"\nurl = "%s"\nsecret = "whsec_%s"\n' "$1" "$2" "$(openssl rand -base64 32)"; }
# agent NAME UPSTREAM VARIABLE=VALUE...
agent() {
  spawn "$1" env "${@:3}" "$TIDEGATE_BIN" agent --dir "$1" --product pump --from-version 0.9.0 --upstream "$2" --ca ca.pem \
    --install "cp \$TIDEGATE_FILE $1.installed" --health true
}

{
  printf 'allow = ["127.0.0.1"]\nca = "%s"\n' "$work/ca.pem"
  webhook tls https://ops:hunter2@hooks.test:8443/tls
  webhook plain http://hooks.test:8080/plain
  webhook private https://private.test:7400/
} > webhooks.toml
# curl, which polls the nodes, needs the exemption.
ALL_PROXY=$proxy NO_PROXY=127.0.0.1,127.0.0.2,127.0.0.3 start_cluster "webhooks.file = \"$work/webhooks.toml\""
quietly openssl req -x509 -CA ca.pem -CAkey ca.key -key node-1.key -subj /CN=node-1 -out named.pem \
  -addext "subjectAltName=IP:127.0.0.1$(printf ',DNS:%s.test' updates direct hooks s3)" -addext "basicConstraints=critical,CA:FALSE"
mv named.pem node-1.pem
spawn receiver python3 "$suite/receiver.py"
wait_for "node 1 has its new certificate" curl -sf --cacert ca.pem https://updates.test:7400/readyz
wait_for "the receiver runs" curl -s --cacert ca.pem https://hooks.test:8443/

create_product pump ""
head -c 5M /dev/urandom > 1.0.0
change deploy 1.0.0 --product pump --version 1.0.0 --stages all=100 --no-wait

agent proxied https://updates.test:7400 HTTPS_PROXY=$proxy
agent exempt https://direct.test:7400 HTTPS_PROXY=$proxy NO_PROXY=direct.test
agent loopback https://127.0.0.1:7400 HTTPS_PROXY=$proxy
for name in proxied exempt loopback; do wait_for "the $name agent installs" cmp 1.0.0 $name.installed; done
expect "the agent updates through a tunnel" 'CONNECT updates.test:7400' cat proxy.log
absent "NO_PROXY and loopback bypass the proxy" 'CONNECT (direct.test|127)' proxy.log
agent plain http://ops:hunter2@updates.test:8080 http_proxy=$proxy
basic="Basic $(printf ops:hunter2 | base64)"
eventually "plain HTTP is forwarded with basic auth" "POST /v1/check $basic None .*tinyproxy" cat receiver.log
agent rejected https://updates.test:7400 HTTPS_PROXY=${proxy/fleet/nobody}
eventually "a proxy failure names the proxy" 'last error.*via proxy 127.0.0.1:3128' tidegate agent status --dir rejected

# A new webhook receives only later events, so publish until all three have started.
publish() { tidegate deploy 1.0.0 --product pump --version "1.0.$SECONDS" --stages all=100 --no-wait; grep /tls receiver.log; }
wait_for "a webhook is delivered" publish
expect "an HTTPS webhook has basic auth" "POST /tls $basic None" cat receiver.log
expect "it uses a tunnel" 'CONNECT hooks.test:8443' cat proxy.log
eventually "an HTTP webhook is direct" 'POST /plain None None None' cat receiver.log
eventually "a private receiver is rejected" '127.0.0.2 is not a public or allowed address' tidegate cluster webhooks -o json
absent "the proxy never sees it" private.test proxy.log

spawn bucket env -u TIDEGATE_BIN HTTPS_PROXY=$proxy SSL_CERT_FILE=ca.pem AWS_ENDPOINT=https://s3.test:8443 AWS_REGION=us-east-1 \
  AWS_ACCESS_KEY_ID=fleet AWS_SECRET_ACCESS_KEY=hunter2 "$TIDEGATE_BIN" serve --cluster-name other --node-id 1 --node-data-dir other \
  --cluster-bootstrap 127.0.0.1:7601 --payloads-bucket s3://files
eventually "signed bucket requests arrive" ' /files.* AWS4-HMAC-SHA256' cat receiver.log
expect "they use a tunnel" 'CONNECT s3.test:8443' cat proxy.log

tidegate cluster webhooks -o json > webhooks.log
absent "no log or state has a password" hunter2 node-?.log {proxied,plain,rejected,bucket,webhooks}.log {plain,rejected}/state.json
