# rauc-hawkbit-updater hands signed bundles to the RAUC service, whose slots are files. It needs root, to mount the bundles.
. "$(dirname "$0")/../updaters.sh"
start_cluster 'protocols.public_url = "'$public_url'"'
start_proxy
# The updater trusts only the system's CAs; the mount is private to this suite.
mount --bind ca.pem /etc/ssl/certs/ca-certificates.crt
quietly openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=firmware -keyout signer.key -out signer.pem
touch slot-a slot-b
cat > system.conf << END
[system]
compatible=board
bootloader=noop
mountprefix=$work/mounts
statusfile=$work/status
[keyring]
path=$work/signer.pem
[slot.rootfs.0]
device=$work/slot-a
type=raw
bootname=A
[slot.rootfs.1]
device=$work/slot-b
type=raw
bootname=B
END
export DBUS_STARTER_BUS_TYPE=session DBUS_SESSION_BUS_ADDRESS=unix:path=$work/bus
spawn dbus dbus-daemon --session --nofork --address "$DBUS_SESSION_BUS_ADDRESS"
wait_for "D-Bus listens" test -S bus
spawn rauc rauc service --conf system.conf --override-boot-slot A
wait_for "RAUC responds" rauc status

build() {
  mkdir "$2-$1"
  { echo "$2 $1"; head -c 20000 /dev/urandom; } > "$2-$1/rootfs.img"
  printf '[update]\ncompatible=board\nversion=%s\n[image.rootfs]\nfilename=rootfs.img\n' "$1" > "$2-$1/manifest.raucm"
  quietly rauc bundle --cert signer.pem --key signer.key "$2-$1" "$2-$1.raucb"
  echo "$2-$1.raucb,platform=$2"
}
install_update() {
  : > slot-b
  touch "boots-$1"
  cat > updater.conf << END
[client]
hawkbit_server = $public_host
ssl = true
tenant_id = $product
target_name = $1
auth_token = unused
bundle_download_location = $work/bundle.raucb
[device]
arch = $2
version = $3
boot_id = $(wc -l < "boots-$1")
END
  rauc-hawkbit-updater --config-file updater.conf --run-once || return
  if [ -s slot-b ]; then head -n 1 slot-b; else echo no update; fi
}
# The updater reports success before the reboot, so only its attributes show a fallback.
restart() {
  echo >> "boots-$1"
  if [ "$5" = failed ]; then install_update "$1" "$2" "$3"; else install_update "$1" "$2" "$4"; fi
}
scenario gateway ddi

restart 0a02 aarch64 1.0.0 2.0.0 failed > /dev/null
reinstalls() { prints '^aarch64 2.0.0' install_update 0a02 aarch64 1.0.0; }
wait_for "the reflashed device has the release" reinstalls
pass "a reflashed device gets the release again"
