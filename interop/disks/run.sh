# Full, dead and read-only disks, and power loss, on real file systems. Needs root, loop devices and a kernel with btrfs.
. "$(dirname "$0")/../lib.sh"

# Jepsen skips a fault that the machine cannot inject, so check its report.
ln -s "$TIDEGATE_BIN" tidegate
quietly env -u TIDEGATE_BIN "$INTEROP_CACHE/tidegate-jepsen" run --workload register,audit,events --nemesis power-loss,disk-full \
  --minutes 1 --seed 1 --programs . --store jepsen
for fault in power-loss disk-full; do
  expect "no acknowledged write is lost under $fault" true jq ".faults[\"$fault\"].installed > 0" jepsen/1/report.json
done

system_tests disks
