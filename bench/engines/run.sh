#!/usr/bin/env bash
# Compares the engines: run.sh [DEVICES [POWER_LOSSES]]. Needs root, mkfs.ext4 and xfs_io. ADR 0049 has the results.
set -euo pipefail
cd "$(dirname "$0")"
[ -n "${IN_NAMESPACE:-}" ] || { cargo build --release; IN_NAMESPACE=1 exec unshare --mount ./run.sh "$@"; }
devices=${1:-1000000} losses=${2:-20} bin=${CARGO_TARGET_DIR:-target}/release/tidegate-engines
work=$(mktemp --directory) && mkdir "$work/disk"
trap 'umount --quiet "$work/disk" || true; rm -rf "$work"' EXIT

# Stops the file system at a random moment, without flushing anything, and verifies the database.
survives_power_loss() {
    truncate --size 0 "$work/image" "$work/acknowledged" && truncate --size 1G "$work/image" && mkfs.ext4 -q "$work/image"
    mount -o loop "$work/image" "$work/disk"
    "$bin" write "$1" "$work/disk/db" 1000 > "$work/acknowledged" 2> /dev/null &
    until [ -s "$work/acknowledged" ]; do sleep 0.05; done
    sleep "0.$((RANDOM % 900 + 100))"
    xfs_io -x -c shutdown "$work/disk"
    { kill -KILL $! && wait $!; } 2> /dev/null
    umount "$work/disk" && mount -o loop "$work/image" "$work/disk"
    local status=0
    "$bin" verify "$1" "$work/disk/db" "$(tail -n 1 "$work/acknowledged")" || status=$?
    umount "$work/disk"
    return $status
}

for engine in ${ENGINES:-lsm-tree fjall redb sled}; do
    echo "== $engine"
    "$bin" load "$engine" "$work/db" "$devices"
    TIMEFORMAT='reopen: %R s' && time "$bin" write "$engine" "$work/db" 0
    rm -rf "$work/db"
    survived=0
    for _ in $(seq "$losses"); do survives_power_loss "$engine" && survived=$((survived + 1)); done
    echo "power losses survived: $survived of $losses"
    mount -t tmpfs -o size=400M tmpfs "$work/disk" && head -c 300M /dev/zero > "$work/disk/ballast"
    timeout 120 "$bin" fill "$engine" "$work/disk/db" 200 || echo "full disk: exit code $?"
    umount "$work/disk"
done
