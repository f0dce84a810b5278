# Twelve agents run a Python service. At most three restart at a time, and a version that really leaks memory is stopped.
. "$(dirname "$0")/../lib.sh"
start_cluster
printf -- '- %s\n' "{kind: product, id: app, default_cohort: stable, allow_unregistered: true, poll_interval: 1s}" \
  "{kind: cohort, id: stable, product: app}" > product.yaml
change apply -f product.yaml

# build VERSION KIB: the service leaks that much ten times a second. It needs a second to start, and logs when it is down.
build() {
  cat > "app-$1" << END
#!$(python3 -c 'import sys; print(sys.executable)')
import os, pathlib, time
def log(change: int) -> None:
    with open("$work/down.log", "a") as file:
        file.write(f"{change}\\n")
log(1)
heap = [b"x" * (20 << 20)]
time.sleep(1)
log(-1)
pathlib.Path(os.environ["TIDEGATE_DIR"], "version").write_text("$1\\n")
while True:
    heap.append(b"x" * ($2 << 10))
    time.sleep(0.1)
END
}
deploy() { timeout 400 "$TIDEGATE_BIN" deploy "app-$1" --product app --version "$1" --bake 4s "${@:2}" > deploy.out 2>&1 < /dev/null; }
running() { cat m*/version 2> /dev/null | grep -cx "$1" || true; }
all_run() { [ "$(running "$1")" = 12 ]; }
most_down() { awk '{ down += $1; if (down > most) most = down } END { print most + 0 }' down.log; }

# A killed agent would leave its service running.
stop_agents() { local status=$? n; for n in $(seq 12); do stop "agent-$n"; done; return $status; }
trap 'stop_agents && cleanup || cleanup' EXIT
for n in $(seq 12); do
  spawn "agent-$n" "$TIDEGATE_BIN" agent --upstream "$(device_url $((n % 3 + 1)))" --ca ca.pem --product app --device "m$n" \
    --dir "$work/m$n" --run --health 'grep -qx "$TIDEGATE_VERSION" "$TIDEGATE_DIR/version"' --probation 2s
done
build 1.0.0 0
deploy 1.0.0 || fail "$(cat deploy.out)"
wait_for "all run 1.0.0" all_run 1.0.0

build 2.0.0 0
: > down.log
deploy 2.0.0 --max-unavailable 25% || fail "$(cat deploy.out)"
all_run 2.0.0 && [ "$(most_down)" -le 3 ] || fail "$(running 2.0.0) run 2.0.0, and $(most_down) were down at once"
pass "at most three of twelve restart at a time"
: > down.log
quietly timeout 200 "$TIDEGATE_BIN" rollback app
all_run 1.0.0 && [ "$(most_down)" -le 3 ] || fail "$(running 1.0.0) are back, and $(most_down) were down at once"
pass "and so in the rollback"

build 3.0.0 1024
deploy 3.0.0 && fail "the leak has completed: $(cat deploy.out)"
expect "a leak stops the release, and status names the metric" 'metric memory_bytes: .*(beyond|grows)' tidegate rollout status app-3.0.0
expect "the gate has failed" METRIC_FAILED tidegate rollout status app-3.0.0
[ "$(running 3.0.0)" -lt 12 ] || fail "the leak has reached all devices"
pass "it has reached $(running 3.0.0) of 12"
