# The guides in docs/guide/updaters, with TLS, a token and a load balancer.
. "$(dirname "$0")/../updaters.sh"
start_cluster
start_proxy
mkdir bin
ln -s "$TIDEGATE_BIN" bin/tidegate
for guide in "$repository"/docs/guide/updaters/*.md; do
  PATH=$work/bin:$PATH SERVER=$public_url CURL_CA_BUNDLE=$work/ca.pem quietly python3 "$suite/follow.py" "$guide"
  pass "${guide##*/}"
done
