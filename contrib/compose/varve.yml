# The configuration of docker-compose.yml. Varve reloads it and the rules when they change.
config:
  auto-reload: true
  auto-reload-interval: 5s

global:
  scrape_interval: 15s
  evaluation_interval: 15s

scrape_configs:
  - job_name: node
    static_configs:
      - targets: ["node-exporter:9100"]

rules: {host-alerts: true}
rule_files: [rules.yml]
