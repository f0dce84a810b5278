# Containers that boot the host's systemd. They share its /usr, with the agent added, and the suite's network.

[ "$(awk '{print $3}' /proc/self/uid_map)" != 1 ] || fail "this suite needs root"
mount -t tmpfs tmpfs /run
install -D -m 755 "$INTEROP_CACHE/tidegate-agent" package/bin/tidegate-agent
install -D -m 644 -t package/lib/systemd/system "$repository/packaging/agent/tidegate-agent.service"

# Each systemd needs a cgroup of its own, in every hierarchy in which it tracks processes.
cgroups=()
for hierarchy in /sys/fs/cgroup{,/unified,/systemd}; do
  [ -e "$hierarchy/cgroup.procs" ] || continue
  [[ $hierarchy = */systemd ]] && line='[0-9]*:name=systemd' || line=0:
  cgroups+=("$hierarchy$(sed -n "s/^$line://p" /proc/self/cgroup)/tidegate-${work##*.}")
done

remove_machines() {
  local status=$? n
  for n in "${machines[@]}"; do
    touch "m$n.off"
    kill -KILL "$(init $n)" 2> /dev/null || true
    wait "${pids[m$n]:-}" 2> /dev/null || true
  done
  find "${cgroups[@]}" -depth -type d -delete 2> /dev/null || true
  umount m?/usr 2> /dev/null || true
  return $status
}
trap 'remove_machines && cleanup || cleanup' EXIT

# create_machine N: a root directory that boots into nothing but the agent, and logs to /var/log/agent.log.
create_machine() {
  local units=m$1/etc/systemd/system directory
  mkdir -p "m$1"/{usr,var/log,etc/tmpfiles.d,etc/tidegate} "$units/tidegate-agent.service.d"
  install -d -m 1777 "m$1/var/tmp"
  mount -t overlay overlay -o "ro,lowerdir=$work/package:/usr" "m$1/usr"
  for directory in bin sbin lib lib64; do ln -s "usr/$directory" "m$1/$directory"; done
  cp -a /etc/alternatives "m$1/etc"
  printf '%s\n' root:x:0:0::/root:/bin/sh web:x:800:800::/var/tmp:/bin/false > "m$1/etc/passwd"
  printf '%s\n' root:x:0: web:x:800: > "m$1/etc/group"
  tr -d - < /proc/sys/kernel/random/uuid > "m$1/etc/machine-id"
  printf '[Unit]\nWants=tidegate-agent.service\n' > "$units/default.target"
  printf '[Service]\nStandardOutput=append:/var/log/agent.log\n' > "$units/tidegate-agent.service.d/log.conf"
}

# power N: runs the machine, and boots it again whenever it goes down.
power() {
  local cgroup
  until [ -e "m$1.off" ]; do
    (
      for cgroup in "${cgroups[@]}"; do mkdir -p "$cgroup/m$1-$BASHPID" && echo $BASHPID > "$cgroup/m$1-$BASHPID/cgroup.procs"; done
      exec systemd-nspawn --boot --register=no --keep-unit --quiet --console=pipe --resolv-conf=off --timezone=off --link-journal=no \
        --directory "$work/m$1"
    ) || sleep 0.5
  done
}

# The process id of a machine's systemd.
init() { pgrep -x systemd -P "$(pgrep -f "^systemd-nspawn .*$work/m$1\$")" 2> /dev/null; }

# on N COMMAND...
on() { nsenter --target "$(init "$1")" --all "${@:2}"; }

# cut_power N: nothing on the machine gets to shut down.
cut_power() { kill -KILL "$(init "$1")"; }
