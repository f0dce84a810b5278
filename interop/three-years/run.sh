# Three years of a cluster from `tidegate init`, a week per step. The operator ships a signed, reviewed release every week, and otherwise
# only runs what `doctor` advises. libfaketime moves the wall clock of all processes.
. "$(dirname "$0")/../lib.sh"
weeks=${INTEROP_WEEKS:-156}
unset TIDEGATE_ENDPOINT

faketime_library=$(faketime -m -f +0 printenv LD_PRELOAD)
clock=(env -u TIDEGATE_BIN "LD_PRELOAD=$faketime_library" FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1)
binary=("${clock[@]}" "FAKETIME_TIMESTAMP_FILE=$work/offset" "$TIDEGATE_BIN")
tidegate() { "${binary[@]}" "$@" < /dev/null; }
echo +0d > offset

# set_up N COMMAND...: `init` or `join` on the machine 127.0.0.N.
set_up() {
  local command=("${@:2}" --address "127.0.0.$1" --config-dir "etc-$1" --data-dir "data-$1")
  quietly "${command[@]}"
  spawn "node-$1" "${binary[@]}" serve --config "etc-$1/node.toml"
  wait_for "node $1 listens" bash -c ": > /dev/tcp/127.0.0.$1/7500"
  "${command[@]}" > "set-up-$1.log" 2>&1 || fail "$(cat "set-up-$1.log")"
}

# reviewed COMMAND...: the reviewer approves the command if it needs that. Its output is in the file `reviewed`.
reviewer=bob
reviewed() {
  local status=0
  "$@" > reviewed 2>&1 || status=$?
  [ $status = 6 ] || { [ $status = 0 ] || cat reviewed; return $status; }
  tidegate --token-file $reviewer.token change approve "$(grep -Po 'change approve \K\d+' reviewed | tail -1)"
}
add_node() { quietly reviewed tidegate join-token create node; set_up "$1" $(grep -o 'tidegate join --.*' reviewed); }
add_admin() {
  quietly reviewed tidegate cluster token create "$1" --role admin --person "$1" --expires 365d --sha256 "$(tidegate cluster token secret "$1.token" 2> /dev/null)"
}

join_agent() {
  quietly reviewed tidegate join-token create agent
  quietly tidegate agent $(grep -o 'join --upstream.*' reviewed) --dir "$1" --config-dir "$1.etc" --product app --health true --probation 0s \
    --install "cp \"\$TIDEGATE_FILE\" $work/$1.installed"
}
# start_agent NAME [CLOCK]
start_agent() {
  local OPTIONS
  . "$1.etc/agent.env"
  spawn "$1" "${clock[@]}" "${2:-FAKETIME_TIMESTAMP_FILE=$work/offset}" "$TIDEGATE_BIN" agent --dir "$1" $OPTIONS
}

# Runs the commands that `doctor` gives for what is about to expire.
follow_doctor() {
  local advice
  tidegate doctor -o json > doctor.json || true
  jq -r '.[] | select(.severity != "ok" and (.found | test("^expire")) and (.advice | startswith("tidegate "))) | .advice' doctor.json > advice
  ! jq -e '.[] | select((.found | test("^expired")) and (.about | startswith("timestamp") | not))' doctor.json || fail "week $week: doctor had not warned in time"
  while read -r advice; do
    echo "      week $week: $advice"
    quietly reviewed ${advice/DIR/keys}
  done < advice
}

has_caught_up() { tidegate cluster verify && ! { tidegate doctor || true; } | grep -Ei 'timestamp.json.*expire|problem +clock'; }
ship() {
  echo "1.$week.0" > file
  reviewed tidegate deploy file --product app --version "1.$week.0" --sign keys --stages all=100 --no-wait &&
    reviewed tidegate rollout complete "app-1.$week.0" --yes --reason "small fleet"
}

set_up 1 tidegate init
mv config/tidegate/contexts/tidegate/recovery.key .
for n in 2 3; do add_node $n; done
quietly tidegate context set tidegate --endpoint https://127.0.0.1:7500,https://127.0.0.2:7500,https://127.0.0.3:7500
printf -- '- %s\n' '{kind: product, id: app, default_cohort: stable, allow_unregistered: true, poll_interval: 1s}' '{kind: cohort, id: stable, product: app}' > app.yaml
change apply -f app.yaml
change trust init --product app --keys keys
change trust set --product app --device-identity all
for name in bob carol; do add_admin $name; done
quietly reviewed tidegate trust set --product app --review on
devices=(always no-battery drawer)
for name in "${devices[@]}"; do join_agent $name; done
start_agent always
start_agent drawer
start_agent no-battery 'FAKETIME=@1970-01-02 00:00:00'

for week in $(seq 0 "$weeks"); do
  echo "+$((week * 7))d" > offset.new && mv offset.new offset
  # A leader whose clock steps before those of the others cannot renew the timestamp, and retries after a minute.
  TIMEOUT=180 wait_for "week $week has begun on all nodes" has_caught_up
  follow_doctor
  case $week in
    10) stop drawer; devices=(always no-battery) ;;
    30)
      stop node-3 KILL
      rm -r etc-3 data-3
      quietly reviewed tidegate cluster remove 3
      wait_for "node 3 is removed" tidegate cluster remove 3
      add_node 3
      quietly reviewed tidegate cluster rotate-keys --compromised
      quietly tidegate cluster rotate-keys --compromised
      quietly tidegate trust rotate --product app --keys keys
      pass "week $week: a node is replaced, and the keys are rotated"
      ;;
    60)
      quietly tidegate cluster token revoke --owner bob
      reviewer=carol
      add_admin dave
      pass "week $week: a reviewer leaves"
      ;;
    90)
      mkdir backups
      quietly tidegate cluster backup backups
      for n in 1 2 3; do stop node-$n KILL; done
      rm -r etc-? data-?
      set_up 1 tidegate init --restore backups --recovery-key-file recovery.key
      for n in 2 3; do add_node $n; done
      quietly reviewed tidegate delete hold epoch-2-app
      pass "week $week: the cluster is restored"
      ;;
    115) start_agent drawer; devices+=(drawer) ;;
  esac
  quietly ship
  for name in "${devices[@]}"; do TIMEOUT=180 wait_for "week $week: device $name has the release" cmp file $name.installed; done
  ((week % 26)) || pass "week $week: devices ${devices[*]} have installed the release"
done
quietly tidegate doctor
