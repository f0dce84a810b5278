# Puts the benchmark beside the binary under test. INTEROP_BENCH_BINARY names an existing build.
bench=${INTEROP_BENCH_BINARY:-}
if [ -z "$bench" ]; then
  cargo build --release --locked --package tidegate-bench
  bench=$INTEROP_CACHE/../../release/tidegate-bench
fi
mkdir -p "$INTEROP_CACHE/release"
cp "$bench" "$INTEROP_CACHE/release/tidegate-bench"
cp "$TIDEGATE_BIN" "$INTEROP_CACHE/release/tidegate"
