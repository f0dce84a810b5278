# A pipeline deploys nginx, Redis, a Python web app and a Debian package to five machines. Every step runs twice.
. "$(dirname "$0")/../lib.sh"
. "$suite/build.sh"

chmod 711 "$work"
services=(site cache app tool)
start_cluster

# twice CODE ARGUMENTS...: a tidegate command exits with this code both times.
twice() {
  local run code job=$BASHPID
  for run in first second; do
    timeout 240 "$TIDEGATE_BIN" "${@:2}" > "$run-$job.out" 2>&1 < /dev/null && code=0 || code=$?
    [ $code = "$1" ] || fail "the $run run of ${*:2} exited with $code, not $1"$'\n'"$(cat "$run-$job.out")"
  done
}
printed() { grep -Eq -- "$2" "$1-$$.out" || fail "expected /$2/ in:"$'\n'"$(cat "$1-$$.out")"; }

# deploy CODE SERVICE VERSION ENVIRONMENT [FLAGS...]
deploy() { twice "$1" deploy "$(file "$2" "$3")" --product "$2" --version "$3" --to "env=$4" --bake "${BAKE:-4s}" "${@:5}"; }

deploy_all() {
  local service jobs=()
  for service in "${services[@]}"; do deploy 0 "$service" "$@" & jobs+=($!); done
  for job in "${jobs[@]}"; do wait "$job"; done
}

# What machine N really serves.
site() { curl -sf -m 2 "http://127.0.1.$1:8080/"; }
cache() { redis-cli -h "127.0.1.$1" config get dbfilename | tail -n 1; }
app() { curl -sf -m 2 "http://127.0.1.$1:8000/"; }
tool() { "m$1/root/usr/bin/tool"; }

# serves SERVICE TEST PRODUCTION: machines 1 and 2 serve the first version, and the others the second.
serves() {
  local n found=()
  for n in 1 2 3 4 5; do found+=("$("$1" $n 2> /dev/null | grep . || echo -)"); done
  [ "${found[*]}" = "$2 $2 $3 $3 $3" ] || { echo "$1 serves ${found[*]}"; return 1; }
}
all_serve() { for service in "${services[@]}"; do serves "$service" "$@" || return 1; done; }
now() { local output; output=$("${@:2}") || fail "$1: $output"; pass "$1"; }
eventually() { TIMEOUT=120 wait_for "$@"; pass "$1"; }

mkdir services git
cat > services/site.toml << 'END'
run = true
entry = "start"
health = "curl -sf http://$ADDRESS:8080/"
END
cat > services/cache.toml << 'END'
run = true
entry = "start"
health = "redis-cli -h $ADDRESS ping"
END
cat > services/app.toml << 'END'
run = true
entry = "venv/bin/python"
arguments = ["-m", "gunicorn", "app:app"]
health = "curl -sf http://$ADDRESS:8000/"
health-every = "1s"
health-timeout = "3s"
grace = "2s"
END
cat > services/tool.toml << 'END'
install = 'case $TIDEGATE_FILE in *.deb) dpkg --root "$ROOT" --log /dev/null --install "$TIDEGATE_FILE" ;; *) exit 1 ;; esac'
health = "$ROOT/usr/bin/tool"
END

for service in "${services[@]}"; do
  mkdir "git/$service"
  printf -- '- %s\n' "{kind: product, id: $service, default_cohort: stable, allow_unregistered: true, poll_interval: 1s}" \
    "{kind: cohort, id: stable, product: $service}" > "git/$service/product.yaml"
  for version in 1.0.0 2.0.0; do build "$service" $version; done
done
twice 1 diff -R -f git --exit-code
twice 0 apply -R -f git --prune site,cache,app,tool
wait_for "all nodes have the products" tidegate cluster verify

start_agent() {
  local environment=prod
  [ "$1" -gt 2 ] || environment=test
  mkdir -p "m$1"/root/var/lib/dpkg/{info,updates}
  touch "m$1/root/var/lib/dpkg/status"
  # As the systemd unit runs it.
  spawn "agent-$1" sh -c 'umask 077; exec "$@"' sh env "ADDRESS=127.0.1.$1" "ROOT=$work/m$1/root" SSL_CERT_FILE="$work/ca.pem" \
    env -u TIDEGATE_CA "$TIDEGATE_BIN" agent --dir "m$1/agent" --services services --device "m$1" --with "env=$environment" \
    --upstream "$(device_url $(($1 % 3 + 1))),$(device_url 1)"
}
for n in 1 2 3 4 5; do start_agent $n; done
are_known() { for service in "${services[@]}"; do tidegate device versions --product "$service" | grep -x '5 devices' || return 1; done; }
wait_for "the machines are known" are_known

deploy_all 1.0.0 test
now "1.0.0 runs in test, and nothing in production" all_serve 1.0.0 -
deploy_all 1.0.0 prod
now "1.0.0 is promoted" all_serve 1.0.0 1.0.0
deploy_all 2.0.0 test
now "test and production run different versions" all_serve 2.0.0 1.0.0
deploy_all 2.0.0 prod
now "2.0.0 is promoted" all_serve 2.0.0 2.0.0
twice 1 deploy "$(file site 1.0.0)" --product site --version 2.0.0 --to env=prod
printed second 'has other content'
pass "other bytes under the same version are refused"

build app 3.0.0 hangs
BAKE=20s deploy 1 app 3.0.0 prod
printed first 'matches 3 of 5 known devices'
printed second 'app-prod-3.0.0 is paused'
eventually "a build that hangs during its bake is stopped and rolled back" serves app 2.0.0 2.0.0
twice 0 rollout pause app-prod-3.0.0 --if-needed
tidegate export > export.yaml
twice 0 diff -f export.yaml --exit-code
twice 0 bundle recall app-3.0.0
twice 0 apply -f export.yaml
twice 0 apply -R -f git --prune site,cache,app,tool
deploy 1 app 3.0.0 prod
printed second 'was recalled'
pass "the recall survives the export, the folder and the pipeline"

build app 1.0.1
deploy 1 app 1.0.1 prod --supersede
printed second 'insert-unphased'
build app 3.0.1
deploy 1 app 3.0.1 prod
printed second 'add --supersede'
deploy 0 app 3.0.1 prod --supersede
now "the hotfix runs in production" serves app 2.0.0 3.0.1

twice 0 rollout withdraw app-prod-3.0.1 --revert
eventually "production is reverted" serves app 2.0.0 2.0.0

# The main process of each service on machine 3.
processes() { echo "$(cat m3/root/nginx.pid) $(pgrep -f 'redis-server 127.0.1.3:')"; }
is_adopted() {
  tidegate agent status --dir m3/agent --output json | grep -c '"agent_runs": true' | grep -x 4 && [ "$(processes)" = "$before" ] &&
    all_serve 2.0.0 2.0.0
}
for _ in 1 2; do
  before=$(processes)
  stop agent-3 KILL
  start_agent 3
  eventually "after kill -9 of an agent, its services are adopted" is_adopted
  expect "each machine runs one nginx" '^5$' pgrep -cf '^nginx: master'
  expect "and one Redis" '^5$' pgrep -cf '^redis-server 127'
  expect "and one gunicorn with its worker" '^10$' pgrep -cf 'gunicorn app:app|^gunicorn:'
done

stop agent-5
build site 3.0.0
printf '\xef\xbb\xbfm3\r\nm4\r\n\r\nm5\r\n' > machines.txt
twice 0 deploy "$(file site 3.0.0)" --product site --version 3.0.0 --cohort prod --to-file machines.txt --bake 4s
printed second 'absent: m5 '
expect "a machine that is down is listed as absent" '^3.0.0 3.0.0 2.0.0$' echo "$(site 3) $(site 4) $(site 2)"
twice 5 deploy "$(file site 3.0.0)" --product site --version 3.0.0 --to env=test --bake 1h --for 3s
pass "a wait limit exits with 5"
