# Builds tests/system and the Jepsen runner with the features of `cargo test --workspace`, and links them into the suite's cache.
set -o pipefail
cargo build --profile test --workspace --locked --test system --bin tidegate-jepsen --bin tidegate-xtask --message-format json-render-diagnostics |
  jq -r 'select(.executable) | "\(.target.name) \(.executable)"' |
  while read -r name file; do ln -sf "$file" "$INTEROP_CACHE/$name"; done
