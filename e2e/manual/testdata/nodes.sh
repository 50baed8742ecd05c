# The installations of the drills. The node nN listens on 127.0.0.N. It has the data folder nN,
# and the files nN.flags, nN.yml and nN.log. The file nN.command replaces "varve serve".

node=n1
url() { echo "http://127.0.0.${1#n}:7480"; }
at() { node=$1; export VARVE_URL=$(url "$1"); }
retry() { local end=$((SECONDS + 90)); until "$@"; do ((SECONDS < end)) || return; sleep 1; done; }
says() { local text; text=$(cat); echo "$text"; grep -Eq -- "$1" <<<"$text"; }
lacks() { local text; text=$(cat); echo "$text"; [ -n "$text" ] && ! grep -Eq -- "$1" <<<"$text"; }
each() { local n; for n in "${@:2}"; do "$1" "$n" || return; done; }

# Settings

flag() { printf '%s\n' "${@:2}" >>"$1.flags"; }
unflag() { sed -i "/^--$2/d" "$1.flags"; }
config() { printf '%s\n' "${@:2}" >"$1.yml"; }
machine() {
	config "$1" 'retention: {time: 90d}'
	flag "$1" --storage.path="$1" --config.file="$1.yml" --http.listen="127.0.0.${1#n}:7480" --web.enable-admin-api
}
clustered() {
	echo 0123456789abcdef0123456789abcdef >secret
	flag "$1" --cluster.name="$1" --cluster.listen="127.0.0.${1#n}:7481" --cluster.secret-file=secret \
		--cluster.join="${2:-127.0.0.1,127.0.0.2,127.0.0.3}"
}
sharded() { machine "$1" && clustered "$1" 127.0.0.1 && flag "$1" --backup.to=backups --cluster.detour-after="${detour:-0}"; }
spare() { sharded "$1" && flag "$1" --cluster.spare && start "$1"; }

# Processes

down() { ! kill -0 "$(cat "$1.pid" 2>/dev/null)" 2>/dev/null; }
program() { cat "$1.command" 2>/dev/null || echo varve serve; }
start() { down "$1" || return 0; $(program "$1") $(cat "$1.flags") >>"$1.log" 2>&1 </dev/null & echo $! >"$1.pid"; }
stop() { down "$1" || kill "-${2:-TERM}" "$(cat "$1.pid")"; retry down "$1"; }
crash() { stop "$1" KILL; }
lose() { crash "$1" && rm -r "$1"; }
ready() { retry curl -sf -o /dev/null "$(url "$1")/-/ready"; }
restart() { stop "$1" && start "$1" && ready "$1"; }
reload() { kill -HUP "$(cat "$1.pid")"; }
aside() { mv "$1" "$1.old"; }
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemctl() { "${1/disable/stop}" "$node"; }

# Data: 100 series named orders with a sample of two days ago, a key and a document.

api() { curl -sS --fail-with-body "$(url "$node")$1" "${@:2}"; }
samples() { seq -f "$1{till=\"%g\"} 1 $(date -d "${2:-2} days ago 12:00" +%s)000" 100; }
send() { samples "$@" | api /api/v1/import/prometheus --data-binary @-; }
# noise sends 150,000 random samples of five days ago.
noise() {
	awk -v t="$(date -d '5 days ago 0:00' +%s)" 'BEGIN { for (i = 0; i < 150000; i++) printf "noise{n=\"%d\"} %.15f %d000\n", i % 100, rand(), t + i / 2 }' |
		api /api/v1/import/prometheus --data-binary @-
}
fill() { retry send orders && retry api /kv/v1/carts/ann -X PUT -d book && api /kv/docs/rooms -d '{"_id":"attic"}'; }
has() { api /api/v1/query -d "query=count(last_over_time($1[80d])) or vector(0)" "${@:3}" | says ",\"${2:-100}\"]"; }
whole() { has orders && api /kv/v1/carts/ann | says book && api /kv/docs/rooms/attic; }
gap_ids() { varve gaps --json | jq -r '.. | .id? // empty'; }
voters() { varve cluster status >status.txt; local code=$?; cat status.txt; ((code == 0 && $(grep -c ' voter ' status.txt) == $1)); }
settled() { varve cluster status >status.txt; cat status.txt; (($(grep -Ec '^[0-9].* ok$' status.txt) == $1)); }

# sealed puts the node's samples into tables, and stops the node. flip changes a bit of its largest table.
sealed() { curl -sf -X POST "$(url "$1")/api/v1/admin/tsdb/seal" && restart "$1" && stop "$1"; }
flip() {
	local table=$(ls -S "$1"/store/*.sst | head -n 1)
	printf "\\$(printf %o $(($(od -An -tu1 -j20 -N1 "$table") ^ 1)))" | dd of="$table" bs=1 seek=20 conv=notrunc
}

# finds succeeds if the report of health has a kind of finding, and cured if it has none of that kind.
finds() { api /api/v1/status/health | says "\"kind\":\"($1)\""; }
cured() { varve health && api /api/v1/status/health | lacks "\"kind\":\"($1)\""; }

# Faults

# disk gives a node a small disk. crowd fills that disk with an old snapshot, except for so many KiB.
disk() { mkdir "$1" && mount -t tmpfs -o size=128m disk "$1"; }
crowd() { mkdir -p "$1/snapshots/old" && fallocate -l "$(($(df -k --output=avail "$1" | tail -n 1) - ${2:-3000}))K" "$1/snapshots/old/000001.sst"; }
# slow delays each fsync of a node while the program nightly-report runs.
slow() {
	(exec -a nightly-report strace -fqq -o /dev/null -p "$(cat "$1.pid")" -e trace=fsync,fdatasync -e "inject=fsync,fdatasync:delay_enter=$2") &
	echo $! >report.pid
}
wall() { nft "add table ip wall; add chain ip wall in { type filter hook input priority 0; }; add rule ip wall in $* drop"; }

# Other programs

exporter() { prometheus-node-exporter --web.listen-address=127.0.0.1:9100 --collector.disable-defaults "$@" &>exporter.log & }
# scraping adds the job shop to the settings of a node.
scraping() { echo "scrape_configs: [{job_name: shop, scrape_interval: 5s, static_configs: [{targets: [$2]}]}]" >>"$1.yml"; }
# other starts another program as a node.
other() { echo "$2" >"$1.command" && flag "$1" "${@:3}" && start "$1"; }
always() { config rules 'groups: [{name: shop, interval: 5s, rules: [{alert: Always, expr: vector(1)}]}]'; }
# pager writes an alertmanager.yml whose receiver stores each notification at a node.
pager() { config alertmanager 'route: {receiver: on-call, group_wait: 1s}' "receivers: [{name: on-call, webhook_configs: [{url: '$(url "$1")/kv/docs/pages'}]}]"; }
alertmanager() { other "$1" prometheus-alertmanager --config.file=alertmanager.yml --storage.path="$1" --cluster.listen-address= --web.listen-address=127.0.0.1:9093; }

# Installations

empty() { machine "$1" && flag "$@" && start "$1" && ready "$1"; }
single() { empty n1 "$@" && fill; }
# recorded gives n1 a data folder that release 0.3.0 has written.
recorded() { tar --zstd -xf "$docs/../e2e/testdata/release-f855a188.tar.zst" && mv stores/alone n1; }
cluster() { each machine n1 n2 n3 && each clustered n1 n2 n3 && each start n1 n2 n3 && each ready n1 n2 n3 && fill && retry voters 3; }
# shards forms so many shards of one node each.
shards() {
	sharded n1 && start n1 && ready n1 || return
	local n
	for n in $(seq 2 "$1"); do
		spare "n$n" && retry varve cluster grow --replicas=1 --yes && retry settled "$n" || return
	done
	fill
}
regions() {
	echo 0123456789abcdef0123456789abcdef >secret
	each machine n1 n2
	echo 'region: {secret-file: secret, peers: [eu=127.0.0.1:7482, us=127.0.0.2:7482]}' | tee -a n1.yml n2.yml
	flag n1 --region.name=eu --region.listen=127.0.0.1:7482
	flag n2 --region.name=us --region.listen=127.0.0.2:7482
	each start n1 n2 && each ready n1 n2 && retry varve region status && fill
}
# third adds the region ap, on n3. replicated declares the keyspace flags at some nodes, and writes a key.
third() {
	sed -i 's/2:7482]/2:7482, ap=127.0.0.3:7482]/' n[12].yml && cp n1.yml n3.yml && each reload n1 n2 &&
		flag n3 --region.name=ap --region.listen=127.0.0.3:7482 && restart n3 && retry varve region status --url="$(url n3)"
}
replicated() { local n; for n in "${@:2}"; do retry varve kv declare flags $1 --url="$(url "$n")" || return; done; retry varve kv put flags checkout on; }
# restored is a node that lacks the series refunds after a restore. refunds.jsonl has them.
restored() {
	single && varve backup --to=backups && send refunds && varve export --match=refunds --start=-5d -o refunds.jsonl &&
		lose n1 && varve restore --from=backups --storage.path=n1 && restart n1
}
# secured is a node with the tokens admin.token and old.token.
secured() {
	openssl rand -hex 32 >admin.token && openssl rand -hex 32 >old.token
	config web tokens: '- {name: admin, token_file: admin.token, scopes: [read, admin]}' '- {name: old, token_file: old.token, scopes: [read]}'
	flag n1 --web.config.file=web.yml && restart n1
}
# forwarding makes n1 forward its samples to a node.
forwarding() { config n1 "remote_write: [{name: far, url: '$(url "$1")/api/v1/write'}]" && reload n1; }
forwards() { api /api/v1/import/prometheus -d 'probe 1' && (at "$1" && has probe 1); }

# bucket starts SeaweedFS with the bucket metrics. archiving gives a node the settings for it.
bucket() {
	export AWS_ACCESS_KEY_ID=varve AWS_SECRET_ACCESS_KEY=change-me
	mkdir weed && weed server -dir=weed -ip=127.0.0.1 -s3 -master.telemetry=false -volume.max=50 >weed.log 2>&1 &
	retry curl -s 127.0.0.1:8333 && echo 's3.bucket.create -name metrics' | weed shell -master=127.0.0.1:9333
}
archiving() { flag "$1" --archive.to=s3://metrics/varve --archive.s3.endpoint=127.0.0.1:8333 --archive.s3.insecure --archive.s3.path-style; }
# archived leaves a node whose series refunds and returns of 60 days ago are only in the bucket.
archived() {
	bucket && single && send refunds 60 && send returns 60 && sealed n1 && archiving n1 && restart n1 &&
		retry grep -q 'dropped from the disk' n1.log
}
