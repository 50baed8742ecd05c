#!/usr/bin/env bash
# Measures the sections of docs/reference/BENCHMARKS.md on metrics, one after the other and with one binary.
# make bench-metrics calls it. Each function part_NAME has the commands of a section, and writes FOLDER/NAME.txt.
#
#   bench/metrics.sh BINARY PEERS FOLDER [NAME...]
#
# PEERS is the folder of the peers' binaries. REPLAYFILE may name a file of metricsgenreceiver's requests.
set -euo pipefail
cd "$(dirname "$0")/.."

all_parts=(ingestion senders scrapes flood storage queries morning alerts late forwarding cluster shards regions large archive)

binary=$(realpath -e "${1:?name the binary}")
peers=$(realpath -m "${2:?name the folder of the peers}")
folder=$(realpath -m "${3:?name a folder for the results}")
parts=("${@:4}")
[ ${#parts[@]} -gt 0 ] || parts=("${all_parts[@]}")

no_prometheus=--only=varve,victoria-metrics
briefly=(--repeats=5 --budget=3s --quiet=5)

# show prints a command above its results. After a failure the next commands still run, because they take long.
show() {
	printf '\n$ %s\n\n' "$*"
	local start=$SECONDS status=0
	"$@" || status=$?
	printf '(%d s)\n' $((SECONDS - start))
	[ "$status" = 0 ] || echo "$*" >>"$failures"
}

compare() { env -C bench/peers "$folder/peers" --varve="$binary" --binaries="$peers" "$@"; }

benchmark() { VARVE_BINARY=$binary go test -vet=off -timeout 0 -run '^$' "$@"; }

# It also gives the section Restarts.
part_ingestion() {
	show compare --loads=cost --only=varve,floor,victoria-metrics
	show compare --loads=history --samples-per-request=240000 $no_prometheus
	show compare --loads=pods --series=1000000 --passes=4 --samples-per-request=10000
	show compare --loads=senders --scale=0.5 $no_prometheus
	show compare --loads=upkeep --only=varve
}

part_senders() {
	local replay=(--loads=replay ${REPLAYFILE:+--replay-file="$REPLAYFILE"})
	show compare "${replay[@]}" --only=varve,floor,victoria-metrics --rounds=3 --match='hosts|sdk|rw1|vmagent|influx'
	show compare "${replay[@]}" --only=varve,floor,victoria-metrics --match='file|explicit|exponential'
	show compare "${replay[@]}" --only=varve,floor,prometheus --rounds=3 --match=rw2
	show compare "${replay[@]}" $no_prometheus --match=dense
	show compare --what=queries --sets=dense $no_prometheus "${briefly[@]}"
	show benchmark -bench 'Dense/./avg_over_time.*5m' -benchtime 3s ./query
}

part_scrapes() {
	show compare --loads=scrape --match='^(node|(state|cadvisor)-(changing|steady|large)|exemplars|protobuf(-native(-large|-exemplars)?)?)$'
}

part_flood() { show compare --what=flood --flood-series=2000000; }

# The samples must not cross midnight, because each day has its own index.
part_storage() {
	local captures=$PWD/testdata/captures
	show compare $no_prometheus --series=10000 --passes=1440 --copies=1 --start="$(date -ud yesterday +%FT01:00:00Z)" \
		--captures="$captures/node_15s.tsd.zst,$captures/goapp_15s.tsd.zst,$captures/synth.tsd.zst"
}

# It also gives the section Deletions and backfills.
part_queries() {
	show compare --what=queries "${briefly[@]}" --sets=main,histogram --span=3h
	show compare --what=queries --budget=90s --sets=lasthour,largereads $no_prometheus
	show compare --what=queries --sets=widelive --samples-per-request=10000 --repeats-min=5 $no_prometheus
	show compare --what=queries "${briefly[@]}" --sets=node,wide --scale=0.2
	show compare --what=queries "${briefly[@]}" --scale=0.5 \
		--sets=shortlived,month,deletion,backfill,paths,federation,single,names,sealednative
	show compare --what=rules --rule-sets=public --only=varve,prometheus
}

# It gives the section The dashboard Kubernetes.
part_morning() { show compare --what=queries --sets=morning $no_prometheus; }

part_alerts() { show benchmark -bench BuiltinGroups ./rules; }

part_late() { show benchmark -bench LateSamples -benchtime 1x ./tsdb; }

part_forwarding() {
	E2E_PROMETHEUS=$peers/prometheus E2E_SECONDS=20 E2E_FORWARD_SAMPLES=5000000 \
		show benchmark -tags e2e -bench Forwarding -benchtime 1x ./e2e
	show benchmark -bench PairBeside -benchtime 3x ./ingest/ha
}

part_cluster() { show benchmark -tags e2e -bench '^BenchmarkCost$' -benchtime 1x ./e2e/cost; }

part_shards() {
	local both=("--only=varve,varve-shards" --samples-per-request=10000)
	show compare "${both[@]}" --series=20000 --passes=100
	show compare "${both[@]}" --what=queries --sets=hour "${briefly[@]}"
	show compare --what=layout
}

part_regions() {
	E2E_SECONDS=6 E2E_NODES=1 show benchmark -tags e2e -bench . -benchtime 1x ./e2e/regions
	show benchmark -tags e2e -bench QuorumCost -benchtime 1x ./e2e/cost
}

part_large() { show benchmark -tags e2e -bench LargeStore -benchtime 1x ./e2e/large; }

# A fleet is a number of series, a number of days, and an interval in seconds. It needs SeaweedFS's weed in PATH.
part_archive() {
	local fleet
	for fleet in 2000,365,900 15000,1,30 500000,1,3600; do
		VARVE_ARCHIVE_FLEET=$fleet show go test -vet=off -timeout 0 -count=1 -v -run '^TestCosts$' \
			-exec "$PWD/e2e/outgrow/with-s3.sh" ./archive/source
	done
}

for part in "${parts[@]}"; do
	declare -F "part_$part" >/dev/null || { echo "there is no part '$part': choose from ${all_parts[*]}" >&2; exit 2; }
done
failures=$(mktemp)
trap 'rm -f "$failures"' EXIT
mkdir -p "$folder"
go build -C bench/peers -o "$folder/peers" .

for part in "${parts[@]}"; do
	{
		"$binary" version
		"part_$part"
	} | tee "$folder/$part.txt"
done
if [ -s "$failures" ]; then
	printf '\n== failed\n'
	cat "$failures"
	exit 1
fi
