# OpenFeature's OFREP provider for Python reads a release as a flag.
. "$(dirname "$0")/../lib.sh"
start_cluster
create_product search openfeature
flag() { PYTHONPATH=$INTEROP_CACHE REQUESTS_CA_BUNDLE=ca.pem python3 "$suite/flags.py" "$(device_url "$1")" search-2.0.0 user-1; }

echo index > index
change deploy index --product search --version 2.0.0 --stages all=100 --no-wait
expect "a published release is on" '^True TARGETING_MATCH' flag 1
change rollout pause search-2.0.0
expect "a paused release is off" '^False TARGETING_MATCH' flag 2
