# Events reach a JetStream stream once, with several filters, streams and exporters, and through outages.
. "$(dirname "$0")/../lib.sh"
cat > nats.conf << END
listen: 127.0.0.1:4222
jetstream: {store_dir: "$work/jetstream"}
authorization: {users: [
  {user: export, password: secret}
  {user: reader, password: secret, permissions: {publish: {deny: "tidegate.>"}}}
]}
END
url=nats://export:secret@127.0.0.1:4222
stream() { python3 "$suite/stream.py" "$@"; }
start_nats() {
  spawn nats nats-server -c nats.conf
  wait_for "NATS is ready" stream api INFO
}

# create_stream NAME SUBJECTS: a stream that hardly deduplicates, so that it hides no repeated message.
create_stream() { stream api "STREAM.CREATE.$1" "{\"name\": \"$1\", \"subjects\": [\"$2\"], \"duplicate_window\": 100000000}"; }

# report COUNT: up to 500 events, of the products a and b in turn. Every third is a failure.
total=0
report() {
  jq -n "{events: [range($total + 1; $total + $1 + 1) | {event_id: \"e\(.)\", product: [\"b\", \"a\"][. % 2], device: \"d1\",
    release: \"r1\", kind: (if . % 3 == 0 then \"failed\" else \"succeeded\" end)}]}" > events.json
  wait_for "the events are accepted" curl -sSf --cacert ca.pem "$(device_url 1)/v1/events" -d @events.json
  total=$((total + $1))
}

exports() { expect "$1" "^$2 events exported" tidegate events export --nats $url "${@:3}"; }
follow() { spawn "$1" env -u TIDEGATE_BIN "$TIDEGATE_BIN" --timeout 2 events export --nats $url --follow "${@:2}"; }
logs() { wait_for "$1 logs '$2'" grep -q -- "$2" "$1.log"; }

# is_complete STREAM: the stream has each position exactly once.
is_complete() { diff <(seq $total) <(stream dump "$1" | cut -d' ' -f2 | sort -n); }
completes() {
  wait_for "$1" is_complete "$2"
  pass "$1"
}

# exits DESCRIPTION REGEX ARGUMENTS...: an export with --follow exits with 1.
exits() {
  local output status=0
  output=$(timeout 30 "$TIDEGATE_BIN" events export --follow "${@:3}" 2>&1) || status=$?
  [ $status = 1 ] && grep -Eiq -- "$2" <<< "$output" || fail "$1: expected 1 and /$2/, got $status:"$'\n'"$output"
  pass "$1"
}

start_cluster
start_nats
create_product a ""
create_product b ""
report 6

exports "the first product" 3 --product a
exports "a second product, with its older events" 3 --product b
exports "the first product again" 0 --product a
exports "an overlapping filter" 0 --kind failed
completes "the stream has each event once" TIDEGATE_EVENTS
expect "the first stream has the default subjects" '^tidegate.events.b 2$' stream dump TIDEGATE_EVENTS
exports "a second stream" 6 --stream SECOND
exports "the second stream again" 0 --stream SECOND
expect "it has subjects of its own" '^tidegate.streams.SECOND.b 2$' stream dump SECOND

# legacy_stream: replaces the default stream with an export of product a that has no checkpoints.
legacy_stream() {
  stream api STREAM.DELETE.TIDEGATE_EVENTS
  create_stream TIDEGATE_EVENTS 'tidegate.events.>'
  tidegate events tail --after 0 --product a --output json | stream legacy
}
legacy_stream
report 2
exports "a stream without checkpoints continues" 1 --product a
exports "and gets what its filter left out" 4
completes "it has each event once" TIDEGATE_EVENTS
legacy_stream
stream api STREAM.PURGE.TIDEGATE_EVENTS '{"keep": 2}'
report 1
exports "messages that it has removed are not repeated" 1 --product a

for _ in 1 2 3 4; do report 500; done
create_stream SHARED 'tidegate.streams.SHARED.>'
follow killed --stream SHARED
logs killed "publishing to"
stop killed KILL
follow a --stream SHARED --product a
follow b --stream SHARED --product b
follow failed --stream SHARED --kind failed
completes "a killed exporter, then three at once" SHARED
stop failed

stop nats KILL
report 6
logs a "retrying in 8 s"
start_nats
completes "an outage of NATS" SHARED
logs a "export resumed"
logs b "export resumed"

for n in 1 2 3; do stop "node-$n" KILL; done
logs a "UNREACHABLE.*retrying in 8 s"
for n in 1 2 3; do start_node $n; done
report 6
completes "an outage of the cluster" SHARED

stream api STREAM.DELETE.SHARED
report 2
completes "a deleted stream is filled again" SHARED
kill -INT "${pids[a]}"
logs a "events exported"

exits "a wrong password" "authorization violation" --nats nats://export:wrong@127.0.0.1:4222
exits "a missing permission" "permissions violation" --nats nats://reader:secret@127.0.0.1:4222 --stream DENIED
exits "an invalid stream name" "stream name" --nats $url --stream a.b
create_stream OTHER 'other.>'
exits "a stream with other subjects" "does not capture" --nats $url --stream OTHER
echo wrong > wrong.token
exits "a wrong token" UNAUTHENTICATED --nats $url --token-file wrong.token
