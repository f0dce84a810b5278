npm install --prefix "$INTEROP_CACHE" --no-audit --no-fund --loglevel error electron-updater@6
