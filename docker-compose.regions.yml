# docker compose -f docker-compose.regions.yml up: two regions of one node each, eu on
# http://127.0.0.1:7480 and us on http://127.0.0.1:7580. Each has the samples of both, and
# goes on alone while the other is away. The secret by which they know each other is made at
# the first start. docs/operating/REGIONS.md has the rest, also for machines of their own.
name: varve-regions

x-node: &node
  image: varve
  pull_policy: never # eu builds it; several builds of one tag would collide
  restart: unless-stopped
  stop_grace_period: 1m
  depends_on:
    secret:
      condition: service_completed_successfully

x-link: &link
  VARVE_REGION_PEERS: eu=eu,us=us
  VARVE_REGION_SECRET_FILE: /secret/regions
  VARVE_WEB_PROTECTED_MODE: "false" # the port is published on 127.0.0.1 only; add users before you change that

services:
  secret:
    image: busybox:1.37.0
    volumes: ["secret:/secret"]
    command:
      - sh
      - -c
      - "[ -s /secret/regions ] || { head -c 32 /dev/urandom | base64 > /secret/new && chown 65532 /secret/new && chmod 400 /secret/new && mv /secret/new /secret/regions; }"

  eu:
    <<: *node
    build:
      context: .
      args:
        TAGS: "${BUILD_TAGS:-}" # sd_all adds Kubernetes and cloud discovery, and builds much longer
    hostname: eu
    environment: {<<: *link, VARVE_REGION_NAME: eu}
    ports: ["127.0.0.1:7480:7480"]
    volumes: ["eu-data:/data", "secret:/secret:ro"]

  us:
    <<: *node
    hostname: us
    environment: {<<: *link, VARVE_REGION_NAME: us}
    ports: ["127.0.0.1:7580:7480"]
    volumes: ["us-data:/data", "secret:/secret:ro"]

volumes:
  secret:
  eu-data:
  us-data:
