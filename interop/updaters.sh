# Sourced by the suites of other updaters: nginx in front of the cluster, and the scenario that every client runs.
. "$(dirname "$0")/../lib.sh"
public_host=127.0.0.9:8443/ota
public_url=https://$public_host

# start_proxy: round robin over the nodes, under another host and a path prefix. access.log has the bytes and path of each response.
start_proxy() {
  quietly openssl req -x509 -CA ca.pem -CAkey ca.key -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy \
    -keyout proxy.key -out proxy.pem -addext subjectAltName=IP:127.0.0.9 -addext "basicConstraints=critical,CA:FALSE"
  cat > nginx.conf << END
daemon off; master_process off; user root; pid $work/nginx.pid; events {}
http {
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $work/nginx-$kind;"; done)
  log_format sizes '\$body_bytes_sent \$status \$uri';
  access_log $work/access.log sizes;
  upstream nodes { server 127.0.0.1:7400; server 127.0.0.2:7400; server 127.0.0.3:7400; }
  server {
    listen 127.0.0.9:8443 ssl;
    ssl_certificate $work/proxy.pem;
    ssl_certificate_key $work/proxy.key;
    large_client_header_buffers 4 16k;
    location /ota/ {
      proxy_pass https://nodes/;
      proxy_ssl_protocols TLSv1.2 TLSv1.3;
      proxy_set_header X-Forwarded-Host \$http_host;
      proxy_set_header X-Forwarded-Prefix /ota;
    }
  }
}
END
  spawn nginx nginx -e stderr -c "$work/nginx.conf"
  wait_for "nginx is ready" curl -sf --cacert ca.pem "$public_url/readyz"
}

# has_event DEVICE RELEASE KIND
has_event() {
  curl -sf --cacert ca.pem -H "authorization: Bearer $(cat ops.token)" "https://127.0.0.1:7500/v1/events?limit=1000" |
    jq -e --arg device "$1" --arg release "$2" --arg kind "$3" 'any(.events[]; (.device | endswith($device)) and .release == $release and .kind == $kind)'
}
# reports DESCRIPTION DEVICE RELEASE KIND
reports() {
  wait_for "$1" has_event "${@:2}"
  pass "$1"
}
prints() { grep -E -- "$1" <<< "$("${@:2}" 2>&1)"; }

# The reboot of a client that reports only by checking. One that fails has started once, and then goes back.
reboot_by_checks() {
  install_update "$1" "$2" "$4"
  [ "$5" = failed ] || return 0
  wait_for "its check counts" has_event "$1" "$product-$4" succeeded
  falls_back() { install_update "$1" "$2" "$3" && has_event "$1" "$product-$4" rolled_back_locally; }
  wait_for "its fallback is noticed" falls_back "$@"
}

# scenario PRODUCT PROTOCOL: the suite defines
#   build VERSION ARCH                             makes a file that shows "ARCH VERSION" once installed, and prints the argument for `deploy`
#   install_update DEVICE ARCH VERSION             runs the client, and prints what it has installed, or "no update"
#   restart DEVICE ARCH OLD NEW succeeded|failed   lets the client report how the new version has started
scenario() {
  product=$1
  local pc=0a01 board=0a02
  create_product "$1" "$2"
  sed -i 's/protocols:/poll_interval: 30s, &/' product.yaml
  change apply -f product.yaml
  publish() { change deploy "$(build "$1" x86_64)" "${@:2}" --product "$product" --version "$1" --stages all=100 --no-wait; }
  # Not in a subshell, so that the client may keep running.
  gets() { install_update "${@:3}" > result 2>&1 || true; expect "$product: $1" "$2" cat result; }

  gets "first contact" '^no update' $pc x86_64 1.0.0
  gets "first contact on ARM" '^no update' $board aarch64 1.0.0
  wait_for "the device is known" prints $pc tidegate device list --known --product "$product"

  publish 2.0.0 "$(build 2.0.0 aarch64)"
  gets "an update" '^x86_64 2.0.0' $pc x86_64 1.0.0
  restart $pc x86_64 1.0.0 2.0.0 succeeded >> restarts.log
  reports "$product: its success counts" $pc "$product-2.0.0" succeeded
  gets "two architectures" '^aarch64 2.0.0' $board aarch64 1.0.0
  restart $board aarch64 1.0.0 2.0.0 succeeded >> restarts.log

  publish 3.0.0
  gets "no file for the architecture" '^no update' $board aarch64 2.0.0
  change rollout pause "$product-3.0.0"
  gets "a pause before the download" '^no update' $pc x86_64 2.0.0
  change rollout resume "$product-3.0.0"
  gets "a second update" '^x86_64 3.0.0' $pc x86_64 2.0.0
  change rollout pause "$product-3.0.0"
  restart $pc x86_64 2.0.0 3.0.0 succeeded >> restarts.log
  reports "$product: a pause before the reboot" $pc "$product-3.0.0" succeeded
  change rollout resume "$product-3.0.0"

  publish 4.0.0 --bake "${BAKE:-20s}"
  gets "a bad release is installed" '^x86_64 4.0.0' $pc x86_64 3.0.0
  restart $pc x86_64 3.0.0 4.0.0 failed >> restarts.log
  TIMEOUT=120 wait_for "the rollout stops" prints GATE_FAILED tidegate rollout status "$product-4.0.0"
  pass "$product: its failure stops the rollout"
}
