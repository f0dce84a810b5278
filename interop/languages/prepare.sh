[ -d "$INTEROP_CACHE/python/grpc_reflection" ] ||
  pip3 install --quiet --disable-pip-version-check --target "$INTEROP_CACHE/python" 'grpcio==1.*' 'grpcio-reflection==1.*'
. ../build-system-tests.sh
