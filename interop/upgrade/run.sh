# A rolling upgrade from the previous release under load, with the old CLI and an old agent.
. "$(dirname "$0")/../lib.sh"
. "$suite/fleet.sh"
new=$TIDEGATE_BIN old=$INTEROP_CACHE/tidegate
! cmp -s "$old" "$new" || fail "the old and the new binary are the same"
TIDEGATE_BIN=$old
loads=(checks events downloads writes)
edge=http://127.0.0.4:7400

start_edge() {
  spawn edge env -u TIDEGATE_BIN "$1" edge --name edge --data-dir edge --upstream "$TIDEGATE_ENDPOINT" \
    --listen-device 127.0.0.4:7400 --listen-admin 127.0.0.4:7500
  wait_for "the edge is ready" curl -sf $edge/readyz
}
start_agent() {
  spawn agent env -u TIDEGATE_TOKEN_FILE -u TIDEGATE_CA "$1" agent --dir agent --product pump --device pump-1 --from-version 0.9.0 \
    --upstream $edge --install "cp \"\$TIDEGATE_FILE\" $work/installed" --health true --probation 1s "${@:2}"
}
write_devices() {
  local number=0
  until [ -e stop ]; do
    echo "{kind: device, id: writes-$((++number)), product: load}" > device.yaml
    quietly tidegate --token-file writer.token apply -f device.yaml
    echo "writes-$number"
    sleep 0.1
  done
}
count() { wc -l < "$1.log"; }
has_progressed() { [ "$(count "$1")" -ge "$2" ] || ! kill -0 "${pids[$1]}"; }
has_reported() { tidegate -o json events tail --release "$1" --kind succeeded | jq -e 'length > 0'; }
old_node_leads() { tidegate -o json cluster status | jq -e ".leader > $1"; }
has_version() { tidegate -o json cluster settings | jq -e ".cluster_version == $1" > /dev/null; }

# reviewed ARGUMENTS...: runs a command. Once there is a reviewer, it must become a proposal, which they approve.
reviewed() {
  [ -e reviewer.token ] || { quietly tidegate "$@"; return; }
  ! tidegate "$@" > proposal.log 2>&1 || fail "$* needed no review"
  quietly tidegate --token-file reviewer.token $(grep -o 'change approve [0-9]*' proposal.log)
}

# exercise DESCRIPTION: uploads a release, which the agent must install and report, while every load makes progress.
# Then adds fleet state, through each node in turn, and checks all that exists.
releases=0
exercise() {
  local version=$((++releases)).0.0 load
  head -c 200K /dev/urandom > "pump-$version"
  reviewed deploy "pump-$version" --product pump --version $version --stages all=100 --no-wait ${sign:-}
  wait_for "the agent installs $version" cmp installed "pump-$version"
  wait_for "the agent reports $version" has_reported "pump-$version"
  reviewed rollout complete "pump-$version" --reason "small fleet"
  for load in "${loads[@]}"; do
    wait_for "$load make progress" has_progressed "$load" $(($(count "$load") + 6))
    kill -0 "${pids[$load]}" || fail "$1: $(tail -5 "$load.log")"
  done
  add_fleet "fleet$releases" $((releases % 3 + 1))
  check_fleets
  wait_for "all nodes agree" tidegate cluster verify
  pass "$1"
}

# restart NODE BINARY
restart() {
  kill "${pids[node-$1]}"
  wait "${pids[node-$1]}" || fail "node $1 exited with $?"
  TIDEGATE_BIN=$2 start_node "$1"
  wait_for "node $1 is ready" is_ready "$1"
  wait_for "all nodes agree" tidegate cluster verify
  [ "/proc/${pids[node-$1]}/exe" -ef "$2" ] || fail "node $1 does not run $2"
}

start_cluster
create_product load ""
create_product pump ""
sed -i 's/allow_unregistered/poll_interval: 1s, &/' product.yaml
change apply -f product.yaml
head -c 5M /dev/urandom > load.bin
change deploy load.bin --product load --version 1.0.0 --stages all=100 --no-wait
create_fleet_products
start_edge "$old"
start_agent "$old"
for load in checks events downloads; do spawn $load python3 "$suite/load.py" $load load.bin https://127.0.0.{1,2,3}:7400; done
# A later step changes the token `ops`, which refuses its requests in flight.
change cluster token create writer --role admin --secret-file writer.token
spawn writes write_devices
exercise "three old nodes"
mkdir backups
quietly tidegate cluster backup backups/old --files

stop edge
start_edge "$new"
exercise "a new edge on its old data, behind old nodes"

for n in 1 2; do
  restart $n "$new"
  tidegate cluster transfer-leader --to $n > /dev/null 2>&1 || true
  wait_for "an old node leads again" old_node_leads $n
  exercise "$n of 3 nodes upgraded"
  has_version 8 || fail "the cluster version was raised while an old node could lead"
done
restart 2 "$old"
exercise "a node goes back to the old build"
restart 2 "$new"
restart 3 "$new"
wait_for "the cluster raises its version" has_version 9
exercise "three new nodes with the old CLI and agent"

spawn old-edge env -u TIDEGATE_BIN "$old" edge --name old --data-dir old-edge --upstream "$TIDEGATE_ENDPOINT" \
  --listen-device 127.0.0.5:7400 --listen-admin 127.0.0.5:7500
wait_for "an old edge is refused" grep "this edge is too old" old-edge.log
stop old-edge
stop node-3
! timeout 60 env -u TIDEGATE_BIN "$old" serve --config node-3.toml > old-node.log 2>&1 || fail "the old build exited with 0"
expect "the old build refuses the upgraded data" "cannot apply log entry|supports up to 8" cat old-node.log
TIDEGATE_BIN=$new
start_node 3
wait_for "node 3 is ready" is_ready 3
stop agent
start_agent "$new"
exercise "the new CLI, and a new agent on its old data"

change cluster token create edge --role edge --expires 1d --secret-file edge.token
stop edge
TIDEGATE_TOKEN_FILE=edge.token start_edge "$new"
change trust set --require-edge-role on
exercise "the role edge"

for product in load pump; do change credential add-issuer factory.key --generate --product $product; done
issue=(tidegate credential issue --issuer-key factory.key --batch fleet)
printf '%s\n' checks-{0..100000} events-{0..20000} downloads-{0..5000} > devices.txt
"${issue[@]}" --product load --from-file devices.txt > issued.csv
mv issued.csv credentials.csv
"${issue[@]}" --product pump --device pump-1 > pump.credential
stop agent
start_agent "$new" --device-token-file pump.credential
for mode in observe reports all; do
  for product in load pump; do change trust set --product $product --device-identity $mode; done
  exercise "device identity $mode"
done

for product in load pump; do change trust init --product $product --keys $product-keys; done
sign="--sign pump-keys"
stop agent
start_agent "$new" --device-token-file pump.credential --root pump-keys/root.json
exercise "signing"

change cluster token update ops --person alice
change cluster token create reviewer --role admin --person bob --secret-file reviewer.token
reviewed trust set --product pump --review on
exercise "review"
head=$(tidegate audit head)
quietly tidegate audit export audit.jsonl
expect "the audit chain is unbroken since the old build" "records 1 to" tidegate audit verify audit.jsonl --head "$head"

for n in 1 2 3; do restart $n "$new"; done
check_fleets
pass "after a restart, every node has the devices, outcomes, event ids, reboot locks and hawkBit state of each step"

touch stop
for load in "${loads[@]}"; do
  wait "${pids[$load]}" || fail "$(tail -5 "$load.log")"
  unset "pids[$load]"
  pass "$(count "$load") $load, none failed"
done

# lists LOAD FIELD ARGUMENTS...: the command lists every acknowledged request of the load exactly once.
lists() { diff <(sort "$1.log") <(tidegate -o json "${@:3}" | jq -r ".[].$2" | sort); }
for n in 1 2 3; do
  endpoint=--endpoint=https://127.0.0.$n:7500
  wait_for "node $n has every write" lists writes id "$endpoint" get device --product load
  wait_for "node $n has every event" lists events event_id "$endpoint" events tail --product load --after 0
  for file in load.bin pump-*.0.0; do
    credential=$("${issue[@]}" --product "${file:0:4}" --device any)
    quietly curl -sSf --cacert ca.pem -H "Authorization: Bearer $credential" -o downloaded "$(device_url $n)/v1/payloads/$(sha256sum < "$file" | cut -c1-64)"
    quietly cmp downloaded "$file"
  done
  pass "node $n has every acknowledged write, event and file"
done
quietly tidegate cluster backup --verify backups/old
pass "the new CLI verifies the old backup"
! grep panicked node-?.log edge.log agent.log || fail "a process panicked"
