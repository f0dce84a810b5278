# A real Prometheus lets one rollout pass, holds one without data, and stops one.
. "$(dirname "$0")/../lib.sh"
cat > prometheus.toml << 'END'
[[endpoint]]
name = "prod"
url = "http://127.0.0.1:9090"
products = ["app"]
END
start_cluster "prometheus.file = \"$work/prometheus.toml\""
create_product app ""

mkdir exported
echo 'errors{version="1.0.0"} 0.001' > exported/metrics.txt
cat > prometheus.yaml << 'END'
scrape_configs:
  - {job_name: app, scrape_interval: 1s, metrics_path: /metrics.txt, static_configs: [{targets: ["127.0.0.1:9100"]}]}
END
spawn exporter python3 -m http.server --bind 127.0.0.1 --directory exported 9100
spawn prometheus prometheus --config.file prometheus.yaml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090

# release VERSION ENDPOINT QUERY
release() {
  echo "$1" > app.bin
  change deploy app.bin --product app --version "$1" --draft
  cat > policy.yaml << END
kind: policy
release: app-$1
auto_complete: true
stages:
  - name: all
    gate:
      bake: 5s
      prometheus:
        endpoint: $2
        query: $3
        max: 0.01
END
  change apply -f policy.yaml
  change rollout publish "app-$1" --yes
}
says() { tidegate rollout status "app-$1" | tee /dev/stderr | tr '\n' ' ' | grep -Eq -- "$2"; }
eventually() { wait_for "$1" says "${@:2}"; pass "$1"; }
errors='max by (version) (errors{version="{{version}}"})'

release 1.0.0 prod "$errors"
eventually "a release within its bounds completes" 1.0.0 COMPLETED

release 2.0.0 prod "$errors"
eventually "no data holds the rollout" 2.0.0 'HELD: QUERY_UNAVAILABLE.*returned no data'
echo 'errors{version="2.0.0"} 0.25' >> exported/metrics.txt
eventually "a value out of bounds stops it" 2.0.0 'PAUSED.*QUERY_FAILED.*returned 0.25 for \{version="2.0.0"\}, above its max of 0.01'
change rollout withdraw app-2.0.0

release 3.0.0 prod 'max(errors'
eventually "status has the error of an invalid query" 3.0.0 'QUERY_UNAVAILABLE.*Prometheus refused it.*parse error'
change rollout withdraw app-3.0.0

release 4.0.0 staging 'scalar(min(errors))'
eventually "status names an unknown endpoint" 4.0.0 'QUERY_UNAVAILABLE.*no such endpoint for product app'
printf '%s\n' '[[endpoint]]' 'name = "staging"' 'url = "http://127.0.0.1:9090/"' >> prometheus.toml
for n in 1 2 3; do kill -HUP "${pids[node-$n]}"; done
eventually "it continues once the nodes have reloaded the endpoints" 4.0.0 COMPLETED
