# Everything here works with only Go installed.
#
#   make run       build bin/varve and start it on ./data
#   make demo      build bin/varve and start it on generated data
#   make build     bin/varve, static; with TAGS=sd_all it has all kinds of service discovery
#   make install   the same binary, where go install puts it
#   make release   archives, packages, images and the chart in dist/, with sd_all unless
#                  TAGS is given; for all systems, or TARGETS='linux/amd64 darwin/arm64'
#   make chart-files  copy the alerts and dashboards into the chart
#   make test-release  type-check all systems; install and run this machine's release
#   make test-kubernetes  discovery and monitors against a fake API server
#   make check     formatting, vet, house style, modules
#   make lint      golangci-lint on code that is new or changed since .ci/lint/since;
#                  the first time it is compiled, which takes minutes
#   make types     the types of the pages' source; needs Node.js
#   make test-changed  the changed packages, their importers, the tests of lists and the built
#                  binary; since the merge base with main, or SINCE=<commit>. RACE=1 races the
#                  changed packages, and ACCOUNTS=1-4 adds those seeds of the accounting test
#   make test      the core packages, then the built binary; five minutes after make build
#   make test-all  all packages in their short form; RACE=1 adds the slow tests and the race
#                  detector, which needs a C compiler; PACKAGES=./tsdb RUN=Flush picks some.
#                  With one of these three variables, make test does the same
#   make test-ui   the unit tests of the pages' source; needs Node.js
#   make e2e       the built binary against real senders and clients, some minutes
#   make clients   the client libraries of the protocols against the built binary
#   make overload  ten times the admitted load for a minute
#   make drills    the manual's procedures on broken installations
#   make soak      long: every test with VARVE_LONG=1, and fuzzing. Its parts are soak-packages,
#                  soak-storage, soak-nodes, soak-e2e, soak-archive, soak-redis, soak-mongo, soak-otel
#                  and drills. .ci/run make TARGET first installs the servers that they compare with
#   make soak-cluster  long: soak-storm, soak-accounts and soak-race
#   make soak-storm  a storm of faults for STORMTIME, flipped bits, an upgrade from OLDER,
#                  simulated clusters, SEEDS each, and shards, ROUNDS each; wants root
#   make soak-shards  long: three shards with SHARDMB of samples under faults for SHARDTIME; needs root
#   make soak-accounts  the accounting test, for each range of seeds in ACCOUNTS
#   make soak-race  all tests of shards under the race detector
#   make soak-flood  long: cardinality explosions on 512 MiB; FLOOD selects trials,
#                  FLOODSERIES and FLOODSECONDS scale them
#   make fuzz      every fuzz target for FUZZTIME; FUZZDIRS=./keys picks some
#   make fuzz-columns  ten million fuzzed columns, encoded and decoded
#   make fuzz-promql  the columnar executor against Prometheus's engine, for PROMQLTIME
#   make bench     Go benchmarks
#   make bench-metrics  all sections of BENCHMARKS.md on metrics, into bin/bench; PARTS picks from bench/metrics.sh
#   make bench-peers  the same load on Varve, VictoriaMetrics and Prometheus
#   make bench-queries  the same questions on all three
#   make bench-rules    the same rules on Varve and Prometheus
#   make bench-flood    ten million new series on 1 GiB, on all three
#   make bench-shards   samples and questions on six nodes, one node and VictoriaMetrics; and bench-layout
#   make bench-layout   kube-prometheus's rules and panels on four shards beside one node
#   make bench-cluster  CPU time of three nodes beside one
#   make bench-scale    CPU time at 2, 10 and 33 shards, and their drains and deaths
#   make bench-large    a start, queries, backups, a join and a scrub of a store of MEGABYTES (20000),
#                  which stays in DIRECTORY if that is given
#   make bench-regions  latencies and lags of two regions, 70 ms apart
#   make bench-keys   keys on disk beside Kvrocks and etcd
#   make bench-redis  CPU time, latency and memory beside redis-server
#   make soak-redis  long: job queues with kills, random requests beside Redis, planted bugs
#   make bench-mongo  CPU time of queries beside MongoDB
#   make soak-mongo  long: random operations beside MongoDB, its tools, planted bugs
#   make soak-otel  OpenTelemetry's Collector, two SDKs and a Prometheus write through kills and restarts
#   make soak-kubernetes CONTEXT=kind-varve  the chart in dist/ on that test cluster, which needs
#                  the image; e2e/kubernetes/doc.go has the steps
#   make recordings  renew the requests of real senders that tests and benchmarks replay
#   make web       web/dist from web/ui; needs Node.js
#   make web-browser  the application in Chromium, against the built binary; some
#                     minutes, or BROWSERPARTS=speed alone

SHELL := /bin/sh

VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo development)
DATE    := $(shell git log -1 --format=%cI 2>/dev/null)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.buildDate=$(DATE)
BINARY  := bin/varve
TAGS    :=
TARGETS :=

# Checks and tests are built with the flags of the binary, so that they share the build cache.
# The linker drops DWARF anyway, so the compiler need not write it.
FLAGS := $(shell go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false
STATIC := CGO_ENABLED=0 GOFLAGS="$(FLAGS)"

RACE ?=
# With RACE=1, only one pass: raced or unraced.
PASS :=
# The pattern of go test -run, and further flags for that run.
RUN :=
TESTFLAGS :=
# The commit with which test-changed compares.
SINCE :=
DETECTOR := $(if $(filter-out 0,$(RACE)),-race)
# Beside -race: only our own code has its unsafe pointers checked, and the arithmetic of
# ciphers and compressors is not watched. For each package the last match counts. The generic
# map swiss is compiled into our packages, so it needs their flags.
RACEFLAGS := '-gcflags=all=-dwarf=false -d=checkptr=0' \
	-gcflags=github.com/varve-db/varve/...=-dwarf=false -gcflags=github.com/cockroachdb/swiss=-dwarf=false \
	-gcflags=crypto/internal/fips140/...=-race=false -gcflags=github.com/klauspost/compress/...=-race=false
# Tests keep their folders in memory where 8 GB are free, so that they wait for no fsync.
GOTMPDIR ?= $(shell findmnt -nbo AVAIL,OPTIONS /dev/shm 2>/dev/null | tail -n 1 | awk '$$1 > 8e9 && !/noexec/ { print "/dev/shm" }')
TESTENV = $(STATIC) GOGC=$${GOGC:-400} GOTMPDIR='$(GOTMPDIR)'
# go test, with a last list of the skipped tests.
GOTEST := go run ./internal/testrun -go

FUZZTIME ?= 20s
FUZZDIRS ?= .
ROUNDS   ?= 20
SOAKTIME ?= 30m
STORMTIME ?= 30m
STORMBITS ?= 200
SHARDTIME ?= 2h
SHARDMB  ?= 3000
SEEDS    ?= 200
# Each range has stories of its own: see server/shardtest/README.md.
STORY_SEEDS := 1-300 100001-100100 200001-200100 300001-300020 400001-400050 500001-500100 700001-700050
WORLD_SEEDS := 800001-800400 850001-850050 900001-900200 1000001-1000200 1100001-1100100
ACCOUNTS ?= $(STORY_SEEDS) $(WORLD_SEEDS)
# The release from which a cluster is upgraded, a commit after TOO_OLD; empty: no upgrade is tested.
OLDER    ?=
# The newest release that a running cluster or region refuses.
TOO_OLD  := 1d86785d
# The last release that a flood can kill: soak-flood opens the stores of its crash loops.
UNBOUNDED := eb1560d7
FLOOD    ?= .
FUZZRUNS ?= 3400000x
PROMQLTIME ?= 14400
PACKAGES ?= ./...
# The last release.
LAST     := a91a246b
BENCH    ?= .
PEERS    ?= bin/peers
# The programs that tests compare with: those of make oracles, and those of .ci/oracles.
ORACLES  := $(CURDIR)/bin/oracles/bin

CAPTURES  := $(CURDIR)/testdata/captures
QUERYFLAGS ?=
BROWSERPARTS ?=
PEERFLAGS ?= --captures $(CAPTURES)/node_1s.tsd.zst,$(CAPTURES)/goapp_1s.tsd.zst

.PHONY: help run demo build install release chart-files test-release test-kubernetes check lint types test test-changed test-all oracles test-ui e2e e2e-waiting e2e-first overload clients drills soak soak-packages soak-storage soak-nodes soak-e2e soak-archive soak-cluster soak-storm soak-shards soak-accounts soak-race soak-flood fuzz fuzz-columns fuzz-promql bench bench-metrics bench-peers bench-queries bench-rules bench-flood bench-shards bench-layout bench-cluster bench-scale bench-large bench-regions bench-keys bench-redis soak-redis bench-mongo soak-mongo soak-otel soak-kubernetes bin/otel recordings web web-browser clean

# A bare make prints the head of this file.
help:
	@sed -n '/^#/!q; s/^# \{0,1\}//p' Makefile

run: build
	$(BINARY) serve

demo: build
	$(BINARY) demo

# A compiler that collects less garbage is about a tenth faster, for up to 160 MB more.
build:
	$(STATIC) GOGC=$${GOGC:-400} go build -tags '$(TAGS)' -ldflags '$(LDFLAGS)' -o $(BINARY) ./cmd/varve

install:
	$(STATIC) GOGC=$${GOGC:-400} go install -tags '$(TAGS)' -ldflags '$(LDFLAGS)' ./cmd/varve

# A module of its own: the product does not depend on its packaging.
release: TAGS := sd_all
release:
	rm -rf dist
	cd contrib/release && $(STATIC) go run . -version '$(VERSION)' -date '$(DATE)' -tags '$(TAGS)' -out '$(CURDIR)/dist' \
		$(if $(TARGETS),-targets '$(TARGETS)') $(if $(MAINTAINER),-maintainer '$(MAINTAINER)')

# Helm reads only the chart's folder, and some checkouts have no symbolic links.
chart-files:
	cp docs/alerts.yml contrib/helm/varve/files/
	cp web/grafana/dashboards/*.json contrib/helm/varve/files/dashboards/

# These two share the compiled packages of make build, and those of Kubernetes.
test-release:
	RELEASE_TAGS='$(TAGS)' $(STATIC) $(GOTEST) -C contrib/release -vet=off $(if $(TAGS),,-short) -count=1 -timeout 30m .

test-kubernetes:
	$(STATIC) go test -vet=off -tags sd_kubernetes ./ingest/scrape/discoveries
	$(STATIC) go test -vet=off -tags sd_kubernetes -run "Operator|Kube|MissingKind" ./server/config
	$(STATIC) go test -vet=off -tags sd_kubernetes ./server/monitors
	$(STATIC) go test -vet=off -tags sd_kubernetes -run TestMonitorsAre ./server

check:
	@unformatted=$$(gofmt -l .); \
	if [ -n "$$unformatted" ]; then echo "not formatted by gofmt:"; echo "$$unformatted"; exit 1; fi
	# chunkenc.Iterator's Seek is not io.Seeker's, as stdmethods believes.
	$(STATIC) go vet -stdmethods=false -tags e2e ./...
	$(STATIC) go run ./internal/repolint
	go mod verify
	go mod tidy -diff

lint:
	$(STATIC) .ci/lint/run

types: web/ui/node_modules/.package-lock.json
	cd web/ui && node_modules/.bin/tsc --noEmit

# CI runs it at the lowest priority, where a test may wait long for a core.
test-ui: web/ui/node_modules/.package-lock.json
	cd web/ui && npm test -- --testTimeout=300000

web/ui/node_modules/.package-lock.json: web/ui/package-lock.json
	cd web/ui && npm ci --ignore-scripts --no-audit --no-fund

# docs/internals/TESTING.md says which tests are short, raced or long.
ifeq ($(origin PACKAGES)$(DETECTOR)$(value RUN),file)
test: build
	VARVE_BINARY='$(CURDIR)/$(BINARY)' $(TESTENV) go run ./internal/testrun -quick
else
test: test-all
endif

test-changed: build $(if $(filter-out file,$(origin ACCOUNTS)),soak-accounts)
	VARVE_BINARY='$(CURDIR)/$(BINARY)' $(TESTENV) go run ./internal/testrun '-changed=$(SINCE)' $(if $(DETECTOR),-race $(RACEFLAGS))

test-all:
ifeq ($(value RUN),)
	$(TESTENV) go run ./internal/testrun $(if $(DETECTOR),-race=$(PASS)) $(PACKAGES) $(if $(DETECTOR),-- $(RACEFLAGS))
else
	$(TESTENV) $(if $(DETECTOR),CGO_ENABLED=1) $(GOTEST) $(if $(DETECTOR),-race $(RACEFLAGS)) \
		-vet=off -short -timeout 40m -run '$(value RUN)' $(PACKAGES) $(TESTFLAGS)
endif

# Under these tests the binary stops at a broken invariant, as every test binary does.
e2e drills soak soak-e2e soak-archive soak-redis soak-mongo soak-otel soak-storm soak-shards soak-flood: LDFLAGS += -X github.com/varve-db/varve/internal/invariant.enforced=yes

E2ETEST = VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) $(GOTEST) -vet=off -parallel 6 -count=1 -timeout 25m
# It waits a minute for its senders. In its own process it need not wait for the serial tests of its package as well.
WAITING := ^TestRemoteWriteThroughKills$$

# The first package has deadlines, so it runs alone. The others run beside the storm.
e2e: build
	$(MAKE) -k -j2 e2e-waiting e2e-first
	$(E2ETEST) -tags e2e -p 2 ./e2e/storm $$(go list -tags e2e ./e2e/... | grep '/e2e/')
	$(E2ETEST) -C e2e/etcd ./...

e2e-waiting:
	$(E2ETEST) -tags e2e -run '$(WAITING)' ./e2e

e2e-first:
	$(E2ETEST) -tags e2e -skip '$(WAITING)' ./e2e

overload: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_OVERLOAD_SECONDS=60 $(STATIC) go test -tags e2e -count=1 -run '^TestOverload$$' -v ./e2e

# A module of its own: the product does not depend on its clients.
clients: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) $(GOTEST) -C e2e/clients -count=1 ./...

# The drill of an upgrade starts the last release by this name.
drills: build bin/varve-$(LAST)
	ln -sf varve-$(LAST) bin/varve-last
	PATH="$$PATH:$(CURDIR)/bin" VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_DRILLS=1 $(STATIC) \
		$(GOTEST) -tags e2e -count=1 -timeout 1h -parallel 4 -run TestDrills ./e2e/manual

# VictoriaMetrics, vmalert and Prometheus 3, in the versions of the benchmarks.
oracles:
	cd bench/peers && $(STATIC) go build -o $(ORACLES)/ tool

# The size of a long form stands beside its test, in seeds.Count. Older tests take theirs from LONGSIZES.
LONGTEST = VARVE_LONG=1 $(STATIC) $(GOTEST) -vet=off -count=1 -timeout 24h
LONGSIZES := VARVE_POWERLOSS_ROUNDS=1000 VARVE_LIFETIMES_ROUNDS=500 VARVE_KILL_ROUNDS=50 VARVE_FLIPS=200 VARVE_SOAK_SECONDS=1800 \
	VARVE_FULL_DISK=all VARVE_BILLION=1 VARVE_CACHE_SECONDS=60
STORAGE := ./tsdb/... ./keys/persist
NODES := ./server/twin ./server/lifetest ./server/shardtest

soak: soak-packages soak-storage soak-nodes soak-e2e soak-archive soak-redis soak-mongo soak-otel drills
	$(MAKE) fuzz FUZZTIME=5m
	$(MAKE) fuzz-columns

# This part and soak-e2e take all that the other parts do not name, so a new package needs no line.
soak-packages: oracles
	VARVE_VICTORIA_METRICS=$(ORACLES)/victoria-metrics VARVE_DATA=$(CAPTURES) $(LONGSIZES) $(LONGTEST) \
		$$(go list $(PACKAGES) | grep -vxF "$$(go list $(STORAGE) $(NODES) ./keys/api/mongo/twin)")

soak-e2e: build oracles
	PATH="$$PATH:$(ORACLES)" E2E_PROMETHEUS=$(ORACLES)/prometheus \
		VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_SOAK=$(SOAKTIME) $(LONGTEST) -tags e2e -p 1 -v \
		$$(go list -tags e2e ./e2e/... | grep -vE '/e2e/(redis|answers|mongo|otel|outgrow)$$')
	VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_PATRONI=1 VARVE_KUBERNETES=1 $(LONGTEST) -C e2e/etcd ./...
	RELEASE_TAGS='$(TAGS)' $(LONGTEST) -C contrib/release .
	$(STATIC) $(GOTEST) -C bench/peers -count=1 ./...

# Imports that are larger than the disk. Those into an archive are skipped without SeaweedFS's weed in PATH.
soak-archive: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(LONGTEST) -tags e2e -v \
		$(if $(shell command -v weed),-exec $(CURDIR)/e2e/outgrow/with-s3.sh) ./e2e/outgrow

soak-nodes:
	VARVE_SEED=random GOGC=400 $(LONGTEST) $(NODES)

soak-storage:
	VARVE_SEED=random $(LONGSIZES) $(LONGTEST) $(STORAGE)
	# Only with cgo is the memory of the store outside Go's heap.
	CGO_ENABLED=1 GOFLAGS="$(FLAGS)" $(GOTEST) -vet=off -count=1 -timeout 1h -short=false -run '^TestSealHeapIsBounded$$' ./tsdb
	VARVE_SEED=random $(STATIC) go test -run 'Crash|Torn|Random' -count=$(ROUNDS) -timeout 24h ./kv/... ./keys/... ./server/listener
	GOAMD64=v3 go test -run Golden -count=1 ./chunks/...
	@if command -v qemu-aarch64 >/dev/null; then \
		echo CGO_ENABLED=0 GOARCH=arm64 go test -exec qemu-aarch64 -run Golden ./chunks/...; \
		CGO_ENABLED=0 GOARCH=arm64 go test -exec qemu-aarch64 -run Golden -count=1 ./chunks/...; \
	else echo "without qemu-aarch64 the golden files are not read as arm64"; fi

# Earlier releases are built from the repository's history.
bin/varve-%:
	rm -rf bin/source-$* && mkdir -p bin/source-$*
	git archive $* | tar -x -C bin/source-$*
	cd bin/source-$* && $(STATIC) go build -o $(CURDIR)/$@ ./cmd/varve
	rm -rf bin/source-$*

soak-cluster: soak-storm soak-accounts soak-race

soak-storm: build bin/varve-$(TOO_OLD) $(if $(OLDER),bin/varve-$(OLDER))
	VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_OLDER=$(if $(OLDER),$(CURDIR)/bin/varve-$(OLDER)) \
		VARVE_TOO_OLD=$(CURDIR)/bin/varve-$(TOO_OLD) \
		VARVE_STORM=$(STORMTIME) VARVE_STORM_BITS=$(STORMBITS) $(STATIC) $(GOTEST) -vet=off -tags e2e -count=1 -timeout 24h -v -p 1 ./e2e/storm ./e2e/regions
	VARVE_SIM_SEEDS=$(SEEDS) $(STATIC) go test -timeout 24h -count=1 -run 'Simulation|Replicas|Storm' \
		./cluster/... ./replica/... ./shard/... ./keys/antientropy ./keys/quorum ./server/relocated
	VARVE_SEED=random $(LONGTEST) -count=$(ROUNDS) -run 'Simulated|AnOutage' ./shard/control

soak-shards: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_SHARDS_TIME=$(SHARDTIME) VARVE_SHARDS_MB=$(SHARDMB) \
		$(STATIC) $(GOTEST) -vet=off -tags e2e -count=1 -timeout 24h -v -run '^TestSoak$$' ./e2e/storm

soak-accounts:
	status=0; for range in $(ACCOUNTS); do \
		VARVE_ACCOUNTS_SEEDS=$$range $(STATIC) go test -vet=off -timeout 24h -count=1 -run '^TestAccounts$$' ./server/shardtest || status=1; \
	done; exit $$status

soak-race:
	CGO_ENABLED=1 GOFLAGS="$(FLAGS)" $(GOTEST) -race $(RACEFLAGS) -vet=off -timeout 2h -count=1 -run . ./server/shardtest

# The module of VictoriaMetrics has a copy of kube-prometheus's rules.
VARVE_FLOOD_RULES ?= $(shell cd bench/peers && go mod download github.com/VictoriaMetrics/VictoriaMetrics && \
	go list -m -f '{{.Dir}}' github.com/VictoriaMetrics/VictoriaMetrics)/app/vmalert/config/testdata/rules/kube-good.rules

soak-flood: build $(if $(VARVE_OLDER),,bin/varve-$(UNBOUNDED))
	VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_OLDER=$(abspath $(or $(VARVE_OLDER),bin/varve-$(UNBOUNDED))) VARVE_FLOOD=1 \
		$(if $(FLOODSERIES),VARVE_FLOOD_SERIES=$(FLOODSERIES)) $(if $(FLOODSECONDS),VARVE_FLOOD_SECONDS=$(FLOODSECONDS)) \
		VARVE_FLOOD_RULES='$(VARVE_FLOOD_RULES)' $(STATIC) $(GOTEST) -vet=off -tags e2e -count=1 -timeout 8h -v -run '$(FLOOD)' ./e2e/flood

# go test fuzzes one target of one package at a time.
fuzz:
	@set -e; grep -rHoE --include='*_test.go' --exclude-dir=node_modules '^func Fuzz[A-Za-z0-9_]+' $(FUZZDIRS) \
	| sed 's|/[^/]*:func |/ |' | sort -u \
	| while read -r package target; do \
		echo "== $$target in $$package"; \
		$(STATIC) go test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) "$$package" </dev/null; \
	done

# Each input is encoded at three levels, so FUZZRUNS counts a third of the columns.
fuzz-columns:
	$(STATIC) go test -run '^$$' -fuzz '^FuzzValuesRoundTrip$$' -fuzztime $(FUZZRUNS) -timeout 24h ./chunks/column

# PROMQLTIME is in seconds. What differs is printed, made small, with its seed.
fuzz-promql:
	VARVE_PROMQL_SECONDS=$(PROMQLTIME) $(STATIC) go test -run '^TestDifferential$$' -count=1 -timeout 0 -v ./query

bench:
	VARVE_DATA=$(CAPTURES) go test -run '^$$' -bench '$(BENCH)' -benchmem $(PACKAGES)

bench-metrics: build
	$(STATIC) REPLAYFILE='$(abspath $(REPLAYFILE))' bench/metrics.sh $(BINARY) $(PEERS) bin/bench $(PARTS)

# The peers are a module of their own: the product never depends on them.
bench-peers: build
	cd bench/peers && $(STATIC) go run . --varve $(CURDIR)/$(BINARY) --binaries $(abspath $(PEERS)) $(PEERFLAGS)

bench-rules: build
	cd bench/peers && $(STATIC) go run . --what rules --only varve,prometheus --varve $(CURDIR)/$(BINARY) --binaries $(abspath $(PEERS)) $(RULEFLAGS)

bench-flood: build
	cd bench/peers && $(STATIC) go run . --what flood --varve $(CURDIR)/$(BINARY) --binaries $(abspath $(PEERS)) $(FLOODFLAGS)

bench-queries: build
	cd bench/peers && $(STATIC) go run . --what queries --varve $(CURDIR)/$(BINARY) --binaries $(abspath $(PEERS)) --json $(CURDIR)/bin/queries.json $(QUERYFLAGS)

bench-layout: build
	cd bench/peers && $(STATIC) go run . --what layout --varve $(CURDIR)/$(BINARY) $(LAYOUTFLAGS)

bench-shards: bench-layout
	$(MAKE) bench-peers PEERFLAGS='--only varve,varve-shards,victoria-metrics $(PEERFLAGS)'
	$(MAKE) bench-queries QUERYFLAGS='--only varve,varve-shards,victoria-metrics --sets hour $(QUERYFLAGS)'

bench-regions: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) go test -tags e2e -timeout 1h -run '^$$' -bench '$(BENCH)' -benchtime 1x ./e2e/regions

bench-cluster: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) go test -tags e2e -timeout 1h -run '^$$' -bench Cost -benchtime 1x ./e2e/cost

bench-scale: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) go test -tags e2e -timeout 1h -run '^$$' -bench Scale -benchtime 1x ./e2e/cost

# BENCH picks from queries, copy, backups, join and scrub.
bench-large: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) VARVE_MEGABYTES=$(MEGABYTES) VARVE_DIRECTORY='$(abspath $(DIRECTORY))' \
		$(STATIC) go test -vet=off -tags e2e -timeout 0 -run '^$$' -bench 'LargeStore/($(BENCH))' -benchtime 1x ./e2e/large

# kvrocks and etcd must be in PATH. KEYFLAGS picks, as in '-servers varve,kvrocks -rows a,cold -keys 100000'.
bench-keys: build
	cd e2e/etcd && VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) go test -tags e2e -timeout 0 -run '^$$' -bench . -benchtime 1x ./diskkeys $(KEYFLAGS)

# BENCH picks from ProcessorTime, OneClient, Memory, WhileSaving, LargeKeys and Defaults, which needs
# the binary of Valkey in VARVE_VALKEY.
bench-redis: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) go test -tags e2e -timeout 1h -run '^$$' -bench '$(if $(filter .,$(BENCH)),ProcessorTime|Latency|Memory|LargeKeys,$(BENCH))' -benchtime 1x ./e2e/redis ./e2e

# VARVE_VALKEY and VARVE_REDIS name the binaries of the oracles.
soak-redis: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(LONGTEST) -tags e2e -p 1 -v ./e2e/redis ./e2e/answers

# VARVE_MONGOD names MongoDB's server, beside which its tools lie. Without it, what needs them is skipped.
bench-mongo: build
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(STATIC) go test -tags e2e -timeout 3h -run '^$$' -bench . -benchtime 1x -v ./e2e/mongo

soak-mongo: build
	VARVE_SEED=random $(LONGTEST) -v ./keys/api/mongo/twin
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(LONGTEST) -tags e2e -v ./e2e/mongo

# It needs prometheus and Node.js in PATH.
soak-otel: build bin/otel
	VARVE_BINARY=$(CURDIR)/$(BINARY) $(LONGTEST) -tags e2e -v ./e2e/otel -programs=$(CURDIR)/bin/otel

# CONTEXT counts only on the command line, so that no variable of the environment picks a cluster.
soak-kubernetes:
	$(if $(and $(filter command,$(origin CONTEXT)),$(CONTEXT)),,$(error name a test cluster, as in make soak-kubernetes CONTEXT=kind-varve))
	$(if $(wildcard dist/varve-*.tgz),,$(error run make release first, and load its image into the cluster))
	$(STATIC) go test -vet=off -tags e2e -count=1 -timeout 1h -parallel 8 -v $(TESTFLAGS) ./e2e/kubernetes \
		-context='$(CONTEXT)' -chart='$(abspath $(wildcard dist/varve-*.tgz))'

# A module of its own: the product does not depend on its senders.
bin/otel:
	mkdir -p $@/node
	$(STATIC) go build -C e2e/otel/programs -ldflags '-s -w' -o $(CURDIR)/$@/ ./collector ./shop
	cp e2e/otel/programs/node/*.* $@/node/
	cd $@/node && npm ci --ignore-scripts --no-audit --no-fund

recordings: bin/otel
	$(STATIC) go build -C e2e/otel/programs -o $(CURDIR)/bin/otel/ ./influx
	$(STATIC) go build -C bench/peers -tags remove_all_sd -o $(CURDIR)/bin/otel/ \
		github.com/prometheus/prometheus/cmd/prometheus github.com/VictoriaMetrics/VictoriaMetrics/app/vmagent
	e2e/otel/record.sh bin/otel

# Everything else takes web/dist as it is; a test says when it is out of date.
web:
	cd web/ui && npm ci --no-audit --no-fund && npm test && npm run build
	go test -count=1 -run Dist ./web -args -stamp

web-browser: build
	cd web/ui && npm ci --no-audit --no-fund && sh test/browser.sh $(CURDIR)/$(BINARY) $(BROWSERPARTS)

clean:
	rm -rf bin dist
