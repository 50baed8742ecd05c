# docker compose up: Varve, a Prometheus that scrapes and sends to it, a node
# exporter, and Grafana with both dashboards on http://127.0.0.1:3000.
# Everything listens on this machine only, and nothing requires a password.
name: varve

services:
  varve:
    build: .
    image: varve
    restart: unless-stopped
    ports: ["127.0.0.1:7480:7480"]
    volumes: ["varve-data:/data"]
    stop_grace_period: 1m

  prometheus:
    image: prom/prometheus:latest
    restart: unless-stopped
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./web/grafana/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - prometheus-data:/prometheus
    depends_on:
      varve:
        condition: service_healthy

  node-exporter:
    image: prom/node-exporter:latest
    restart: unless-stopped
    command: [--path.rootfs=/host]
    pid: host
    volumes: ["/:/host:ro"]

  grafana:
    image: grafana/grafana:latest
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/varve.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./web/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./web/grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana-data:/var/lib/grafana
    depends_on:
      varve:
        condition: service_healthy

volumes:
  varve-data:
  prometheus-data:
  grafana-data:
