# Starts real nodes from what helm renders, and follows docs/reference/kubernetes.md. pod.py stands in for the kubelet, and a hosts
# file in this suite's mount namespace for cluster DNS.
. "$(dirname "$0")/../lib.sh"
chart=$repository/packaging/helm
domain=fleet.updates.svc
export KUBECONFIG=$work/no-cluster

[ $$ = 1 ] || fail "this suite replaces /etc/hosts, so it must run in the namespaces of: cargo xtask interop"
touch hosts
echo 'hosts: files' > nsswitch.conf
mount --bind hosts /etc/hosts
mount --bind nsswitch.conf /etc/nsswitch.conf

render() { helm template fleet "$chart" --namespace updates "$@" > rendered.yaml; }
update_dns() { for n in 0 1 2; do echo "${address[n]} fleet-$n.$domain"; done > hosts; }
start_pod() { spawn "pod-$1" python3 "$suite/pod.py" rendered.yaml "fleet-$1" "${address[$1]}"; }
in_pod() { python3 "$suite/pod.py" rendered.yaml "fleet-$1" "${address[$1]}" /usr/bin/tidegate "${@:2}"; }
tg() { cat ops.token | in_pod 1 --token-file /dev/stdin "$@"; }
get() { curl -sSf -m 5 --cacert ca.pem "https://fleet-$1.$domain:$2" "${@:3}"; }
wait_until_ready() { for n in 0 1 2; do wait_for "pod $n is ready" get $n 7400/readyz; done; }
node_id() { cat "claims/data-fleet-$1/node.id"; }
serves_file() { get "$1" "7400/v1/payloads/$(sha256sum < image.bin | cut -d ' ' -f 1)" | cmp - image.bin; }

grant_token() {
  local hash
  hash=$(tidegate cluster token secret ops.token)
  for n in 0 1; do quietly in_pod $n cluster grant-admin ops --sha256 "$hash"; done
  wait_for "the token works" tg cluster status
}

# deploy VERSION: needs the catalog's Raft group and file transfer; the install events need the event log's group.
deploy() {
  head -c 300000 /dev/urandom > image.bin
  wait_for "$1 is uploaded" tidegate bundle push image.bin --product app --version "$1"
  for n in 0 1 2; do
    wait_for "pod $n serves $1" serves_file $n
    wait_for "pod $n accepts an install event" get $n 7400/v1/events -d \
      '{"events": [{"event_id": "'"$1-$n"'", "product": "app", "device": "d1", "bundle": "app-'"$1"'", "kind": "running"}]}'
  done
}

mkdir -p secrets/fleet-tls
key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365)
quietly openssl req -x509 "${key[@]}" -subj /CN=fleet -keyout ca.key -out ca.pem
quietly openssl req -x509 -CA ca.pem -CAkey ca.key "${key[@]}" -subj /CN=pods -addext "subjectAltName=DNS:*.$domain" \
  -addext basicConstraints=critical,CA:FALSE -keyout secrets/fleet-tls/tls.key -out secrets/fleet-tls/tls.crt
cp ca.pem secrets/fleet-tls/ca.crt
address=(127.0.0.11 127.0.0.12 127.0.0.13)
update_dns

expect "helm lint passes" ' 0 chart\(s\) failed' helm lint --strict "$chart" --set tlsSecret=fleet-tls
if render 2> /dev/null; then fail "the chart renders without TLS"; fi
render --set tlsSecret=fleet-tls --set configSecret=files
expect "configSecret is mounted" '^2$' grep -Ec 'mountPath: /config|secretName: "files"' rendered.yaml
render --set tlsSecret=fleet-tls
# Chart 0.1.0 numbered nodes by their pods, and kept no id file.
spawn old "$TIDEGATE_BIN" serve --node-id 2 --cluster-name fleet --node-data-dir claims/data-fleet-1/node
wait_for "the old volume is initialized" curl -sf http://127.0.0.1:7402/livez
stop old
for n in 0 1 2; do start_pod $n; done
wait_until_ready
refusal() { ! "$@"; }
expect "the admin port is closed until the first token" 'UNAUTHENTICATED.*grant-admin' refusal in_pod 0 cluster token create --role admin visitor
grant_token
expect "default values form a cluster, and a volume of chart 0.1.0 keeps its id" '^ *2 +voter .*fleet-1' tg cluster status
expect "default values keep /metrics off the device port" '^404$' get 0 7400/metrics --no-fail -o /dev/null -w '%{http_code}'
! grep -qi console rendered.yaml || fail "default values enable the console"
for n in 0 1 2; do stop pod-$n KILL; done
rm -r claims ops.token

cat > values.yaml << END
tlsSecret: fleet-tls
statusListener: true
console: {enabled: true, url: "https://tidegate.example"}
clusterName: 20261225
storage: {size: 10737418240}
resources: {limits: {memory: 4294967296}}
settings:
  TIDEGATE_STORAGE_EVENT_ARCHIVE_BYTES: 2147483648
  TIDEGATE_STORAGE_LOG_ENTRIES_KEPT: 0
  TIDEGATE_PROTOCOLS_ALL: false
  TIDEGATE_PRODUCTS_PUBLIC: true
  TIDEGATE_LOG_LEVEL: null
END
if render --values values.yaml --set replicas=three 2> /dev/null; then fail "a replica count that is no number is accepted"; fi
render --values values.yaml --set settings.TIDEGATE_PAYLOADS_CACHE_BYTES=21474836480
if grep -E '[0-9]e\+[0-9]' rendered.yaml; then fail "numbers are rendered with an exponent"; fi
expect "large numbers reach the node" 'event_archive_bytes = "?2147483648' in_pod 0 config print --node-id 1
for n in 0 1 2; do start_pod $n; done
wait_until_ready
grant_token
export TIDEGATE_ENDPOINT=https://fleet-1.$domain:7500 TIDEGATE_CA=$work/ca.pem TIDEGATE_TOKEN_FILE=$work/ops.token
create_product app ""
deploy 1.0.0
pass "pods with one wildcard certificate form a cluster"

for path in / /v1/status /metrics; do
  quietly get 0 "7700$path"
  expect "$path is on the status port only" '^404$' get 0 "7400$path" --no-fail -o /dev/null -w '%{http_code}'
done

expect "the console asks for a token under its public name" 'API token' get 0 7800/ --no-fail -H 'Host: tidegate.example'

spawn edge "$TIDEGATE_BIN" edge --upstream "$TIDEGATE_ENDPOINT" --listen-device 127.0.0.1:7411 --listen-admin 127.0.0.1:7511
wait_for "the edge is ready" curl -sf http://127.0.0.1:7411/readyz
for n in 0 1 2; do stop pod-$n KILL; done
address=(127.0.0.12 127.0.0.13 127.0.0.11)
for n in 0 1 2; do start_pod $n; done
for n in 0 1 2; do wait_for "pod $n reaches the wrong peer" grep -q 'call is for node' pod-$n.log; done
edge_is_stale() { ! curl -sf http://127.0.0.1:7411/readyz; }
wait_for "the edge is stale" edge_is_stale
update_dns
wait_until_ready
deploy 2.0.0
wait_for "the edge is ready again" curl -sf http://127.0.0.1:7411/readyz
pass "nodes and edge recover after the pods swapped addresses under stale DNS"

# Pod 0 is the one that bootstraps a new cluster, and must not do so again.
for lost in 0 2 0; do
  old=$(node_id $lost)
  stop pod-$lost KILL
  rm -r claims/data-fleet-$lost
  start_pod $lost
  wait_for "pod $lost is live" get $lost 7400/livez
  if get $lost 7400/readyz 2> /dev/null; then fail "an empty pod is ready before it has joined"; fi
  wait_for "node $old is removed" tg cluster remove "$old"
  quietly tg cluster join "fleet-$lost.$domain:7600"
  stop pod-$lost
  start_pod $lost
  wait_until_ready
  wait_for "pod $lost serves the existing file" serves_file $lost
  wait_for "all nodes agree" tg cluster verify
  expect "pod $lost is replaced after losing its volume" "^ *$(node_id $lost) +voter " tg cluster status
done
deploy 3.0.0
pass "the cluster accepts files and events after the replacements"
