#!/bin/sh
# Uses redis-cli's modes against $REDIS_URL.
set -eux
cli() { redis-cli -u "$REDIS_URL" "$@"; }

test "$(cli set greeting 'hello world')" = OK
test "$(cli -3 get greeting)" = 'hello world'
seq 1000 | sed 's/.*/SET key:& &/' | cli --pipe | grep 'errors: 0, replies: 1000'
test "$(cli --scan --pattern 'key:*' | sort -u | wc -l)" -eq 1000
cli --bigkeys | grep 'Biggest string found.*greeting'
cli --memkeys | grep '1001 strings'
printf 'multi\nincr n\nexec\n' | cli | grep -x 1
# At a terminal redis-cli reads COMMAND DOCS for its help.
printf 'help get\nping\n' | FAKETTY=1 cli | grep PONG
set +x
echo passed
