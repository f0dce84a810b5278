[ -d "$INTEROP_CACHE/tuf" ] || pip3 install --quiet --disable-pip-version-check --target "$INTEROP_CACHE" 'tuf==7.*' 'securesystemslib[crypto]'
