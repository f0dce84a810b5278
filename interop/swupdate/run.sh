# SWUpdate's hawkBit client installs signed images into files. A restart with --confirm stands for the reboot.
. "$(dirname "$0")/../updaters.sh"
start_cluster
start_proxy
create_product thermo ddi
# SWUpdate spends its first cycle after every start on configData.
sed -i 's/protocols:/poll_interval: 30s, &/' product.yaml
change apply -f product.yaml
# Debian's build has its sockets in /run; the mount is private to this suite.
mount -t tmpfs tmpfs /run
quietly openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=firmware -keyout signer.key -out signer.pem \
  -addext keyUsage=digitalSignature -addext extendedKeyUsage=emailProtection

build() {
  echo "$2 $1" > firmware
  cat > sw-description << END
software = {
  version = "$1";
  hardware-compatibility = ["1"];
  files: ({filename = "firmware"; path = "$work/installed"; sha256 = "$(sha256sum < firmware | cut -d' ' -f1)";});
};
END
  openssl cms -sign -in sw-description -out sw-description.sig -signer signer.pem -inkey signer.key -outform DER -nosmimecap -binary
  printf '%s\n' sw-description sw-description.sig firmware | cpio --quiet -o -H crc > "$2-$1.swu"
  echo "$2-$1.swu,platform=$2"
}
release() { change deploy "$(build "$1" any)" --product thermo --version "$1" --stages all=100 --no-wait; }

# boot DEVICE "NAME=VALUE ..." [SURICATTA OPTIONS]: restarts SWUpdate.
boot() {
  [ -z "${pids[swupdate]:-}" ] || stop swupdate
  rm -f installed swupdate.log
  local attribute identify=
  for attribute in $2; do identify+="${identify:+,}{name = \"${attribute%=*}\"; value = \"${attribute#*=}\";}"; done
  cat > swupdate.cfg << END
globals: {};
suricatta: {url = "$public_url"; tenant = "$product"; id = "$1"; cafile = "$work/ca.pem"; ${token_setting:-}};
identify: ($identify);
END
  spawn swupdate env TMPDIR="$work" swupdate -l 5 -f swupdate.cfg -k signer.pem -H board:1 -u "${3:-}"
}
finishes() { wait_for "SWUpdate is idle" grep -q 'Sleeping for' swupdate.log; }
installs() {
  # A new device needs three polls, 30 s apart: two for configData, and one for the action.
  TIMEOUT=120 wait_for "SWUpdate has installed" grep -q 'Update successful' swupdate.log
  expect "$1" "^any $2$" cat installed
}
# The second boot makes sure that a poll after the first contact was decided.
gets_nothing() {
  for _ in 1 2; do
    boot "$2" "$3"
    finishes
    [ ! -e installed ] || fail "$1: installed $(cat installed)"
  done
  expect "$1" 'No pending action on server' cat swupdate.log
}

install_update() {
  boot "$1" "arch=$2 version=$3"
  TIMEOUT=120 wait_for "SWUpdate has decided" grep -Eq 'Update successful|No pending action' swupdate.log
  finishes
  cat installed 2> /dev/null || echo no update
}
restart() {
  if [ "$5" = failed ]; then boot "$1" "arch=$2 version=$3" "-c 3"; else boot "$1" "arch=$2 version=$4" "-c 2"; fi
  finishes
}
BAKE=45s scenario boiler ddi

product=thermo
release 2.0.0
echo '{kind: hold, id: t1, product: thermo, scope: {selector: {attributes: {model: [T1]}}}, hold: repair}' > hold.yaml
change apply -f hold.yaml
gets_nothing "a held model is not updated at first contact" held "model=T1 version=1.0.0"
gets_nothing "a device on 3.0.0 is not downgraded" ahead "model=T2 version=3.0.0"

boot plain "model=T2 version=1.0.0"
installs "a device installs the first release" 2.0.0
boot plain "model=T2 version=2.0.0" "-c 2"
reports "its success counts" plain thermo-2.0.0 succeeded

boot silent ""
installs "a device without configData installs by its second poll" 2.0.0

release 2.1.0
boot silent "" "-c 2"
reports "an outcome counts although a newer release came before the reboot" silent thermo-2.0.0 succeeded
installs "the newer release follows" 2.1.0
boot interrupted ""
installs "another device writes it, and loses power before it switches over" 2.1.0
change rollout pause thermo-2.1.0
boot interrupted ""
finishes
[ ! -e installed ] || fail "the interrupted device installed a paused release"
boot interrupted ""
reports "after the pause it cancels instead of starting over" interrupted thermo-2.1.0 deferred
boot silent "" "-c 3"
reports "a failure counts although the pause came before the reboot" silent thermo-2.1.0 failed
gets_nothing "a paused release is not installed" plain "model=T2 version=2.0.0"
gets_nothing "a device of unknown version does not get the earlier release" unknown ""

change rollout resume thermo-2.1.0
gets_nothing "the failed image is not installed again" silent ""
boot plain "model=T2 version=2.0.0"
installs "a resumed release is installed" 2.1.0
change bundle recall thermo-2.1.0
stop node-2 KILL
stop node-3 KILL
boot plain "model=T2 version=2.0.0" "-c 3"
wait_for "a poll is refused" grep -q ' 429 .*/plain$' access.log
start_node 2
TIMEOUT=120 reports "a failure counts after a recall, and after a reboot without a majority" plain thermo-2.1.0 failed
gets_nothing "a recalled release is not installed" late "model=T2 version=2.0.0"

start_node 3
change credential add-issuer factory.key --generate --product thermo
change trust set --product thermo --device-identity all
change rollout withdraw thermo-2.1.0
release 2.2.0
credential=$(tidegate credential issue --issuer-key factory.key --product thermo --batch b1 --device plain)
token_setting="targettoken = \"$credential\";" boot plain "model=T2 version=2.0.0"
wait_for "a credential that the configuration file cuts short is named" grep -aq 'credential is truncated' swupdate.log
boot late "model=T2 version=2.0.0" "-k $credential"
wait_for "another device's credential is refused" grep -aq 'for another device key' swupdate.log
boot plain "model=T2 version=2.0.0" "-k $credential"
installs "a device with a credential polls and downloads" 2.2.0
boot plain "model=T2 version=2.2.0" "-c 2 -k $credential"
reports "and its report counts" plain thermo-2.2.0 succeeded

quietly tidegate rollback thermo --no-wait
boot plain "model=T2 version=2.2.0" "-k $credential"
installs "a rollback skips the recalled version" 2.0.0
boot plain "model=T2 version=2.0.0" "-c 2 -k $credential"
expect "and ends when the device is back" 'back' tidegate rollback thermo --for 90s
