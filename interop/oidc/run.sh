# People and a CI job log in through oidc-provider, and release under review.
. "$(dirname "$0")/../lib.sh"
issuer=https://127.0.0.1:9443
export NODE_PATH=$INTEROP_CACHE/node_modules CHROMIUM=$(command -v chromium)
cat > providers.toml << END
allow = ["127.0.0.1"]
ca = "$work/ca.pem"
provider = [{issuer = "$issuer", client_id = "tidegate", scopes = ["groups"]}]
END
start_cluster "auth.providers = \"$work/providers.toml\"
listen.console = \"127.0.0.@N@:7800\"
tls.console = {cert = \"$work/node-@N@.pem\", key = \"$work/node-@N@.key\"}"
create_product app ""
change login-rule set staff --issuer $issuer --audience tidegate --claim groups=release --role admin --for people
change login-rule set ci --issuer $issuer --audience ci --claim sub=job --role operate --product app --for machines

start_provider() {
  spawn provider node "$suite/provider.js" "$1"
  wait_for "the provider is ready" curl -sf --cacert ca.pem $issuer/jwks
}
# as NAME ARGUMENTS...: runs tidegate with that user's saved login.
as() { env -u TIDEGATE_TOKEN_FILE XDG_CONFIG_HOME="$work/$1" "$TIDEGATE_BIN" "${@:2}"; }
fails() { ! "$@"; }
log_in() {
  as "$1" login > "$1.log" 2>&1 &
  wait_for "there is a code" grep 'confirm the code' "$1.log"
  node "$suite/person.js" "$1" "$(grep -o 'https://[^ ]*' "$1.log")" && wait $!
  cat "$1.log"
}
job_token() { curl -sf --cacert ca.pem -u job:secret -d 'grant_type=client_credentials&resource=urn:ci' $issuer/token | jq -r .access_token > "$1"; }
open_change() { tidegate change list | awk 'END {print $1}'; }

start_provider RS256
expect "a person logs in by device flow" "person $issuer#alice" log_in alice
expect "a person without the group is refused" 'no login rule matches.*groups=\[\]' log_in guest
job_token first.jwt
job_token unused.jwt
expect "a job logs in" "role operate on app; machine" as job login --jwt-file first.jwt
expect "no other node takes its JWT again" "has been used" fails as thief --endpoint https://127.0.0.3:7500 login --jwt-file first.jwt

stop provider
start_provider ES256
expect "a person logs in after a key change" "#bob" log_in bob
job_token second.jwt
expect "a program logs in over HTTP" '"role":"operate"' curl -sf --cacert ca.pem https://127.0.0.1:7500/v1/login -d "{\"jwt\": \"$(cat second.jwt)\"}"
expect "the old key is refused" "is not published" fails as thief --endpoint https://127.0.0.1:7500 login --jwt-file unused.jwt

quietly fails as alice trust set --product app --review on
quietly as bob change approve "$(open_change)"
echo app > app.bin
expect "the job proposes a release" "ask two people" fails as job deploy app.bin --product app --version 1.0.0 --no-wait
quietly as alice change approve "$(open_change)"
node "$suite/person.js" carol https://127.0.0.2:7800/changes
expect "a person signs in to the console, and approves it" ACTIVE as job rollout list

stop provider
expect "an outage is named" PROVIDER_UNAVAILABLE fails as thief --endpoint https://127.0.0.1:7500 login --jwt-file unused.jwt
expect "and does not block a pause" PAUSED as alice rollout pause app-1.0.0
expect "a person logs out" "logged out" as alice logout
expect "and is refused" UNAUTHENTICATED fails as alice rollout list
grep -h . ./*.jwt bob/tidegate/contexts/*/login > secrets
! grep -rlFf secrets node-?.log data-? || fail "a secret was stored"
