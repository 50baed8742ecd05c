#!/bin/sh
# Starts two servers on free ports with empty folders, one open and one that demands a
# user or a token, and drives the application in a browser: browser.sh BINARY [PARTS].
set -eu
binary=$1
shift
folder=$(mktemp -d)
servers=
trap 'kill $servers 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
free() { node -e "const s = require('net').createServer().listen(0, '127.0.0.1', () => { console.log(s.address().port); s.close() })"; }
port=$(free)
cat >"$folder/varve.yml" <<END
global: {scrape_interval: 2s, scrape_timeout: 1s}
scrape_configs:
  - {job_name: itself, static_configs: [{targets: ["127.0.0.1:$port"], labels: {zone: a}}]}
  - {job_name: nobody, static_configs: [{targets: ["127.0.0.1:$(free)"]}]}
END
"$binary" serve --config.file="$folder/varve.yml" --http.listen="127.0.0.1:$port" --storage.path="$folder/data" \
	--web.enable-admin-api --web.route-prefix=/behind/a/proxy --downsample.widths=5m,1h --self-scrape.interval=2s 2>"$folder/log" &
servers="$servers $!"

guarded=$(free)
for name in token reader-token team-token; do echo "a-$name-of-the-test" >"$folder/$name"; done
cat >"$folder/web.yml" <<'END'
basic_auth_users: {tester: '$2a$04$l.9ru0YzvqStM0qgG/ArBesGtbUXYEMqTL8LE4uHSJV.b6EQrK9TC'} # open sesame
tokens:
  - {name: proxy, token_file: token, scopes: [read, write, admin]}
  - {name: reader, token_file: reader-token, scopes: [read, keys]}
  - {name: team, token_file: team-token, scopes: [read], tenants: [blue]}
END
"$binary" serve --http.listen="127.0.0.1:$guarded" --storage.path="$folder/guarded" --web.config.file="$folder/web.yml" \
	--web.enable-admin-api 2>"$folder/guarded.log" &
servers="$servers $!"

export BINARY="$binary" DOORS="{\"prefixed\": \"http://127.0.0.1:$port/behind/a/proxy/\", \"guarded\": \"http://127.0.0.1:$guarded/\",
	\"user\": \"tester\", \"password\": \"open sesame\", \"token\": \"a-token-of-the-test\", \"reader\": \"a-reader-token-of-the-test\", \"team\": \"a-team-token-of-the-test\"}"
sleep 15 # until it has stored some of its own metrics
node test/browser.mjs "http://127.0.0.1:$port/" "${SCREENSHOTS:-}" "$@" || {
	tail -n 20 "$folder/log" "$folder/guarded.log"
	exit 1
}
