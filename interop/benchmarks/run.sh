# Every benchmark runs to its end with small sizes. The figures are not judged.
. "$(dirname "$0")/../lib.sh"

# A benchmark skips a row that it cannot measure. Only these may be: unselected ones, an optional peer, and CPU states that need root.
optional='^skipped: (parts that --only|Unleash Edge is not installed|writes, )'

# With this CARGO, a benchmark uses the binary beside it instead of building one.
bench() {
  CARGO=true timeout 900 "$INTEROP_CACHE/release/tidegate-bench" "$@" > bench.log 2>&1 || fail "$*"$'\n'"$(cat bench.log)"
  ! grep '^skipped: ' bench.log | grep -Ev "$optional" || fail "$* did not measure these rows"
  pass "$*"
}

for part in checks dialects store propagation events; do
  bench compare --quick --only $part --devices 2000
done
bench cost --devices 0 --devices 1000 --releases 100 --idle-s 1
bench fleet --sizes 5 --devices 300 --runs 2 --large-runs 2
bench fleet --live --devices 2000 --rollouts 1
bench aging --releases 30 --devices 100
bench upgrade --from "$TIDEGATE_BIN" --devices 2000
bench slow-fleets --sizes 5 --runs 2
bench verdict --rollouts 10 --devices 300 --failures 2 --background-s 1
bench freshness --edges 5 --rounds 3 --edge-rounds 3 --without-faults
bench console --devices 10000 --rollouts 30
bench payloads --quick --large 1
