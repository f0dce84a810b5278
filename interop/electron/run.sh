# electron-updater installs what a rollout admits, and nothing after a stop, although it allows downgrades.
. "$(dirname "$0")/../updaters.sh"
start_cluster
start_proxy
create_product app electron
export NODE_PATH=$INTEROP_CACHE/node_modules NODE_EXTRA_CA_CERTS=$work/ca.pem

# build VERSION ARCH [exe]: a directory as electron-builder writes it, with block maps from its own tool. Versions differ in three places.
head -c 4000000 /dev/urandom | split -b 2000000 - half-
build() {
  local dist=dist-$1-$2${3:-} name=Notes-$1.AppImage channel=latest-linux.yml map=(--compression deflate)
  [ "$2" = x86_64 ] || name=Notes-$1-arm64.AppImage channel=latest-linux-arm64.yml
  [ -z "${3:-}" ] || name="Notes Setup $1.exe" channel=latest.yml map=(--output "$dist/Notes Setup $1.exe.blockmap")
  mkdir "$dist"
  { printf '#!/bin/sh\nexec echo %s %s\n' "$2" "$1"; cat half-aa; echo "$1"; cat half-ab; echo "$1"; } > "$dist/$name"
  "$(node -p 'require("app-builder-bin").appBuilderPath')" blockmap --input "$dist/$name" "${map[@]}" |
    jq --arg version "$1" --arg url "$name" '{$version, files: [{$url} + .]}' > "$dist/$channel"
  echo "$dist"
}
install_update() {
  DEVICE=$1 TEST_UPDATER_ARCH=$(sed 's/x86_64/x64/; s/aarch64/arm64/' <<< "$2") node "$suite/app.js" "$public_url/v1/electron/$product/stable" "$3" 1 send-version
}
restart() { reboot_by_checks "$@"; }
scenario notes electron

# differential DESCRIPTION INSTALLED REGEX
differential() {
  : > access.log
  INSTALLED=$2 expect "$1" "$3" install_update 0b01 x86_64 5.0.0
  local bytes=$(awk '{sum += $1} END {print sum}' access.log)
  [ "$bytes" -lt 200000 ] || fail "it fetched $bytes bytes"
  pass "it fetched $bytes of 4,000,000 bytes"
}
for version in 5.0.0 6.0.0; do publish $version "$(build $version x86_64 exe)" --supersede; done
differential "an AppImage is updated by its block map" dist-5.0.0-x86_64/Notes-5.0.0.AppImage '^x86_64 6.0.0'
differential "so is an NSIS installer, which keeps its name" "dist-5.0.0-x86_64exe/Notes Setup 5.0.0.exe" '^downloaded Notes Setup 6.0.0.exe'

# apps VERSION COUNT [send-version]: a tally of the results, on one line.
apps() { node "$suite/app.js" "$public_url/v1/electron/app/stable" "$@" | sort | uniq -c | xargs; }
release() {
  printf '#!/bin/sh\necho runs %s\n' "$1" > "App-$1.AppImage"
  change deploy "App-$1.AppImage" --product app --version "$1" --stages "${2:-all=100}" --no-wait
}
none='^5 no update$'

expect "an empty cohort is no error" "$none" apps 0.9.0 5
release 1.0.0 canary=1,broad=100
expect "a first release at 1% reaches at most 9 of 100 apps" '^(100|9[1-9]) no update' apps 0.9.0 100
wait_for "apps without a version are known" prints '"key"' tidegate device list --known --product app -o json
change rollout advance app-1.0.0 --yes
expect "at 100% every app installs it" '^5 runs 1.0.0$' apps 0.9.0 5
change rollout pause app-1.0.0
expect "a paused first release is not installed" "$none" apps 0.9.0 5
change rollout resume app-1.0.0

release 2.0.0
expect "a second release is installed" '^5 runs 2.0.0$' apps 1.0.0 5
expect "an app that sends a higher version keeps it" "$none" apps 3.0.0 5 send-version
change rollout pause app-2.0.0
expect "a pause stops it" "$none" apps 1.0.0 5
expect "a pause downgrades no app" "$none" apps 2.0.0 5
expect "an old app that sends its version gets the earlier release" '^5 runs 1.0.0$' apps 0.9.0 5 send-version
change rollout withdraw app-2.0.0
expect "a withdrawal downgrades no app" "$none" apps 2.0.0 5
change rollout withdraw app-2.0.0 --revert
expect "--revert does" '^5 runs 1.0.0$' apps 2.0.0 5

release 3.0.0
expect "a fix is installed" '^5 runs 3.0.0$' apps 2.0.0 5
change bundle recall app-3.0.0
expect "a recalled release is not" "$none" apps 2.0.0 5

release 4.0.0
stop node-2 KILL
stop node-3 KILL
is_stale() { ! is_ready 1; }
wait_for "node 1 is stale" is_stale
expect "a node without a majority offers nothing" "$none" apps 2.0.0 5
