# docker compose -f docker-compose.cluster.yml up: three nodes of Varve that keep
# everything in common, on http://127.0.0.1:7480, 7580 and 7680. Each takes every
# request, and any one of them may fail. The secret by which they know each other is
# made at the first start. docs/operating/CLUSTER.md has the rest, also for machines of their own.
name: varve-cluster

x-node: &node
  image: varve
  pull_policy: never # n1 builds it; several builds of one tag would collide
  restart: unless-stopped
  stop_grace_period: 1m
  environment:
    VARVE_CLUSTER_JOIN: n1,n2,n3
    VARVE_CLUSTER_SECRET_FILE: /secret/cluster
    VARVE_WEB_PROTECTED_MODE: "false" # the port is published on 127.0.0.1 only; add users before you change that
  depends_on:
    secret:
      condition: service_completed_successfully
  healthcheck: # the image's own: a node is ready once it serves everything
    test: [CMD, /varve, health]
    interval: 10s
    timeout: 5s
    start_period: 5m # for the copy of the others' data
    retries: 3

services:
  secret:
    image: busybox:1.37.0
    volumes: ["secret:/secret"]
    command:
      - sh
      - -c
      - "[ -s /secret/cluster ] || { head -c 32 /dev/urandom | base64 > /secret/new && chown 65532 /secret/new && chmod 400 /secret/new && mv /secret/new /secret/cluster; }"

  n1:
    <<: *node
    build:
      context: .
      args:
        TAGS: "${BUILD_TAGS:-}" # sd_all adds Kubernetes and cloud discovery, and builds much longer
    hostname: n1
    ports: ["127.0.0.1:7480:7480"]
    volumes: ["n1-data:/data", "secret:/secret:ro"]

  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:7580:7480"]
    volumes: ["n2-data:/data", "secret:/secret:ro"]

  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:7680:7480"]
    volumes: ["n3-data:/data", "secret:/secret:ro"]

volumes:
  secret:
  n1-data:
  n2-data:
  n3-data:
