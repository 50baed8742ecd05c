# docker compose up: Varve scrapes a node exporter and evaluates the alerts for hosts, and an example that fires.
# Its web UI is on http://127.0.0.1:7480, and Grafana with its dashboards on http://127.0.0.1:3000.
# Everything listens on this machine only, and nothing requires a password.
name: varve

services:
  varve:
    build:
      context: .
      args:
        TAGS: "${BUILD_TAGS:-}" # sd_all adds Kubernetes and cloud discovery, and builds much longer
    image: varve
    restart: unless-stopped
    ports: ["127.0.0.1:7480:7480"]
    environment:
      VARVE_CONFIG_FILE: /etc/varve/compose/varve.yml
      VARVE_ALERTMANAGER_CONFIG_FILE: /etc/varve/compose/alertmanager.yml
      VARVE_BACKUP_TO: /backups
      VARVE_WEB_PROTECTED_MODE: "false" # the port is published on 127.0.0.1 only; add users before you change that
    volumes:
      - ./contrib/compose:/etc/varve/compose:ro
      - varve-data:/data
      - varve-backups:/backups
    stop_grace_period: 1m

  node-exporter:
    image: prom/node-exporter:v1.10.2
    restart: unless-stopped
    command: [--path.rootfs=/host]
    pid: host
    volumes: ["/:/host:ro"]

  grafana:
    image: grafana/grafana:13.2.4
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
  varve-backups:
  grafana-data:
