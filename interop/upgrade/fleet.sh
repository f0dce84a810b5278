# Fleet state for the upgrade: `add_fleet` writes some, and `check_fleets` finds all that was written on every node.
fleets=()

# request NODE PATH [BODY]: prints the status, a space and the body.
request() {
  local response
  response=$(curl -sS -m 15 --cacert ca.pem -H 'fleet-lock-protocol: true' -w '%{http_code}' "$(device_url "$1")$2" ${3:+--data "$3"})
  echo "${response: -3} ${response%???}"
}
# responds REGEX NODE PATH [BODY]
responds() {
  local response
  response=$(request "${@:2}")
  echo "$response"
  grep -Eq -- "$1" <<< "$response"
}
event() { echo "{\"event_id\":\"$1-$2\",\"product\":\"fleet\",\"device\":\"$1\",\"release\":\"fleet-1.0.0\",\"kind\":\"$2\",\"code\":\"$3\"}"; }
machine() { echo "{\"client_params\":{\"group\":\"$1\",\"id\":\"$2\"}}"; }

create_fleet_products() {
  create_product fleet cincinnati
  create_product thermo ddi
  echo firmware > image.swu
  # Half of its devices fail, and it must stay on offer.
  change deploy image.swu --product fleet --version 1.0.0 --stages all=100 --max-failure-percent 90 --bake 24h --no-wait
  change deploy image.swu --product thermo --version 1.0.0 --stages all=100 --no-wait
  change rollout complete thermo-1.0.0 --reason "first version"
  change deploy image.swu --product thermo --version 2.0.0 --stages all=100 --no-wait
  change rollout pause thermo-2.0.0
}

# add_fleet NAME NODE: two devices with attributes and outcomes, a held reboot lock, and a hawkBit device on a release that is
# then paused. Without its state, that device would be sent back to 1.0.0.
add_fleet() {
  local name=$1 n=$2 device ddi=/thermo/controller/v1/$1
  for device in "$name-bad" "$name-good"; do
    wait_for "$device checks" responds '"eligible":true' "$n" /v1/check \
      "{\"product\":\"fleet\",\"device\":\"$device\",\"version\":\"0.9.0\",\"attributes\":{\"serial\":\"sn-$device\"}}"
    wait_for "$device is known" is_known "$device"
  done
  wait_for "$name reports" responds '^202' "$n" /v1/events "{\"events\":[$(event "$name-bad" failed wifi),$(event "$name-good" succeeded '')]}"
  wait_for "$name gets a reboot lock" responds '^200' "$n" /v1/pre-reboot "$(machine "$name" holder)"
  change rollout resume thermo-2.0.0
  wait_for "$name gets an action" responds deploymentBase/ "$n" "$ddi"
  local action
  action=$(request "$n" "$ddi" | grep -o 'deploymentBase/[0-9]*')
  wait_for "$name fetches it" responds '"version":"2.0.0"' "$n" "$ddi/$action"
  wait_for "$name closes it" responds '^(200|410)' "$n" "$ddi/$action/feedback" \
    '{"status":{"execution":"closed","result":{"finished":"success"}}}'
  change rollout pause thermo-2.0.0
  fleets+=("$name")
}
is_known() { tidegate -o json device list --product fleet --where "serial=sn-$1" | jq -e 'length == 1'; }

# Each check is retried, because a ready node may still be loading its fleet state. No check can repair what it looks for.
check_fleets() {
  local n name count=${#fleets[@]}
  for n in 1 2 3; do
    wait_for "node $n lists the devices" has_devices $n
    wait_for "node $n counts the outcomes" has_outcomes $n fleet-1.0.0 "[$count,$count,$count]"
    wait_for "node $n counts the hawkBit outcomes" has_outcomes $n thermo-2.0.0 "[$count,0,0]"
    wait_for "node $n lists the reboot locks" has_locks $n
    for name in "${fleets[@]}"; do
      # Only the first response counts: a retry would be a duplicate even if the id had been lost.
      wait_for "node $n takes events" report_again $n "$name"
      grep -q '"accepted":0,"duplicates":1' repeated.txt || fail "node $n counted an event of $name again: $(cat repeated.txt)"
      wait_for "node $n refuses a second reboot in $name" responds '^409' $n /v1/pre-reboot "$(machine "$name" rival)"
      wait_for "node $n keeps $name on 2.0.0" is_installed $n "$name"
    done
  done
}
at() { tidegate "--endpoint=https://127.0.0.$1:7500" -o json "${@:2}"; }
has_devices() {
  diff <(for name in "${fleets[@]}"; do printf '%s\n' "$name-bad sn-$name-bad null" "$name-good sn-$name-good fleet-1.0.0"; done | sort) \
    <(at "$1" device list --product fleet --where cohort=stable | jq -r '.[] | "\(.key) \(.attributes.serial) \(.runs)"' | sort)
}
# has_outcomes NODE RELEASE [SUCCEEDED,FAILED,FAILURE_REPORTS]
has_outcomes() {
  diff <(echo "$3") <(at "$1" rollout outcomes "$2" | jq -c '[([.outcomes[].succeeded], [.outcomes[].failed], [.codes[].count]) | add // 0]')
}
has_locks() { diff <(printf '%s holder\n' "${fleets[@]}" | sort) <(at "$1" reboot list | jq -r '.[] | "\(.group) \(.id)"' | sort); }
report_again() { responds '^202' "$1" /v1/events "{\"events\":[$(event "$2-bad" failed wifi)]}" | tee repeated.txt; }
is_installed() {
  request "$1" "/thermo/controller/v1/$2" | cut -d' ' -f2- | jq -e '._links | has("installedBase") and (has("deploymentBase") | not)'
}
