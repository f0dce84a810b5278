[ -d "$INTEROP_CACHE/chdb" ] || pip3 install --quiet --no-compile --disable-pip-version-check --target "$INTEROP_CACHE" chdb
