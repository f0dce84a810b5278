npm install --prefix "$INTEROP_CACHE" --no-audit --no-fund --loglevel error oidc-provider@9 playwright-core@1 axe-core@4
