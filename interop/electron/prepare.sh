npm install --prefix "$INTEROP_CACHE" --no-audit --no-fund --loglevel error electron-updater@6 app-builder-bin@4
# electron-builder does this at its first use.
chmod +x "$INTEROP_CACHE"/node_modules/app-builder-bin/linux/*/app-builder
