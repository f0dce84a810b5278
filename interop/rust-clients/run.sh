# The crates hawkbit, omaha_client and cargo-packager-updater, and Zincati's graph client: an update, and then a pause.
. "$(dirname "$0")/../lib.sh"
mkdir keys
quietly openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out keys/7.pem
openssl pkey -in keys/7.pem -pubout -out public.pem
start_cluster "protocols.cup_keys = \"$work/keys\""
client() { SSL_CERT_FILE=$work/ca.pem TMPDIR=$work "$INTEROP_CACHE/debug/clients" "$@"; }
release() { # PRODUCT PROTOCOL FILE
  create_product "$1" "$2"
  echo "the content of $3" > "$3"
  change release create 2.0.0 --product "$1" --file "$3" --publish --yes
}

release pump ddi pump.swu
hawkbit() { client hawkbit "$(device_url "$1")" pump "$2" "$3"; }
for device in good slow bad; do expect "hawkbit: the first poll of $device asks for attributes" '^sent configData' hawkbit 1 $device success; done
expect "hawkbit: installs" '^reported success' hawkbit 2 good success
expect "hawkbit: installs only once" '^no update' hawkbit 3 good success
expect "hawkbit: fetches an action" '^update pump-2.0.0' hawkbit 1 slow begin
change rollout pause pump-2.0.0
expect "hawkbit: a pause cancels it" '^canceled action' hawkbit 2 slow success
expect "hawkbit: and nothing follows" '^no update' hawkbit 3 slow success
change rollout resume pump-2.0.0
expect "hawkbit: reports a failure" '^reported failure' hawkbit 3 bad failure
expect "hawkbit: does not retry" '^no update' hawkbit 1 bad success

release lamp omaha update.gz
omaha() { client omaha "$(device_url "$1")/service/update2/json" lamp 1.0.0 7:public.pem; }
expect "omaha_client: a signed update" '^valid signature; Ok 2.0.0' omaha 1
change rollout pause lamp-2.0.0
expect "omaha_client: none after a pause" '^valid signature; NoUpdate' omaha 2

release coreos cincinnati app.AppImage
expect "zincati: an edge to the release" '^update 2.0.0' client zincati "$(device_url 1)" stable 1.0.0 c0ffee
change rollout pause coreos-2.0.0
expect "zincati: none after a pause" '^no update' client zincati "$(device_url 3)" stable 1.0.0 c0ffee

# The same hosted file, with a signature.
create_product app tauri
signature=$(client sign app.AppImage key.pub)
url=$(device_url 1)/v1/payloads/$(sha256sum < app.AppImage | cut -d' ' -f1)
tidegate release create 2.0.0 --product app --file app.AppImage --url "$url" --dry-run 2> /dev/null |
  sed "s|^\( *\)url: .*|&\n\1signature: $signature|" > app.yaml
change apply -f app.yaml
change rollout publish app-2.0.0 --yes
packager() { client packager "$(device_url "$1")/v1/tauri/app/{{target}}/{{arch}}/{{current_version}}" 1.0.0 key.pub; }
expect "cargo-packager-updater: downloads and verifies" '^update 2.0.0.*valid signature' packager 1
change rollout pause app-2.0.0
expect "cargo-packager-updater: none after a pause" '^no update' packager 2
