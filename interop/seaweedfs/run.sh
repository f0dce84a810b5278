# SeaweedFS as the S3 bucket: downloads, lost pieces, wrong keys, ownership and garbage collection.
. "$(dirname "$0")/../lib.sh"

unset "${!AWS_@}"
export AWS_ENDPOINT=http://127.0.0.1:8333 AWS_ALLOW_HTTP=true AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=fleet AWS_SECRET_ACCESS_KEY=fleet-secret
bucket=s3://files/fleet

# s3 METHOD PATH [CURL OPTIONS]
s3() {
  curl -sSf -m 20 -X "$1" --aws-sigv4 "aws:amz:$AWS_REGION:s3" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" "$AWS_ENDPOINT/files$2"
}
sha() { sha256sum | cut -c1-64; }
first_piece() { local id; id=$(head -c 4M "$1" | sha); echo "/fleet/pieces/${id:0:2}/$id"; }
stored() { s3 GET "$(first_piece "$1")" -o /dev/null -w '%{http_code}' 2> /dev/null || true; }
download() { curl -s -m 60 --cacert ca.pem -o downloaded -w '%{http_code}' "$(device_url "$1")/v1/payloads/$(sha < "$2")"; }
check() { curl -sf --cacert ca.pem "$(device_url 2)/v1/check?product=pump&device=d1&version=0.9.0"; }
push() { change bundle push "$1" --product pump --version "$1"; }
fails() { ! "$@"; }
prints() { grep -Eq -- "$1" <<< "$("${@:2}" 2>&1)"; }

cat > identities.json << END
{"identities": [
  {"name": "fleet", "credentials": [{"accessKey": "fleet", "secretKey": "fleet-secret"}], "actions": ["Admin", "Read", "List", "Write"]},
  {"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "fleet-secret"}], "actions": ["Read", "List"]}
]}
END
mkdir seaweed
# SeaweedFS has sockets with fixed names in /tmp, through which it would reach another instance on this machine.
private_tmp='exec 9< "$(command -v weed)"; mount --bind . /tmp; cd /tmp; exec /proc/self/fd/9 "$@"'
spawn seaweedfs unshare --mount bash -ec "$private_tmp" weed -logtostderr server -dir=/tmp/seaweed -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
  -master.volumeSizeLimitMB=64 -volume.max=32 -s3 -s3.port=8333 -s3.config=/tmp/identities.json
wait_for "SeaweedFS creates the bucket" s3 PUT ""
wait_for "SeaweedFS stores objects" s3 PUT /unrelated -T identities.json

start_cluster "payloads = {bucket = \"$bucket\", gc_grace = \"20s\"}"
create_product pump ""
head -c 5M /dev/urandom > 1.0.0
head -c 50K /dev/urandom > 2.0.0
change deploy 1.0.0 --product pump --version 1.0.0 --stages all=100 --no-wait
push 2.0.0
expect "the first cluster owns the bucket" ' OWNED' tidegate bucket status

s3 DELETE "$(first_piece 1.0.0)"
expect "bundle verify finds a lost piece" 'missing or incomplete' fails tidegate bundle verify pump-1.0.0
expect "doctor reports it" 'PROBLEM.*pump-1.0.0 is missing' fails tidegate doctor
expect "the download is refused" '^503$' download 3 1.0.0
expect "the bundle is not offered" HOLD_FREEZE check
push 1.0.0
quietly tidegate bundle verify pump-1.0.0
expect "a second push repairs it" OFFER_ check
for n in 1 2 3; do
  expect "node $n serves the file" '^200$' download $n 1.0.0
  quietly cmp downloaded 1.0.0
done

for variable in AWS_SECRET_ACCESS_KEY=wrong AWS_ACCESS_KEY_ID=reader; do
  stop node-3
  spawn node-3 env -u TIDEGATE_BIN "$variable" "$TIDEGATE_BIN" serve --config node-3.toml
  wait_for "node 3 is ready" is_ready 3
  expect "doctor reports $variable" 'PROBLEM.*node 3 cannot use.*(SignatureDoesNotMatch|AccessDenied)' fails tidegate doctor
done
stop node-3
start_node 3
wait_for "node 3 is ready" is_ready 3

spawn twin env -u TIDEGATE_BIN "$TIDEGATE_BIN" serve --cluster-name fleet --node-id 1 --node-data-dir twin \
  --cluster-bootstrap 127.0.0.1:7601 --payloads-bucket $bucket --payloads-gc-grace 10s
twin() { env -u TIDEGATE_TOKEN_FILE -u TIDEGATE_CA "$TIDEGATE_BIN" --endpoint http://127.0.0.1:7501 "$@"; }
wait_for "a second cluster of the same name runs" twin apply -f product.yaml
echo twin > 3.0.0
quietly twin bundle push 3.0.0 --product pump --version 3.0.0
expect "the owner sees the second cluster" 'warning.*claimed by fleet.*bucket adopt' tidegate doctor
change bundle recall pump-2.0.0
deadline=$((SECONDS + 25))
wait_for "both grace periods are over" eval '[ $SECONDS -ge $deadline ]'
for file in 1.0.0 2.0.0 3.0.0; do expect "$file survives in a shared bucket" '^200$' stored $file; done

stop twin
expect "adopting needs consent" 'yes is required' fails tidegate bucket adopt
quietly tidegate bucket adopt --yes
expect "the grace period starts at the adoption" '^200$' stored 2.0.0
for file in 2.0.0 3.0.0; do wait_for "the unused file $file is deleted" prints '^404$' stored $file; done
expect "deletions are logged" "deleted an unused file.*$(sha < 2.0.0)" cat node-{1,2,3}.log
quietly s3 GET /unrelated
expect "files in use stay" 'is verified' tidegate bundle verify pump-1.0.0
