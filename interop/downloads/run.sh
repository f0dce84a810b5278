# What agents fetch, counted by nginx as a reverse proxy with a path prefix: deltas, sharing within a site, and batched checks.
. "$(dirname "$0")/../lib.sh"

start_cluster
cat > nginx.conf << END
daemon off; master_process off; pid $work/nginx.pid; events {}
http {
  log_format sent '\$request_method \$uri \$body_bytes_sent';
  access_log $work/access.log sent;
$(for kind in client_body proxy fastcgi uwsgi scgi; do echo "  ${kind}_temp_path $work/$kind;"; done)
  server { listen 127.0.0.1:8080; location /updates/ { proxy_pass $(device_url 1)/; proxy_buffering off; } }
}
END
spawn nginx nginx -e stderr -c "$work/nginx.conf"
upstream=http://127.0.0.1:8080/updates
wait_for "nginx runs" curl -sf $upstream/readyz

product() {
  printf -- '- %s\n' "{kind: product, id: $1, default_cohort: stable, allow_unregistered: true, poll_interval: $2}" \
    "{kind: cohort, id: stable, product: $1}"
}
downloaded() { awk '$1 == "GET" && $2 ~ /payloads/ { sum += $3 } END { printf "%d", sum }' access.log; }
at_most() { [ "$2" -le "$3" ] || fail "$1: $2, more than $3"; pass "$1: $2, at most $3"; }
kilobytes() { awk -v field="$2:" '$1 == field { print $2 }' "/proc/${pids[$1]}/status"; }
# installer NAME PRODUCT FLAGS...
installer() { spawn "$1" "$TIDEGATE_BIN" agent --dir "$1" --product "$2" --upstream $upstream --install "ln -f \$TIDEGATE_FILE $1.installed" --health true "${@:3}"; }

{ product image 1s; product shared 1s; } > products.yaml
change apply -f products.yaml

python3 "$suite/sample.py"
change deploy old.tar --product image --version 1.0.0 --stages all=100 --no-wait
installer device image --keep-file
has_reported() { tidegate device versions --product image | grep image-1.0.0; }
wait_for "the agent has installed the old file" has_reported
before=$(kilobytes device VmHWM)
: > access.log
started=$SECONDS
change deploy new.tar --product image --version 2.0.0 --stages all=100 --no-wait
echo "  the upload with its deltas took $((SECONDS - started)) s"
wait_for "the agent has installed the new file" cmp new.tar device.installed
zstd -q --patch-from old.tar new.tar -o delta.zst 2> /dev/null
xdelta3 -e -B 268435456 -s old.tar new.tar delta.vcdiff
stat -c '  %n: %s bytes' delta.zst delta.vcdiff
best=$(stat -c %s delta.zst delta.vcdiff | sort -n | head -n 1)
at_most "bytes downloaded as a delta" "$(downloaded)" $((best * 12 / 10))
at_most "KiB of memory for the patch" $(($(kilobytes device VmHWM) - before)) $((45 * 1024))
stop device

head -c 60M /dev/urandom > shared.bin
for n in $(seq 20); do
  ip address add "10.0.0.$n/32" dev lo
  installer "peer-$n" shared --share "10.0.0.$n:7420" --site shop
done
: > access.log
change deploy shared.bin --product shared --version 1.0.0 --stages all=100 --no-wait
for n in $(seq 20); do TIMEOUT=180 wait_for "peer $n has installed the file" cmp shared.bin "peer-$n.installed"; done
at_most "bytes that 20 agents of a site downloaded together" "$(downloaded)" $((2 * 60 * 1024 * 1024))
for n in $(seq 20); do stop "peer-$n"; done

product guarded 1s > guarded.yaml
change apply -f guarded.yaml
change trust init --product guarded --keys keys
change credential enrol --product guarded --batch shop --count 3 --secret-file enrol.token
change trust set --product guarded --device-identity all
head -c 60M /dev/urandom > guarded.bin
change deploy guarded.bin --product guarded --version 1.0.0 --sign keys --stages all=100 --no-wait
install_guarded() {
  : > access.log
  spawn "guarded-$1" "$TIDEGATE_BIN" agent --dir "guarded-$1" --product guarded --upstream $upstream --root keys/root.json --enrol-token-file enrol.token \
    --share "10.0.0.$1:7420" --site shop --keep-file --health true --install "cp \"\$TIDEGATE_FILE\" $work/guarded-$1.installed"
  wait_for "agent $1 has installed the signed file" cmp guarded.bin "guarded-$1.installed"
}
install_guarded 1
install_guarded 2
at_most "bytes from the upstream for an enrolled agent with a peer" "$(downloaded)" 10000
for copy in guarded-[12]/files/"$(sha256sum < guarded.bin | cut -c-64)"; do echo altered | quietly dd of="$copy" conv=notrunc,nocreat; done
install_guarded 3
pass "an agent installs the signed bytes although its peers have altered ones"
for n in 1 2 3; do stop "guarded-$n"; done

mkdir services
printf '#!/bin/sh\nexec sleep 3600\n' > idle
for n in $(seq 100); do product "s$n" 4s; echo 'run = true' > "services/s$n.toml"; done > products.yaml
change apply -f products.yaml
for n in $(seq 100); do quietly tidegate deploy idle --product "s$n" --version 1.0.0 --stages all=100 --no-wait; done
spawn many "$TIDEGATE_BIN" agent --dir many --services services --upstream $upstream
are_idle() { tidegate agent status --dir many -o json | jq -e '[.services[] | select(.runs and .reason == "UP_TO_DATE")] | length == 100'; }
TIMEOUT=180 wait_for "100 services run" are_idle
requests() { [ "$(wc -l < access.log)" -ge "$1" ]; }
: > access.log
wait_for "the checks have settled" requests 3
: > access.log
started=$SECONDS
TIMEOUT=120 wait_for "the agent has checked ten times" requests 10
# Ten intervals of 2 to 6 seconds.
at_most "requests per 100 intervals, for 100 services" $((10 * 100 * 4 / (SECONDS - started))) 200
expect "each is a batch" '^0$' awk '$2 != "/updates/v1/checks" { other++ } END { print other + 0 }' access.log
echo "  resident KiB with 100 services: $(kilobytes many VmRSS)"
at_most "of which the heap" "$(kilobytes many RssAnon)" $((20 * 1000))
stop many
