[ -d "$INTEROP_CACHE/openfeature" ] || pip3 install --quiet --disable-pip-version-check --target "$INTEROP_CACHE" openfeature-provider-ofrep
