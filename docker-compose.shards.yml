# docker compose -f docker-compose.shards.yml up: six nodes of Varve in two shards, on
# http://127.0.0.1:7480, 7580 and so on. Each takes every request, and one of each shard may fail.
# n4, n5 and n6 start as spares, which are not ready, and become shard 2 within a minute.
# docs/operating/SHARDS.md has the rest.
name: varve-shards

x-node: &node
  image: varve
  pull_policy: never # n1 builds it; several builds of one tag would collide
  restart: unless-stopped
  stop_grace_period: 1m
  environment: &environment
    VARVE_CLUSTER_JOIN: n1,n2,n3
    VARVE_CLUSTER_SECRET_FILE: /secret/cluster
    VARVE_CLUSTER_GROW: auto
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

  n4:
    <<: *node
    hostname: n4
    environment: {<<: *environment, VARVE_CLUSTER_SHARD: "2", VARVE_CLUSTER_ADDRESS: "n4:7481"}
    ports: ["127.0.0.1:7780:7480"]
    volumes: ["n4-data:/data", "secret:/secret:ro"]

  n5:
    <<: *node
    hostname: n5
    environment: {<<: *environment, VARVE_CLUSTER_SHARD: "2", VARVE_CLUSTER_ADDRESS: "n5:7481"}
    ports: ["127.0.0.1:7880:7480"]
    volumes: ["n5-data:/data", "secret:/secret:ro"]

  n6:
    <<: *node
    hostname: n6
    environment: {<<: *environment, VARVE_CLUSTER_SHARD: "2", VARVE_CLUSTER_ADDRESS: "n6:7481"}
    ports: ["127.0.0.1:7980:7480"]
    volumes: ["n6-data:/data", "secret:/secret:ro"]

volumes:
  secret:
  n1-data:
  n2-data:
  n3-data:
  n4-data:
  n5-data:
  n6-data:
