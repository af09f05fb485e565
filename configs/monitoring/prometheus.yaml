# Merge this into your Prometheus configuration. See dynafs/docs/operating/alerts.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: dynafs
    # For nodes without TLS, remove these two lines.
    scheme: https
    tls_config: {ca_file: dynafs-ca.pem}
    authorization: {credentials_file: dynafs-token}
    static_configs:
      - targets: ["n1:8080", "n2:8080", "n3:8080"]
