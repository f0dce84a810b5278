npm install --prefix "$INTEROP_CACHE" --no-audit --no-fund --loglevel error playwright-core@1 axe-core@4
