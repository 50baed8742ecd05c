name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    strategy:
      fail-fast: false
      matrix:
        job: [raced, unraced, rest]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The linter compares with the commit in .ci/lint/since.
          persist-credentials: false
      - name: Give each job a build cache of its own
        run: echo ${{ matrix.job }} > .ci/job
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache-dependency-path: |
            **/go.sum
            .ci/job
      - run: .github/as-root .ci/run ${{ matrix.job }}

  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build both images
        run: |
          docker build --tag varve:ci .
          docker build --tag varve:ci-prometheus --target prometheus .
      - name: Run both images
        run: |
          echo 'global: {}' > "$RUNNER_TEMP/prometheus.yml"
          docker run -d --name flags -p 127.0.0.1:7480:7480 varve:ci --retention.time=1y
          docker run -d --name prometheus -p 127.0.0.1:9090:9090 \
            -v "$RUNNER_TEMP/prometheus.yml:/etc/prometheus/prometheus.yml:ro" varve:ci-prometheus
          for port in 7480 9090; do
            curl -fsS --retry 30 --retry-delay 2 --retry-all-errors "http://127.0.0.1:$port/-/ready"
          done
          for name in flags prometheus; do
            docker exec "$name" /varve health
            docker export "$name" | tar -tv | grep '^drwxrwxrwt .* tmp/$'
            docker rm --force --volumes "$name"
          done
      - name: Bring each Compose file up
        # The files publish the same ports, so they take turns.
        run: |
          for file in docker-compose*.yml; do
            docker compose -f "$file" up --build --wait --wait-timeout 600
            curl -fsS http://127.0.0.1:7480/-/ready
            docker compose -f "$file" down --volumes
          done
      - name: Show the logs
        if: failure()
        run: docker ps --all --format '{{.Names}}' | xargs -r -t -n 1 docker logs --tail 200
