# The guides in docs/guide/updaters, with TLS, a token and a load balancer.
. "$(dirname "$0")/../updaters.sh"
are_products_public=false
start_cluster
start_proxy
mkdir bin
ln -s "$TIDEGATE_BIN" bin/tidegate
# The packages of the phone guide.
mkdir -p 20260112 META-INF/com/android
for model in heron egret; do
  printf 'pre-device=%s\npost-build-incremental=20260112\npost-timestamp=1768176000\n' $model > META-INF/com/android/metadata
  python3 -m zipfile -c 20260112/lineage-23.2-20260112-nightly-$model.zip META-INF
  echo pre-build-incremental=20260105 >> META-INF/com/android/metadata
  python3 -m zipfile -c 20260112/lineage-23.2-20260112-nightly-$model-from-20260105.zip META-INF
done
for guide in "$repository"/docs/guide/updaters/*.md; do
  PATH=$work/bin:$PATH SERVER=$public_url CURL_CA_BUNDLE=$work/ca.pem quietly python3 "$suite/follow.py" "$guide"
  pass "${guide##*/}"
done
