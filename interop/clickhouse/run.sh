# ClickHouse runs the queries of docs/reference/event-export.md, unchanged, on exported Parquet files.
. "$(dirname "$0")/../lib.sh"
# The queries name /srv/events. This mount exists only in the suite's namespace.
mount -t tmpfs tmpfs /srv
start_cluster
create_product camera ""
create_product router ""

# report PRODUCT DEVICE RELEASE KIND [CODE]
report() {
  quietly curl -sSf --cacert ca.pem "$(device_url 1)/v1/events" -d "$(jq -n '$ARGS.positional as [$product, $device, $release, $kind, $code]
    | {events: [{event_id: ($ARGS.positional | join("-")), $product, $device, $release, $kind, code: ($code // "")}]}' --args "$@")"
}
exports() { expect "$1" "^$2 events exported" tidegate events export --parquet /srv/events "${@:3}"; }

report router r1 router-2 failed flash
report camera c1 camera-2 failed wifi
report camera c2 camera-2 failed wifi
report router r2 router-2 succeeded
report camera c3 camera-2 succeeded
exports "the first product" 3 --product camera
exports "a second product, with its older events" 2 --product router
report camera c1 camera-3 succeeded
report router r1 router-2 downloading
exports "no filter: only the new events" 2
exports "an overlapping filter: nothing" 0 --kind failed

PYTHONPATH=$INTEROP_CACHE python3 "$suite/queries.py" "$repository/docs/reference/event-export.md" > results.csv
diff -u - results.csv << 'END' || fail "the documented queries return other rows"
"camera-2","failed",2
"camera-2","succeeded",1
"camera-3","succeeded",1
"router-2","downloading",1
"router-2","failed",1
"router-2","succeeded",1
--
"camera","wifi",2
"router","flash",1
--
"camera","c1","camera-3","succeeded"
"camera","c2","camera-2","failed"
"camera","c3","camera-2","succeeded"
"router","r1","router-2","failed"
"router","r2","router-2","succeeded"
--
END
pass "the documented queries return each event once"
