# Scrapes `listen.status` of each node. Without TLS: scheme http, and no tls_config.
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: tidegate
    scheme: https
    tls_config: {ca_file: /etc/prometheus/tidegate-ca.pem}
    static_configs:
      - targets: [node-1.example:7700, node-2.example:7700, node-3.example:7700]
