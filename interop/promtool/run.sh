# promtool checks the alert rules and the scrape configuration, and parses the metrics of a running node.
. "$(dirname "$0")/../lib.sh"
monitoring=$repository/packaging/monitoring

expect "the alert rules are valid" SUCCESS promtool check rules "$monitoring/alerts.yaml"
expect "the alerts fire when they should" SUCCESS promtool test rules "$monitoring/alerts.test.yaml"
expect "the scrape configuration is valid" SUCCESS promtool check config --syntax-only "$monitoring/prometheus.yaml"

for page in $(grep -oP 'tidegate explain \K[a-z-]+' "$monitoring/alerts.yaml" | sort -u); do quietly tidegate explain "$page"; done
pass "every runbook page that an alert names exists"

start_cluster
port=$(grep -oP 'node-1\.example:\K[0-9]+' "$monitoring/prometheus.yaml")
quietly curl -sSf --cacert ca.pem -o metrics.txt "https://127.0.0.1:$port/metrics"
# Exit code 3 is advice on metric names, which are fixed by compatibility.
promtool check metrics < metrics.txt > lint.txt 2>&1 || [ $? = 3 ] || fail "$(cat lint.txt)"
expect "promtool parses the metrics on the configured port" '^tidegate_is_leader ' cat metrics.txt
