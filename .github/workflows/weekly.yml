# The long forms of the tests. A job may take six hours, so each part of a soak has a job of its own.
name: Weekly

on:
  schedule:
    - cron: "17 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: weekly

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        make:
          - clients drills overload
          - web-browser
          - soak-packages PACKAGES=./keys/...
          - soak-packages PACKAGES=./query/...
          - soak-packages PACKAGES="$(go list ./... | grep -vE '/varve/(keys|query)(/|$)' | xargs)"
          - soak-storage
          - soak-nodes NODES=./server/twin
          - soak-nodes NODES=./server/lifetest
          - soak-nodes NODES=./server/shardtest
          - soak-e2e
          - soak-archive
          - soak-redis
          - soak-mongo
          - soak-otel
          - soak-storm OLDER=a91a246b # The last release.
          - soak-accounts ACCOUNTS='$(STORY_SEEDS)'
          - soak-accounts ACCOUNTS='$(WORLD_SEEDS)'
          - soak-race
          - soak-flood
          - fuzz FUZZTIME=1m FUZZDIRS='./[a-j]*'
          - fuzz FUZZTIME=1m FUZZDIRS='./k*'
          - fuzz FUZZTIME=1m FUZZDIRS='./[l-z]*'
          - fuzz-columns
          - fuzz-promql
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Earlier releases are built from the history.
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - name: Free disk space for the stores
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Install the exporters that the browser test scrapes
        if: matrix.make == 'web-browser'
        run: sudo apt-get -qq update && sudo apt-get -qq -y install prometheus-blackbox-exporter prometheus-redis-exporter
      - run: .github/as-root .ci/run make -k ${{ matrix.make }}
