# `tidegate deploy` reads the version and the hardware from the files of RAUC, Mender and SWUpdate. SWUpdate then runs on two boards.
. "$(dirname "$0")/../updaters.sh"
start_cluster
start_proxy
quietly openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=firmware -keyout signer.key -out signer.pem \
  -addext keyUsage=digitalSignature -addext extendedKeyUsage=emailProtection

deploy() { change deploy "${@:2}" --product "$1" --stages all=100 --no-wait --yes; }
# offer PRODUCT VERSION ATTRIBUTES: prints the version and the files that such a device is offered, or "nothing".
offer() {
  jq -n --arg product "$1" --arg version "$2" "{\$product, \$version, device: \"probe\", attributes: {$3}}" |
    curl -sS --fail-with-body --cacert ca.pem --json @- "$public_url/v1/check" |
    jq -r 'if .eligible then [.version, (.artifacts[].name | sub(".*/"; ""))] | join(" ") else "nothing" end'
}
# describes DESCRIPTION FILE VERSION OWN OTHER: after a deploy without flags, only a device with the attributes OWN gets the file.
describes() {
  local product=${2%.*}
  deploy "$product" "$2"
  [ "$(offer "$product" 1.0.0 "$5")" = nothing ] || fail "$1: offered to {$5}"
  expect "$1" "^$3 $2$" offer "$product" 1.0.0 "$4"
}
# refuses DESCRIPTION REGEX ARGUMENTS...
refuses() {
  ! tidegate deploy "${@:3}" --product refused --no-wait --yes > refusal 2>&1 || fail "$1: deployed"
  expect "$1" "$2" cat refusal
}

# bundle NAME FORMAT [OPTIONS]
bundle() {
  mkdir "$1"
  head -c 300000 /dev/urandom > "$1/rootfs.img"
  printf '%s\n' '[update]' 'compatible=Acme Gateway' version=2026.04-r10 '[bundle]' "format=$2" '[image.rootfs]' filename=rootfs.img > "$1/manifest.raucm"
  quietly rauc bundle --cert signer.pem --key signer.key "${@:3}" "$1" "$1.raucb"
}
gateway=('compatible: "Acme Gateway"' 'compatible: "Acme Gateway 2"')
for format in plain verity; do
  bundle "rauc-$format" $format
  describes "RAUC: a $format bundle" "rauc-$format.raucb" 2026.04-r10 "${gateway[@]}"
done
for compression in xz zstd; do
  bundle "rauc-$compression" plain --mksquashfs-args="-comp $compression"
  describes "RAUC: a plain bundle with $compression" "rauc-$compression.raucb" 2026.04-r10 "${gateway[@]}"
done
bundle unencrypted crypt
printf '%s\n' '[system]' compatible=host bootloader=noop '[keyring]' "path=$work/signer.pem" check-purpose=any > system.conf
quietly rauc encrypt --conf system.conf --to signer.pem unencrypted.raucb rauc-crypt.raucb
refuses "RAUC: an encrypted bundle needs flags" '--version is required' rauc-crypt.raucb
expect "RAUC: and the warning says why" 'encrypted.*,board=NAME' cat refusal
deploy rauc-crypt 'rauc-crypt.raucb,board=Acme Gateway' --version 2026.04-r10
expect "RAUC: with them, its board gets it" '^2026.04-r10 rauc-crypt.raucb$' offer rauc-crypt 1.0.0 "${gateway[0]}"
expect "RAUC: and no other" '^nothing$' offer rauc-crypt 1.0.0 "${gateway[1]}"

head -c 20000 /dev/urandom > payload
artifact() { quietly mender-artifact write module-image -T file -t raspberrypi4 -t beaglebone -n 3.1-5-g1a2b3c4 -f payload -o "$1.mender" "${@:2}"; }
pi=('device_type: "raspberrypi4"' 'device_type: "raspberrypi4-64"')
for compression in none gzip lzma; do artifact "mender-$compression" --compression $compression; done
# Debian's mender-artifact 3.9 cannot write zstd, so its uncompressed artifact is repacked.
mkdir repacked
(
  cd repacked
  tar -xmf ../mender-none.mender
  zstd -q header.tar data/0000.tar
  sed -i "s/.*  header.tar$/$(sha256sum header.tar.zst)/" manifest
  tar -cf ../mender-zstd.mender version manifest header.tar.zst data/0000.tar.zst
)
quietly openssl rsa -in signer.key -traditional -out mender.key
artifact mender-signed -k mender.key
for kind in none gzip lzma zstd signed; do describes "Mender: $kind" "mender-$kind.mender" 3.1-5-g1a2b3c4 "${pi[@]}"; done
expect "Mender: the second device type" 'mender-gzip.mender$' offer mender-gzip 1.0.0 'device_type: "beaglebone"'
artifact from-name -N 3.0
artifact from-checksum -d rootfs-image.checksum:abc
deploy mender-depends mender-gzip.mender from-name.mender from-checksum.mender
expect "Mender: depends on an artifact" ' from-name.mender$' offer mender-depends 3.0 "${pi[0]}"
expect "Mender: depends on a checksum" ' from-checksum.mender$' offer mender-depends 2.0 "${pi[0]}, \"rootfs-image.checksum\": \"abc\""
expect "Mender: others get the full artifact" '^[^ ]+ mender-gzip.mender$' offer mender-depends 2.0 "${pi[0]}"
refuses "a board that contradicts the file" 'is built for raspberrypi4, beaglebone, not for jetson' mender-gzip.mender,board=jetson
expect "--version wins, with a warning" 'warning: .*version 4.0.0.*3.1-5-g1a2b3c4' tidegate deploy mender-gzip.mender --product renamed --version 4.0.0 --no-wait --yes

# swu NAME VERSION BOARD...: a signed image for revisions 1.0 and 1.1, which installs "NAME VERSION".
swu() {
  local board
  echo "$1 $2" > firmware
  {
    echo "software = { version = \"$2\";"
    for board in "${@:3}"; do
      echo "$board = { hardware-compatibility = [\"1.0\", \"1.1\"];"
      echo "  files: ({filename = \"firmware\"; path = \"$work/$board/installed\"; sha256 = \"$(sha256sum < firmware | cut -d' ' -f1)\";}); };"
    done
    echo "};"
  } > sw-description
  openssl cms -sign -in sw-description -out sw-description.sig -signer signer.pem -inkey signer.key -outform DER -nosmimecap -binary
  printf '%s\n' sw-description sw-description.sig firmware | cpio --quiet -o -H crc > "$1.swu"
}
swu swu-both 2.0.0-rc10 gw100 gw200
describes "SWUpdate: board sections" swu-both.swu 2.0.0-rc10 'board: "gw200", revision: "1.1"' 'board: "gw300", revision: "1.1"'
expect "SWUpdate: the other board" 'swu-both.swu$' offer swu-both 1.0.0 'board: "gw100", revision: "1.0"'
expect "SWUpdate: no other revision" '^nothing$' offer swu-both 1.0.0 'board: "gw100", revision: "2.0"'

# Debian's build has its sockets in /run or TMPDIR; the mount is private to this suite.
mount -t tmpfs tmpfs /run
has_installed() { grep -aq 'SWUPDATE successful' swupdate.log; }
# An installation ends the boot at once, because SWUpdate 2022.12 occasionally hangs after one.
has_polled() { has_installed || [ "$(grep -ac 'Sleeping for' swupdate.log)" -ge "$1" ]; }
# boot BOARD VERSION [SURICATTA OPTIONS]: runs SWUpdate as the device `$unit-BOARD`. A new device spends two of the polls on configData.
boot() {
  local polls
  mkdir -p "$1"
  rm -f "$1/installed" swupdate.log
  cat > swupdate.cfg << END
globals: {};
suricatta: {url = "$public_url"; tenant = "router"; id = "${unit:-unit}-$1"; cafile = "$work/ca.pem";};
identify: ({name = "board"; value = "$1";}, {name = "revision"; value = "1.1";}, {name = "version"; value = "$2";});
END
  spawn swupdate env TMPDIR="$work" swupdate -l 5 -f swupdate.cfg -k signer.pem -H "$1:1.1" -u "${3:-}"
  for polls in 1 2 3; do
    [ $polls = 1 ] || quietly env TMPDIR="$work" swupdate-ipc hawkbitcfg --trigger
    wait_for "SWUpdate on $1 has polled $polls times" has_polled $polls
    ! has_installed || break
  done
  stop swupdate
}
# installs DESCRIPTION BOARD OLD NEW
installs() {
  boot "$2" "$3"
  expect "$1" "^$2 $4$" cat "$2/installed"
  boot "$2" "$4" '-c 2'
  wait_for "its success counts" prints "succeeded +router-$4" tidegate device get "${unit:-unit}-$2" --product router
}
# gets_nothing DESCRIPTION BOARD VERSION
gets_nothing() {
  boot "$2" "$3"
  [ ! -e "$2/installed" ] || fail "$1: installed $(cat "$2/installed")"
  expect "$1" 'No pending action on server' cat swupdate.log
}
job() { swu "$1" "$2" "$1"; deploy router "$1.swu" --protocol ddi; }

job gw100 2.0.0
gets_nothing "a board without an image gets nothing" gw200 1.0.0
installs "the first board installs its image" gw100 1.0.0 2.0.0
job gw200 2.0.0
installs "a board that a second job adds installs its own" gw200 1.0.0 2.0.0
gets_nothing "the first board is not affected" gw100 2.0.0

job gw100 2.1.0
job gw200 2.1.0
change pause router --board gw100
gets_nothing "a paused board installs nothing" gw100 2.0.0
installs "while the other one updates" gw200 2.0.0 2.1.0
change resume router --board gw100 --yes
installs "a resumed board follows" gw100 2.0.0 2.1.0
change rollback router --board gw200 --no-wait
installs "one board rolls back" gw200 2.1.0 2.0.0
gets_nothing "without the other" gw100 2.1.0

# window START: a daily maintenance window of an hour.
window() {
  echo "{kind: hold, id: night, product: router, scope: {product: router}, hold: window,
    window: {cron: '$(date -u -d "$1" '+%-M %-H') * * *', duration: 1h}}" > window.yaml
  change apply -f window.yaml
}
window '2 hours'
job gw100 2.2.0
# A new device, since one that a gate watches spends its polls on configData.
unit=new
boot gw100 2.1.0
expect "before its window, a device is told to download only" '"download":"forced","update":"skip"' cat swupdate.log
expect "SWUpdate cannot, and reports the skipped update as a success" 'Skipped Update' cat swupdate.log
[ ! -e gw100/installed ] || fail "installed before the window"
! has_event new-gw100 router-2.2.0:gw100 succeeded > /dev/null || fail "the skipped update counts as a success"
pass "it installs nothing, and no success counts"
window '5 minutes ago'
installs "it installs in the window" gw100 2.1.0 2.2.0
reports "and only then does its success count" new-gw100 router-2.2.0:gw100 succeeded
