# The Rust API is compatible with that of the last release, by the rules of docs/adr/0053-rust-api.md.
. "$(dirname "$0")/../lib.sh"

# A new field of a gate, and the protocol between nodes, which the client does not expose.
allowed='^constructible_struct_adds_field: field Gate\.|/tidegate\.peer\.v1\.rs:'

# breaks CRATE OLD NEW: prints one line for each incompatible change.
breaks() {
  local status=0
  cargo-semver-checks semver-checks --color never --release-type minor \
    --baseline-rustdoc "$2/tidegate_$1.json" --current-rustdoc "$3/tidegate_$1.json" > "$1.log" 2>&1 || status=$?
  awk '/^--- / { lint = $2 == "failure" ? $3 : "" } /^$/ { listed = 0 } listed && lint && /^  [^ ]/ { print lint substr($0, 2) } /^Failed in:/ { listed = 1 }' "$1.log" > "$1.found"
  grep -Eq ' [1-9][0-9]* checks: ' "$1.log" && { [ $status = 0 ] || [ -s "$1.found" ]; } || fail "cannot check $1: $(cat "$1.log")"
  grep -Ev "$allowed" "$1.found" || true
}

# The tool does not follow re-exports from other crates, so the messages that the client exposes are checked in proto.
for crate in model eligibility proto client; do
  found=$(breaks $crate "$INTEROP_CACHE/released" "$INTEROP_CACHE/current")
  [ -z "$found" ] || fail "tidegate-$crate breaks released programs:"$'\n'"$found"
  pass "tidegate-$crate is compatible"
done

sed 's/"name":"batch"/"name":"renamed"/g' "$INTEROP_CACHE/current/tidegate_client.json" > tidegate_client.json
expect "a removed method is found" '^inherent_method_missing: Client::batch' breaks client "$INTEROP_CACHE/released" .
