# Chromium uses the console of three nodes through nginx, configured as in docs/guide/console.md, while `tidegate demo` runs.
# Screenshots of every page go to $INTEROP_CACHE/screenshots. With UPDATE_SCREENSHOT=1, the one in the README is replaced.
. "$(dirname "$0")/../lib.sh"
url=https://127.0.0.1:8443

start_cluster "listen.console = \"127.0.0.@N@:7800\"
console.url = \"$url\"
tls.console = {cert = \"$work/node-@N@.pem\", key = \"$work/node-@N@.key\"}"
quietly tidegate cluster token create --role read viewer --secret-file viewer.token
cat > nginx.conf << END
daemon off; master_process off; user root; pid $work/nginx.pid; events {}
http {
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $work/nginx-$kind;"; done)
  access_log off;
  $(sed -n '/^```nginx/,/^```$/p' "$repository/docs/guide/console.md" |
    sed "/^\`/d; s/10\.0\.0\./127.0.0./g; s/listen 443/listen 127.0.0.1:8443/; s|/etc/nginx/console|$work/node-1|")
}
END
spawn nginx nginx -e stderr -c "$work/nginx.conf"
spawn edge "$TIDEGATE_BIN" edge --name edge-eu --upstream "$TIDEGATE_ENDPOINT" --listen-device 127.0.0.4:7400 --listen-admin 127.0.0.4:7500
spawn demo "$TIDEGATE_BIN" demo
head -c 9M /dev/urandom > gateway.img
wait_for "nginx is ready" curl -sf --cacert ca.pem $url/assets/icon.svg
expect "the status page links to the console" "$url/" curl -sf --cacert ca.pem https://127.0.0.2:7700/v1/status

NODE_PATH=$INTEROP_CACHE/node_modules CHROMIUM=$(command -v chromium) node "$suite/scenarios.js" $url "${pids[node-1]}" "${pids[node-2]}" "${pids[node-3]}"
if [ -n "${UPDATE_SCREENSHOT:-}" ]; then cp "$INTEROP_CACHE/screenshots/readme.png" "$repository/docs/console.png"; fi
! grep panicked node-?.log || fail "a node panicked"
