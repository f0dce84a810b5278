# The packaged agent under systemd on five machines, with signing: a service, firmware that reboots, and the agent itself.
. "$(dirname "$0")/../lib.sh"
machines=(1 2 3 4 5)
. "$suite/../machines.sh"

install -D -m 755 "$INTEROP_CACHE/tidegate-agent" package/bin/tidegate-agent
install -D -m 644 -t package/lib/systemd/system "$repository/packaging/agent/tidegate-agent.service"

# create_machine N: it boots into nothing but the agent, and logs to /var/log/agent.log.
create_machine() {
  local units=m$1/etc/systemd/system
  create_root "$1" "ro,lowerdir=$work/package:/usr"
  mkdir -p "m$1"/etc/{tmpfiles.d,tidegate} "$units/tidegate-agent.service.d"
  printf '[Unit]\nWants=tidegate-agent.service\n' > "$units/default.target"
  printf '[Service]\nStandardOutput=append:/var/log/agent.log\n' > "$units/tidegate-agent.service.d/log.conf"
}

start_cluster
eventually() { TIMEOUT=180 wait_for "$@"; pass "$1"; }

roll_back() { quietly tidegate rollback --product "$1" --for 2m; }

# build PRODUCT VERSION [breaks]: with `breaks`, the release stops working once /etc/leap-day exists.
build() {
  local works=true
  [ -z "${3:-}" ] || works='[ ! -e /etc/leap-day ]'
  case $1 in
    web) printf '#!/bin/sh\nwhile %s; do echo "$$ $(id -un) $GREETING %s" | tee ~/web.new; mv ~/web.new ~/web; sleep 2; done\nrm ~/web; exit 1\n' "$works" "$2" ;;
    firmware) printf '%s && echo %s\n' "$works" "$2" ;;
  esac > "$1-$2"
}

# release PRODUCT VERSION: signs it, and offers it to all machines at once.
release() {
  quietly tidegate deploy "$1-$2" --product "$1" --version "$2" --sign "$1-keys" --stages all=100 --no-wait
  change rollout complete "$1-$2" --yes --reason "small fleet"
}

# What machine N really runs.
web() { on "$1" sh -c 'read -r pid _ _ version < /var/tmp/web && kill -0 "$pid" && echo "$version"'; }
firmware() { on "$1" sh /run/firmware; }
agent() { on "$1" sh -c 'tr "\0" "\n" < "/proc/$(cat /var/lib/tidegate-agent/lock)/environ"' | sed -n 's/^TIDEGATE_VERSION=//p'; }
web_pid() { cut -d ' ' -f 1 "m$1/var/tmp/web"; }
web_pids() { for n in "${machines[@]}"; do until web_pid $n | grep .; do sleep 0.1; done; done; }
status() { on "$1" tidegate-agent status --output json --service "$2" | jq -r "$3"; }

# all_have PRODUCT VERSION: so say the machines.
all_have() { for n in "${machines[@]}"; do [ "$("$1" $n)" = "$2" ] || { echo "m$n runs $("$1" $n)"; return 1; }; done; }
# all_run PRODUCT VERSION: so does the cluster.
all_run() { all_have "$@" && tidegate device versions --product "$1" | tee /dev/stderr | grep -Eq "^ *$1-$2 .* 5 +100"; }
all_unhealthy() { for n in "${machines[@]}"; do [ "$(status $n "$1" .healthy)" = false ] || return 1; done; }
is_supervised() { on "$1" tidegate-agent status --output json --service web | jq -e '.agent_runs and .healthy'; }

for product in web firmware agent; do
  printf -- '- %s\n' "{kind: product, id: $product, default_cohort: stable, allow_unregistered: true, poll_interval: 2s}" \
    "{kind: cohort, id: stable, product: $product}" > product.yaml
  change apply -f product.yaml
  change trust init --product $product --keys $product-keys
done

for n in "${machines[@]}"; do
  create_machine $n
  etc=m$n/etc/tidegate
  mkdir "$etc/services"
  cp ca.pem "$etc"
  for product in web firmware agent; do cp $product-keys/root.json "$etc/$product.json"; done
  echo "OPTIONS=--services /etc/tidegate/services --self-update /etc/tidegate/agent.toml --device m$n --ca /etc/tidegate/ca.pem" \
    "--upstream $(device_url $((n % 3 + 1)))" > "$etc/agent.env"
  printf '%s\n' 'root = "agent.json"' 'health-within = "20s"' > "$etc/agent.toml"
  cat > "$etc/services/web.toml" << 'END'
run = true
root = "../web.json"
user = "web"
env = {GREETING = "hello"}
probation = "1s"
END
  # As with A/B slots, a new image runs only after a reboot.
  echo 'C /run/firmware - - - - /var/lib/firmware' > "m$n/etc/tmpfiles.d/firmware.conf"
  cat > "$etc/services/firmware.toml" << 'END'
install = 'cp "$TIDEGATE_FILE" /var/lib/firmware && systemctl --no-block start reboot.target'
reboots = true
root = "../firmware.json"
health = 'test "$(sh /run/firmware)" = "$TIDEGATE_VERSION"'
health-every = "2s"
health-within = "5s"
END
  spawn "m$n" power $n
done

for product in firmware web; do
  build $product 1.0.0
  build $product 2.0.0 breaks
  build $product 2.0.1
  for version in 1.0.0 2.0.0; do
    release $product $version
    eventually "$product $version runs on all machines" all_run $product $version
  done
done
expect "the service has its own user and environment" ' web hello 2.0.0$' cat m1/var/tmp/web

before=$(web_pids)
on 1 systemctl restart tidegate-agent
on 2 systemctl kill --kill-whom=main --signal=KILL tidegate-agent
on 3 sh -c 'kill -KILL "$(cat /var/lib/tidegate-agent/lock)"'
for n in 1 2 3; do
  : > "m$n/var/log/agent.log"
  wait_for "the output of the service reaches the log of m$n" grep -q 'web hello' "m$n/var/log/agent.log"
  wait_for "the agent of m$n is back" is_supervised $n
done
[ "$(web_pids)" = "$before" ] || fail "a service has restarted with its agent"
pass "services survive a restart of the unit, and a crash of the launcher or the agent"

# Trailing bytes make another file of the same program.
{ cat "$INTEROP_CACHE/tidegate-agent"; echo 100.0.0; } > agent-100.0.0
release agent 100.0.0
eventually "the agent updates itself" all_run agent 100.0.0
printf '#!/bin/sh\nexec sleep 600\n' > agent-101.0.0
release agent 101.0.0
have_fallen_back() { for n in "${machines[@]}"; do grep -q '"agent-101.0.0":{"code":"UNHEALTHY"' "m$n/var/lib/tidegate-agent/self/state.json" || return 1; done; }
wait_for "the launchers give up an agent that hangs" have_fallen_back
eventually "an agent that cannot check in is replaced by the previous one" all_run agent 100.0.0
[ "$(web_pids)" = "$before" ] || fail "a service has restarted during a self-update"
pass "services survive both"

on 4 systemctl stop tidegate-agent
! on 4 pgrep --uid web || fail "a stop leaves the service running"
pass "a stop of the unit stops the service"
on 4 systemctl start tidegate-agent

for n in "${machines[@]}"; do touch "m$n/etc/leap-day"; done
for product in web firmware; do eventually "$product 2.0.0 fails after its rollout has completed" all_unhealthy $product; done
cut_power 5
for product in web firmware; do
  roll_back $product
  eventually "$product is back on 1.0.0 on all machines" all_have $product 1.0.0
done
for product in web firmware; do
  release $product 2.0.1
  eventually "the fix of $product reaches all machines" all_run $product 2.0.1
done

for n in 1 2 3; do stop node-$n; done
rm m1/var/tmp/web
cut_power 1
is_up() { [ "$(web 1) $(agent 1)" = "2.0.1 100.0.0" ]; }
eventually "without a cluster, a machine boots into its installed versions" is_up
