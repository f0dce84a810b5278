# electron-updater installs what a rollout admits, and nothing after a stop, although it allows downgrades.
. "$(dirname "$0")/../lib.sh"
start_cluster
create_product app electron
export NODE_PATH=$INTEROP_CACHE/node_modules NODE_EXTRA_CA_CERTS=$work/ca.pem

# apps VERSION COUNT [send-version]: a tally of the results, on one line.
apps() { node "$suite/app.js" "$(device_url 1)/v1/electron/app/stable" "$@" | sort | uniq -c | xargs; }
release() {
  printf '#!/bin/sh\necho runs %s\n' "$1" > "App-$1.AppImage"
  change release create "$1" --product app --file "App-$1.AppImage" --publish --yes "${@:2}"
}
none='^5 no update$'

expect "an empty cohort is no error" "$none" apps 0.9.0 5
release 1.0.0 --stages canary=1,broad=100
expect "a first release at 1% reaches at most 9 of 100 apps" '^(100|9[1-9]) no update' apps 0.9.0 100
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
change rollout undo app-2.0.0
expect "undo downgrades no app" "$none" apps 2.0.0 5
change rollout undo app-2.0.0 --revert
expect "undo --revert does" '^5 runs 1.0.0$' apps 2.0.0 5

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
