# python-tuf reads the cluster's repository, and the agent reads repositories that python-tuf writes.
. "$(dirname "$0")/../lib.sh"
export PYTHONPATH=$INTEROP_CACHE SSL_CERT_FILE=$work/ca.pem
start_cluster
create_product pump ""

# reads DESCRIPTION ROOT_VERSION [FLAGS...]: signs a release, which python-tuf must verify.
reads() {
  echo "$1" > pümp.bin
  change deploy pümp.bin --product pump --version "$2.0.0" --draft --sign keys "${@:3}"
  expect "python-tuf verifies $1" "^root $2$" python3 "$suite/client.py" "$(device_url $(($2 % 3 + 1)))/v1/tuf/pump/" "$2.0.0/pümp.bin" pümp.bin
}
change trust init --product pump --keys keys --root-keys 3 --root-threshold 2
reads "the first repository" 1
change trust rotate --product pump --keys keys --replace root --replace targets
reads "a root rotation" 2

quietly openssl genpkey -algorithm ed25519 -out ed25519.pem
quietly openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out p256.pem
quietly openssl genpkey -algorithm rsa -out rsa.pem
for key in ed25519 p256 rsa; do quietly openssl pkey -in $key.pem -pubout -out $key.pub; done
quietly minisign -G -W -p minisign.pub -s minisign.key
export COSIGN_PASSWORD=interop
quietly cosign generate-key-pair
root=2
for key in ed25519 p256 rsa minisign cosign; do
  signer=$(grep "^--signer .* $key\." "$repository/docs/reference/signing.md" | cut -d"'" -f2)
  change trust rotate --product pump --keys keys --targets-public-key $key.pub --signer "$signer"
  reads "an external signature ($key)" $((++root)) --signer "$signer"
done

create_product lamp ""
sed -i 's/protocols:/poll_interval: 1s, &/' product.yaml
change apply -f product.yaml
for version in {1,2,3}.0.0; do mkdir $version && echo $version > $version/lamp; done
python3 "$suite/repositories.py"
cat > nginx.conf << END
daemon off; master_process off; user root; pid $work/nginx.pid; events {}
http {
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $work/nginx-$kind;"; done)
  access_log off;
  server { listen 127.0.0.1:8080; location /v1/tuf/lamp/ { alias $work/served/; } location / { proxy_pass $(device_url 1); } }
}
END
serve() { ln -sfn "$1" served; }
release() { change deploy "$1/lamp" --product lamp --version "$1" --stages all=100 --no-wait; }
has_error() { tidegate agent status --dir agent | tee /dev/stderr | grep -Eiq "$1"; }
installs() { wait_for "the agent installs $1" cmp installed "$1/lamp"; pass "the agent verifies $2"; }

serve first
release 1.0.0
spawn nginx nginx -e stderr -c "$work/nginx.conf"
wait_for "nginx is ready" curl -sf http://127.0.0.1:8080/readyz
spawn agent env -u TIDEGATE_TOKEN_FILE -u TIDEGATE_CA "$TIDEGATE_BIN" agent --dir agent --product lamp --upstream http://127.0.0.1:8080 \
  --root first/1.root.json --install "cp \"\$TIDEGATE_FILE\" $work/installed" --health true --probation 1s
installs 1.0.0 "a repository of python-tuf"
serve rotated
release 2.0.0
installs 2.0.0 "its root rotation"
serve older
release 3.0.0
for fault in "older:INVALID.*rollback" "expired:EXPIRED.*timestamp" "mixed:INVALID.*targets.* 5" "under-signed:INVALID.*threshold"; do
  serve "${fault%:*}"
  wait_for "the agent refuses $fault" has_error "METADATA_${fault#*:}"
  expect "the agent refuses ${fault%:*} metadata" 2.0.0 cat installed
done
serve repaired
installs 3.0.0 "the repaired repository"
