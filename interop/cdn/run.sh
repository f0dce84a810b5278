# nginx caches in front of a node. It stores every response for an hour, unless the response's headers forbid that.
. "$(dirname "$0")/../lib.sh"
cdn=http://127.0.0.9:8080
start_cluster 'protocols.public_url = "'$cdn'"'
cat > nginx.conf << END
daemon off; master_process off; user root; pid $work/nginx.pid; events {}
http {
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $work/nginx-$kind;"; done)
  log_format cache '\$upstream_cache_status \$status \$uri';
  access_log $work/access.log cache;
  proxy_cache_path $work/cache keys_zone=all:1m;
  server {
    listen 127.0.0.9:8080;
    location / {
      proxy_pass https://127.0.0.1:7400;
      proxy_ssl_protocols TLSv1.2 TLSv1.3;
      proxy_cache all;
      proxy_cache_valid any 1h;
      add_header X-Cache \$upstream_cache_status always;
    }
  }
}
END
spawn nginx nginx -e stderr -c "$work/nginx.conf"
wait_for "nginx is ready" curl -sf "$cdn/readyz"

deploy() { change deploy "${@:2}" --product "$1" --stages all=100 --no-wait --yes; }
get() { curl -sS --fail-with-body "$cdn$1" "${@:2}"; }
# fetch URL [CURL OPTIONS]: writes the body to the file `body`, and prints the status and the cache's result.
fetch() { curl -sS -o body -w '%{http_code} %header{x-cache}\n' "$@"; }
has_body() { cmp body "$1" || fail "the body differs from $1"; }
url_of() { get "/v1/check?product=$1&device=d1&version=1.0.0" "${@:2}" | jq -er '.artifacts[0].url'; }

head -c 3000000 /dev/urandom > public.img
deploy public public.img --version 2.0.0
url=$(url_of public)
expect "the first download of a public file reaches the node" '^200 MISS$' fetch "$url"
has_body public.img
expect "the second comes from the cache" '^200 HIT$' fetch "$url"
has_body public.img
expect "for a bounded time" '^[Cc]ache-[Cc]ontrol: public, max-age=3600' curl -sSI "$url"
expect "and so does a range" '^206 HIT$' fetch "$url" -r 1000000-1999999
has_body <(tail -c +1000001 public.img | head -c 1000000)
head -c 3000000 /dev/urandom > resumed.img
deploy resumed resumed.img --version 2.0.0
url=$(url_of resumed)
expect "a range of a file that is not cached yet" '^206 MISS$' fetch "$url" -r 2000000-
has_body <(tail -c +2000001 resumed.img)
expect "does not spoil the next download" '^200 HIT$' fetch "$url"
has_body resumed.img

head -c 100000 /dev/urandom > private.img
deploy private private.img --version 2.0.0
change credential add-issuer factory.key --generate --product private
change trust set --product private --device-identity all
token=$(tidegate credential issue --issuer-key factory.key --product private --batch b1 --device d1)
url=$(url_of private -H "Authorization: Bearer $token")
for n in 1 2; do
  expect "download $n of a private file reaches the node" '^200 MISS$' fetch "$url" -H "Authorization: Bearer $token"
  has_body private.img
  expect "also with the token in the URL" '^200 MISS$' fetch "$url" --url-query "device_token=$token"
  has_body private.img
  expect "and is refused without a token" '^40[13] MISS$' fetch "$url"
done

# Each protocol has a product of its name, and a function that prints its decision. An offer matches the function's pattern.
declare -A offers=([native]='"eligible":true' [hawkbit]=deploymentBase [tauri]='"version":"2.0.0"' [electron]='version: .?2.0.0'
  [appcast]='<enclosure' [lineageos]='"filename"' [mender]='"artifact_name":"2.0.0"')
native() { get '/v1/check?product=native&device=d1&version=1.0.0'; }
hawkbit() { get /hawkbit/controller/v1/d1; }
tauri() { get /v1/tauri/tauri/linux/x86_64/1.0.0 -H 'x-device-id: d1'; }
electron() { get /v1/electron/electron/stable/latest-linux.yml -H 'x-user-staging-id: d1'; }
appcast() { get /v1/appcast/appcast/stable.xml; }
lineageos() { get '/v1/lineageos/lineageos/v1/heron/stable/1.0.0?key=d1'; }
# Of the three forms of a poll, this is the one that a cache could store.
mender() { get '/api/devices/v1/deployments/device/deployments/next?artifact_name=1.0.0&device_type=pi4' -H "Authorization: Bearer $session"; }

echo app > app.AppImage
# No client verifies this signature.
printf '%s\n' 'untrusted comment: test' AAAA 'trusted comment: test' AAAA > signature
deploy native app.AppImage --version 2.0.0
deploy hawkbit app.AppImage --version 2.0.0 --protocol ddi
deploy tauri app.AppImage,platform=linux-x86_64,signature=signature --version 2.0.0 --protocol tauri
deploy electron app.AppImage,platform=linux-x86_64 --version 2.0.0 --protocol electron
deploy appcast app.AppImage --version 2.0.0 --protocol sparkle
mkdir -p META-INF/com/android
printf '%s\n' ota-type=AB pre-device=heron post-build-incremental=2.0.0 post-timestamp=1767600000 > META-INF/com/android/metadata
zip -q0 lineage-23.2-heron.zip META-INF/com/android/metadata
deploy lineageos lineage-23.2-heron.zip
quietly mender-artifact write module-image -T file -t pi4 -n 2.0.0 -f app.AppImage -o app.mender
deploy mender app.mender

for _ in 1 2; do
  quietly hawkbit
  quietly get /hawkbit/controller/v1/d1/configData -X PUT --json '{"data": {"version": "1.0.0"}}'
done
quietly openssl genrsa -out device.key 3072
jq -n --arg pubkey "$(openssl pkey -in device.key -pubout)" '{id_data: ({serial: "d1"} | tojson), $pubkey, tenant_token: "mender"}' > request.json
session=$(get /api/devices/v1/authentication/auth_requests --json @request.json \
  -H "X-MEN-Signature: $(openssl dgst -sha256 -sign device.key request.json | base64 -w0)")

# decides PROTOCOL offer|nothing
decides() {
  local body decision=nothing
  body=$($1) || fail "$1: $body"
  ! grep -Eq "${offers[$1]}" <<< "$body" || decision=offer
  [ $decision = "$2" ] || fail "$1: expected $2, got: $body"
}
: > access.log
for protocol in native hawkbit tauri electron appcast lineageos mender; do
  decides $protocol offer
  decides $protocol offer
  change pause $protocol
  decides $protocol nothing
  decides $protocol nothing
  pass "$protocol: a pause shows at once"
  change resume $protocol --yes
  # A hawkBit device must first confirm that it has cancelled.
  [ $protocol = hawkbit ] || decides $protocol offer
done
! grep -v '^MISS ' access.log || fail "the cache has stored a decision"
expect "no decision has come from the cache" '^34$' grep -c '^MISS ' access.log
