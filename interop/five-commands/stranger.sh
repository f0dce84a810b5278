# Sourced by run.sh: a client without a credential gets nothing but health probes from any port of its nodes and its edge.
digest=$(sha256sum < m1/root/web | cut -d ' ' -f 1)
check='{"product": "web", "device": "stranger", "version": "0.0.1"}'
event='{"events": [{"event_id": "e1", "product": "web", "device": "stranger", "release": "web-1.0.0", "kind": "failed"}]}'

# answers STATUS URL [ARGUMENTS...]: 000 stands for no HTTP response. The response is in the files `headers` and `body`.
answers() {
  local status
  : > body
  status=$(curl -s -m 10 --cacert ca.pem -D headers -o body -w '%{http_code}' "${@:2}") || true
  [[ $status =~ ^($1)$ ]] || fail "$2: expected $1, got $status: $(cat body)"
}
# The TCP ports of machine N that are not on loopback.
open_ports() { ip netns exec "m$1" ss -Hltn | awk '$4 !~ /^(127\.|\[::1\])/ { sub(/.*:/, "", $4); print $4 }' | sort -u | xargs; }

for n in 1 2 3 6; do
  device=https://10.0.0.$n:7400
  for path in livez readyz v1/snapshot; do
    answers 200 "$device/$path"
    ! grep -q web body || fail "the probe /$path names a product: $(cat body)"
  done
  answers 401 "$device/v1/check" -d "$check"
  grep -q -- --public body || fail "the refusal does not name the flag: $(cat body)"
  for path in "payloads/$digest" "payloads/$digest/pieces" "payloads/$digest/web" tuf/web/targets.json; do answers 401 "$device/v1/$path"; done
  answers 401 "$device/v1/enrol/web" -X POST
  answers 202 "$device/v1/events" -d "$event"
  jq -e '.accepted == 0 and .discarded == 1' body > /dev/null || fail "a stranger's report counts: $(cat body)"
  for path in "" metrics v1/status openapi.json; do answers 404 "$device/$path"; done
  answers 000 "https://10.0.0.$n:7700/metrics"
done
[ "$(open_ports 6)" = 7400 ] || fail "the edge listens on $(open_ports 6)"
[ -z "$(open_ports 4)" ] || fail "the agent listens on $(open_ports 4)"

for n in 1 2 3; do
  [ "$(open_ports $n)" = "7400 7500 7600 7800" ] || fail "node $n listens on $(open_ports $n)"
  for path in v1/objects v1/events openapi.json; do answers 401 "https://10.0.0.$n:7500/$path"; done
  stranger() { ! tidegate --endpoint "https://10.0.0.$n:7500" --ca ca.pem "$@"; }
  for command in "get release" "pause web" "cluster status" "cluster token create --role admin stranger"; do
    stranger $command > refusal 2>&1 && grep -q UNAUTHENTICATED refusal || fail "$command: $(cat refusal)"
  done
  answers 000 "https://10.0.0.$n:7600/"
  # The body of the console's refusal is its sign-in form.
  for path in "" releases/web devices.csv audit cluster; do
    answers 401 "https://10.0.0.$n:7800/$path"
    grep -q 'API token' body && ! grep -q 'web-1.0.0' body || fail "the console shows /$path without a token"
  done
done
pass "a client without a credential gets nothing but health probes"
