# The first page of the production guide: machines with systemd and the installed packages, default flags, and no edited file.
. "$(dirname "$0")/../lib.sh"
machines=(1 2 3 4 5 6)
. "$suite/../machines.sh"

export DEB_COMPRESSION=none
DEB_VERSION=1 quietly "$repository/packaging/build-deb" "$TIDEGATE_BIN" debs
for version in 1 2; do DEB_VERSION=$version quietly "$repository/packaging/build-agent-deb" "$(realpath "$INTEROP_CACHE/tidegate-agent")" debs; done

# as_root N COMMAND: runs it in a root shell of machine N.
as_root() { on "$1" env -i HOME=/root PATH=/usr/sbin:/usr/bin sh -c "cd && $2" < /dev/null; }
has_booted() { [[ $(on "$1" systemctl is-system-running) =~ running|degraded ]]; }
install_package() { cp debs/$2_*.deb "m$1/root/package.deb" && quietly as_root "$1" 'dpkg --install package.deb'; }

ip link add lan type bridge
ip address add 10.0.0.254/24 dev lan
ip link set lan up
for n in "${machines[@]}"; do
  ip netns add m$n
  ip link add to-m$n type veth peer name eth0 netns m$n
  ip link set to-m$n master lan up
  ip -n m$n -batch - <<< "address add 10.0.0.$n/24 dev eth0
link set eth0 up
link set lo up
route add default via 10.0.0.254"
  mkdir -p usr-$n/{upper,work} m$n/root m$n/var/lib/dpkg/{info,updates}
  create_root $n "lowerdir=/usr,upperdir=$work/usr-$n/upper,workdir=$work/usr-$n/work"
  printf 'Package: %s\nStatus: install ok installed\nVersion: 99\nArchitecture: all\nMaintainer: -\nDescription: -\n\n' libc6 libgcc-s1 > m$n/var/lib/dpkg/status
  spawn m$n power $n
done
for n in "${machines[@]}"; do wait_for "m$n has booted" has_booted $n; done
for n in 1 2 3 6; do install_package $n tidegate_1; done
for n in 4 5; do install_package $n tidegate-agent_1; done

# build PRODUCT VERSION: a service on node 1 that writes its process id and version to /var/tmp/PRODUCT.
build() { printf '#!/bin/sh\necho $$ %s > /var/tmp/%s\nexec sleep 3600\n' "$2" "$1" > "m1/root/$1"; }
# runs N PRODUCT VERSION
runs() { on "$1" sh -c "read -r pid version < /var/tmp/$2 && kill -0 \$pid && [ \$version = $3 ]"; }
all_up() { [ "$(as_root 1 'tidegate cluster status' | grep -c 'voter  *up')" = 3 ]; }
join_command() { grep -o "tidegate.* --token tgj1.$1.*" init.log; }

build web 1.0.0
as_root 1 'tidegate init' > init.log 2>&1 || fail "$(cat init.log)"
for n in 2 3; do expect "node $n joins" "this machine is node $n" as_root $n "$(join_command node)"; done
expect "a machine joins" "the agent is running" as_root 4 "$(join_command agent) --product web --run"
spawn deploy as_root 1 'tidegate deploy ./web --product web --version 1.0.0'
TIMEOUT=240 wait_for "the machine runs the service" runs 4 web 1.0.0
all_up || fail "a node is missing"
pass "five commands give three nodes and a running service"

cp m1/root/.config/tidegate/contexts/tidegate/ca.pem .
expect "the admin port needs TLS and a token" 401 curl -so /dev/null -w '%{http_code}' --cacert ca.pem https://10.0.0.2:7500/v1/objects
expect "the node runs as its own user" tidegate on 2 ps -o user= -C tidegate
quietly on 1 systemctl is-active tidegate-backup.timer
quietly on 1 systemctl start tidegate-backup.service
expect "init has scheduled a backup that has the files" "is verified" as_root 1 'tidegate cluster backup --verify /var/lib/tidegate-backups'
expect "a used-up token is refused" "JOIN_REFUSED.*used up" as_root 6 "! $(join_command node)"
[ ! -e m6/var/lib/tidegate ] && as_root 6 'dpkg --verify tidegate' > changed && [ ! -s changed ] || fail "the refused machine has changed"
expect "init can be repeated" tgj1.agent as_root 1 'tidegate init'
expect "join can be repeated" "already node 2" as_root 2 "$(join_command node)"

expect "an edge joins" "joined as an edge" as_root 6 "$(join_command edge)"
wait_for "the edge is ready" curl -sf --cacert ca.pem https://10.0.0.6:7400/readyz
. "$suite/stranger.sh"
build api 1.0.0
quietly as_root 1 'tidegate trust init --product api --keys keys'
is_guarded() { [ "$(curl -so /dev/null -w '%{http_code}' --cacert ca.pem https://10.0.0.6:7400/v1/tuf/api/root.json)" = 401 ]; }
wait_for "the edge has the root, and refuses it to a stranger" is_guarded
expect "a machine joins through the edge, and pins the root" "only files that are signed" \
  as_root 5 "$(join_command agent | sed s/10.0.0.1/10.0.0.6/) --product api --run"
before=$(cat m4/var/tmp/web)
expect "a second service needs no token" "only files that are signed" as_root 4 'tidegate-agent join --upstream https://10.0.0.1:7400 --product api --run'
quietly as_root 1 'tidegate deploy ./api --product api --version 1.0.0 --sign keys --no-wait'
# Otherwise the second machine would wait for the bake of the first.
quietly as_root 1 'tidegate rollout complete api-1.0.0 --yes --reason test'
for n in 4 5; do TIMEOUT=240 wait_for "m$n runs the signed service" runs $n api 1.0.0; done
pass "signing adds one command"
machine=$(as_root 4 'tidegate-agent status --service web --output json' | jq -r .device)
runs_both() { [ "$(as_root 1 "tidegate device get $machine" | grep -Ec 'runs .*(web|api)-1.0.0')" = 2 ]; }
TIMEOUT=180 wait_for "one query shows both services" runs_both

agent_pid() { on 4 systemctl show --value --property MainPID tidegate-agent; }
old_agent=$(agent_pid)
install_package 4 tidegate-agent_2
has_restarted() { on 4 systemctl is-active tidegate-agent && [ "$(agent_pid)" != "$old_agent" ]; }
wait_for "the new agent runs" has_restarted
runs 4 web 1.0.0 && [ "$(cat m4/var/tmp/web)" = "$before" ] || fail "the service has restarted"
pass "a second join and an upgrade of the agent's package leave the service running"

rm m4/var/tmp/web
for n in "${machines[@]}"; do cut_power $n; done
TIMEOUT=120 wait_for "the cluster is back" all_up
wait_for "the service is back" runs 4 web 1.0.0
wait_for "the edge is back" curl -sf --cacert ca.pem https://10.0.0.6:7400/readyz
pass "everything starts again after a power cut"
quietly as_root 1 'tidegate doctor'
