# Builds the standalone agent, unless INTEROP_AGENT_BINARY names a build of it.
agent=${INTEROP_AGENT_BINARY:-$INTEROP_CACHE/target/release/tidegate-agent}
if [ -z "${INTEROP_AGENT_BINARY:-}" ]; then
  (cd ../.. && cargo build --release --locked --package tidegate-agent --target-dir "$INTEROP_CACHE/target")
fi
[[ $agent = /* && -x $agent ]] || { echo "INTEROP_AGENT_BINARY must be the absolute path of an executable: $agent" >&2; exit 1; }
ln -sf "$agent" "$INTEROP_CACHE/tidegate-agent"
