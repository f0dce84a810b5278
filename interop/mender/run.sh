# The unmodified Mender client installs signed artifacts through an update module that writes a file.
. "$(dirname "$0")/../updaters.sh"
# No proxy: after its authentication, client 3.4 cannot use a server URL with a path prefix.
start_cluster
quietly openssl genrsa -traditional -out signer.key 3072
quietly openssl rsa -in signer.key -pubout -out signer.pub

# build NAME [CONTENT [OPTIONS]]: makes NAME.mender.
build() {
  # The client refuses a download of less than 4 KiB.
  { echo "${2:-$1}"; openssl rand -hex 8192; } > payload
  quietly mender-artifact write module-image -T "${module:-file}" -t pi4 -n "$1" -f payload -k signer.key -o "$1.mender" "${@:3}"
}
deploy() { change deploy "$1.mender" --product "$product" --stages all=100 --no-wait --yes "${@:2}"; }

# provision DEVICE ARTIFACT [TENANT TOKEN]: makes the files of a new device.
provision() {
  mkdir -p "$1"/{etc/scripts,data,share/{identity,inventory,modules/v3}}
  cat > "$1/etc/mender.conf" << END
{
  "ServerURL": "$(device_url 2)",
  "ServerCertificate": "$work/ca.pem",
  "TenantToken": "${3:-$product}",
  "ArtifactVerifyKey": "$work/signer.pub",
  "UpdatePollIntervalSeconds": 1,
  "InventoryPollIntervalSeconds": 5,
  "RetryPollIntervalSeconds": 1,
  "DBus": {"Enabled": false}
}
END
  echo "artifact_name=$2" > "$1/etc/artifact_info"
  echo device_type=pi4 > "$1/data/device_type"
  echo "$2" > "$1/data/installed"
  printf 3 > "$1/etc/scripts/version"
  script() { printf '#!/bin/sh\n%s\n' "$2" > "$1"; chmod +x "$1"; }
  script "$1/share/identity/mender-device-identity" "echo serial=$1"
  script "$1/share/inventory/mender-inventory-site" "echo site=plant-$1"
  script "$1/etc/scripts/Download_Leave_00" 'cd /var/lib/mender; while [ -e hold ]; do touch downloaded; sleep 0.1; done'
  cp "$suite/module.sh" "$1/share/modules/v3/file"
  cp "$suite/module.sh" "$1/share/modules/v3/one-way"
}
# power_on DEVICE: starts its client, which has its own mounts over all of its directories.
power_on() {
  # Debian's /var/lib/mender is a link to /data/mender, which need not exist.
  spawn "$1" unshare --mount sh -ec "mount -t tmpfs tmpfs /var/lib; mkdir /var/lib/mender; mount --bind $1/data /var/lib/mender
    mount --bind $1/etc /etc/mender; mount --bind $1/share /usr/share/mender; exec mender --no-syslog --log-level debug daemon"
}
boot() { provision "$@"; power_on "$1"; }
runs() { [ "$(head -n 1 "$1/data/installed")" = "$2" ]; }
# installs DESCRIPTION DEVICE ARTIFACT
installs() {
  wait_for "$2 runs $3" runs "$2" "$3"
  reports "$1" "$2" "$product-$3" succeeded
}
count() { grep -ac "$2" "$1.log" || true; }
exceeds() { [ "$(count "$1" "$2")" -gt "$3" ]; }
# stays DESCRIPTION DEVICE ARTIFACT: two further polls get nothing.
stays() {
  wait_for "$2 has polled twice" exceeds "$2" 'No update available' $(($(count "$2" 'No update available') + 1))
  expect "$1" "^$3$" head -n 1 "$2/data/installed"
}

# These names have no order, and are not published alphabetically.
product=kiosk
build walnut
deploy walnut
boot one walnut
wait_for "the inventory has arrived" prints one tidegate device list --known --product kiosk --where site=plant-one
pass "a device enrols, and is found by its inventory"
stays "it does not install what it runs" one walnut

build maple
deploy maple
installs "it installs the next artifact" one maple
stays "and does not go back" one maple

build cedar
touch one/data/hold
deploy cedar --max-failure-percent 1 --min-sample 1
wait_for "the download is complete" test -e one/data/downloaded
change pause kiosk
rm one/data/hold
reports "a pause between download and installation aborts the deployment" one kiosk-cedar deferred
stays "nothing is installed" one maple
expect "the client treats the abort as a failure" 'upload deployment logs for failed update' cat one.log
! has_event one kiosk-cedar failed > /dev/null || fail "the abort counts as a failure"
pass "but Tidegate does not"
boot two maple
stays "a paused release is not offered" two maple
change resume kiosk --yes
installs "after a resume, the aborted device installs" one cedar
installs "and so does the other" two cedar

quietly tidegate rollback kiosk --for 60s
expect "a rollback ends when the devices run the earlier artifact" '^maple$' head -n 1 one/data/installed
stays "and they stay there" two maple

stop two
build birch broken
deploy birch --max-failure-percent 1 --min-sample 1 --bake 10s
reports "a failure after the reboot is reported" one kiosk-birch failed
wait_for "the log has arrived" prints 'last error.*does not start' tidegate device get one --product kiosk
pass "with the client's log"
wait_for "the rollout stops" prints GATE_FAILED tidegate rollout status kiosk-birch
pass "and stops the rollout"
stays "the device has restored its artifact" one maple
expect "and has tried only once" '^1$' grep -c broken one/data/installations
stop one

product=pump
module=one-way
build 1.0.0
deploy 1.0.0
boot four 1.0.0
wait_for "the device is known" prints four tidegate device list --known --product pump --where site=plant-four
# damage VERSION
damage() {
  build "$1" broken
  deploy "$1" --max-failure-percent 1 --min-sample 1 --bake 10s
  reports "a module that cannot roll back fails with $1" four "pump-$1" failed
  wait_for "the client calls itself inconsistent" grep -aq "$1_INCONSISTENT" four.log
  stays "and the device keeps the broken payload" four broken
}
damage 2.0.0
quietly tidegate rollback pump --for 60s
expect "a rollback ends only when that device is repaired" '^1.0.0$' head -n 1 four/data/installed
damage 3.0.0
build 3.0.1
deploy 3.0.1 --supersede
installs "a fix repairs it too" four 3.0.1
stop four
module=file

product=scale
build 2.0.0 move
deploy 2.0.0
spawn former python3 "$suite/former_server.py" 8080 2.0.0
wait_for "the former server listens" curl -sfo /dev/null http://127.0.0.1:8080/artifact
for device in five six; do
  provision $device 1.0.0
  mv $device/etc/mender.conf $device/data/next.conf
  sed 's|"ServerURL": .*|"ServerURL": "http://127.0.0.1:8080",|' $device/data/next.conf > $device/etc/mender.conf
  power_on $device
  wait_for "$device reboots" test ! -e $device/data/next.conf
  stop $device KILL
  power_on $device
  stays "$device commits the former server's deployment that moves it here" $device move
done
stop former
build 2.1.0
deploy 2.1.0
for device in five six; do
  installs "and $device installs the next release" $device 2.1.0
  stop $device
done

# The client sends no header with a download.
product=meter
build 1.9.0
deploy 1.9.0
change credential add-issuer factory.key --generate --product meter
change trust set --product meter --device-identity all
boot stranger 1.0.0
wait_for "a device without a credential is refused" grep -aq 'TenantToken must be meter/TOKEN' stranger.log
pass "a device without a credential is told what it needs"
stop stranger
boot three 1.0.0 "meter/$(tidegate credential issue --issuer-key factory.key --product meter --batch b1 --device three)"
installs "a device with a credential downloads a private file" three 1.9.0
build 1.10.0 '1.10.0 from 1.9.0' -N 1.9.0 -o incremental.mender
build 1.10.0
deploy 1.10.0 incremental.mender
reports "it installs a further version" three meter-1.10.0 succeeded
expect "from the incremental artifact" 'from 1.9.0' head -n 1 three/data/installed
