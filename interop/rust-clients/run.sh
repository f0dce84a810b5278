# The crates hawkbit, omaha_client and cargo-packager-updater, and Zincati's graph client.
. "$(dirname "$0")/../updaters.sh"
mkdir keys
quietly openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out keys/7.pem
openssl pkey -in keys/7.pem -pubout -out public.pem
start_cluster "protocols.cup_keys = \"$work/keys\""
start_proxy
client() { SSL_CERT_FILE=$work/ca.pem TMPDIR=$work "$INTEROP_CACHE/debug/clients" "$@"; }
# The files of both architectures have the same name.
build() {
  mkdir -p "$1/$2"
  echo "$2 $1" > "$1/$2/update.gz"
  echo "$1/$2/update.gz,platform=linux-$2"
}

hawkbit() { client hawkbit "$public_url/" pump "$@"; }
install_update() { hawkbit "$@" install; }
restart() { hawkbit "$1" "$2" "$3" "$5"; }
scenario pump ddi
publish 5.0.0 --supersede
expect "pump: fetches an action" '^update pump-5.0.0' hawkbit 0a01 x86_64 3.0.0 fetch
change rollout pause pump-5.0.0
expect "pump: a pause cancels it" '^canceled action' hawkbit 0a01 x86_64 3.0.0 install
change rollout resume pump-5.0.0
for number in $(seq 150); do
  for _ in 1 2; do quietly hawkbit "d$number" x86_64 3.0.0 fetch; done
done
[ "$(grep -c ' 200 .*/d[0-9]*/deploymentBase/[0-9]*$' access.log)" = 150 ] || fail "not every device fetched its action"
pass "pump: 150 of 150 actions are found on the next node"

omaha() { client omaha "$public_url/service/update2/json" lamp "$@"; }
install_update() { omaha "$@" install; }
restart() { if [ "$5" = failed ]; then omaha "$1" "$2" "$3" failed; else omaha "$1" "$2" "$4" install; fi; }
scenario lamp omaha

restart() { reboot_by_checks "$@"; }
# The checksum of a commit stands for its content.
install_update() {
  local target=$(client zincati "$public_url/" stable "$@")
  if [ "$target" = "no update" ]; then echo "$target"; else curl -sf --cacert ca.pem "$public_url/v1/payloads/${target##* }"; fi
}
scenario coreos cincinnati

# A bundle directory as Tauri writes it, with a package beside the AppImage.
build() {
  local file
  for file in "appimage/app_$1_$2.AppImage" "deb/app_$1_$2.deb"; do
    file=bundle-$1-$2/$file
    mkdir -p "${file%/*}"
    if [ "${file##*.}" = deb ]; then echo package; else echo "$2 $1"; fi > "$file"
    client sign "$file" > "$file.sig"
  done
  echo "bundle-$1-$2"
}
install_update() { client packager "$public_url/v1/tauri/app" "$@"; }
client sign /dev/null > /dev/null
scenario app tauri
