# Sourced by every suite: a cluster configured as in docs/guide/own-certificates.md, and assertions.
set -euo pipefail
: "${TIDEGATE_BIN:?run this suite with: cargo xtask interop}"
suite=$(cd "$(dirname "$0")" && pwd)
repository=$(cd "$suite/../.." && pwd)
work=$(mktemp -d)
cd "$work"
ip link set lo up
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export XDG_CONFIG_HOME=$work/config
declare -A pids

cleanup() {
  local status=$?
  for name in "${!pids[@]}"; do stop "$name" KILL; done
  if [ $status = 0 ]; then rm -rf "$work"; else echo "  logs are in $work" >&2; fi
}
trap cleanup EXIT

tidegate() { "$TIDEGATE_BIN" "$@"; }
pass() { echo "  ok  $*"; }
fail() { echo "  FAILED  $*" >&2; exit 1; }

# quietly COMMAND...: shows the command's output only if it fails.
quietly() {
  local output
  output=$("$@" 2>&1) || fail "$*"$'\n'"$output"
}

# expect DESCRIPTION REGEX COMMAND...: the command succeeds, and a line of its output matches.
expect() {
  local output
  output=$("${@:3}" 2>&1) && grep -Eq -- "$2" <<< "$output" || fail "$1: expected /$2/, got:"$'\n'"$output"
  pass "$1"
}

# wait_for DESCRIPTION COMMAND...: retries the command for up to TIMEOUT seconds (default 60).
wait_for() {
  local deadline=$((SECONDS + ${TIMEOUT:-60})) output
  until output=$("${@:2}" 2>&1); do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting until $1"$'\n'"$output"
    sleep 0.2
  done
}

# spawn NAME PROGRAM...: runs the program in the background, with its output in NAME.log.
spawn() {
  "${@:2}" >> "$work/$1.log" 2>&1 < /dev/null &
  pids[$1]=$!
}

# stop NAME [SIGNAL]
stop() {
  { kill "-${2:-TERM}" "${pids[$1]}" && wait "${pids[$1]}"; } 2> /dev/null || true
  unset "pids[$1]"
}

device_url() { echo "https://127.0.0.$1:7400"; }
is_ready() { curl -sf -m 2 --cacert "$work/ca.pem" "$(device_url "$1")/readyz"; }
# New products are public, unless a suite sets `are_products_public=false`.
start_node() { spawn "node-$1" env -u TIDEGATE_BIN "TIDEGATE_PRODUCTS_PUBLIC=${are_products_public:-true}" "$TIDEGATE_BIN" serve --config "$work/node-$1.toml"; }

# start_cluster [SETTINGS]: nodes 127.0.0.1 to 127.0.0.3, with TLS on every listener and an admin token. @N@ is the node's number.
start_cluster() {
  local n key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365)
  quietly openssl req -x509 "${key[@]}" -subj /CN=fleet -keyout ca.key -out ca.pem
  for n in 1 2 3; do
    quietly openssl req -x509 -CA ca.pem -CAkey ca.key "${key[@]}" -subj "/CN=node-$n" -keyout "node-$n.key" -out "node-$n.pem" \
      -addext "subjectAltName=IP:127.0.0.$n" -addext "basicConstraints=critical,CA:FALSE"
    local identity="cert = \"$work/node-$n.pem\", key = \"$work/node-$n.key\""
    cat > "node-$n.toml" << END
cluster.name = "fleet"
cluster.bootstrap = ["127.0.0.1:7600", "127.0.0.2:7600", "127.0.0.3:7600"]
cluster.epoch = 1
node.id = $n
node.data_dir = "$work/data-$n"
listen.device = "127.0.0.$n:7400"
listen.admin = "127.0.0.$n:7500"
listen.peer = "127.0.0.$n:7600"
listen.status = "127.0.0.$n:7700"
tls.status = {$identity}
tls.device = {$identity}
tls.admin = {$identity}
tls.peer = {$identity, ca = "$work/ca.pem"}
$(sed "s/@N@/$n/g" <<< "${1:-}")
END
    start_node $n
  done
  for n in 1 2 3; do wait_for "node $n is ready" is_ready $n; done
  export TIDEGATE_ENDPOINT=https://127.0.0.1:7500,https://127.0.0.2:7500,https://127.0.0.3:7500 TIDEGATE_CA=$work/ca.pem
  (umask 077; tidegate cluster token create --role admin ops > ops.token 2> token.log) || fail "$(cat token.log)"
  export TIDEGATE_TOKEN_FILE=$work/ops.token
}

# change ARGUMENTS...: runs a tidegate command, and waits until every node has applied it.
change() {
  quietly tidegate "$@"
  wait_for "all nodes have the change" tidegate cluster verify
}

# create_product ID PROTOCOLS: a product for unregistered devices, with the cohort `stable`.
create_product() {
  printf '%s\n---\n%s\n' "{kind: product, id: $1, default_cohort: stable, allow_unregistered: true, protocols: [$2]}" \
    "{kind: cohort, id: stable, product: $1}" > product.yaml
  change apply -f product.yaml
}

# system_tests MODULE: runs a module of tests/system. The suite's prepare.sh must source build-system-tests.sh.
system_tests() {
  env -u TIDEGATE_BIN INTEROP_BINARY="$TIDEGATE_BIN" "$INTEROP_CACHE/system" "$1::" | tee system.log
  grep -q '^test result: ok. [1-9]' system.log || fail "no test of $1 ran"
}
