# Writes with redis-cli -c until $FOLDER/stop exists, and then reads all of it. It prints its longest pause.
set -eu
cli() { redis-cli -c -u "$REDIS_URL" "$@"; }
count=0 pause=0
while [ $count = 0 ] || [ ! -e "$FOLDER/stop" ]; do
	began=$(date +%s%3N)
	[ "$(cli SET "cli:$count" $count)" = OK ]
	took=$(($(date +%s%3N) - began))
	[ $took -le $pause ] || pause=$took
	[ $count != 0 ] || echo writing
	count=$((count + 1))
	sleep 0.05
done
[ "$(seq 0 $((count - 1)) | sed 's/^/GET cli:/' | cli | grep -v '^-> Redirected')" = "$(seq 0 $((count - 1)))" ]
redis-cli --cluster check "${REDIS_URL#redis://}" | grep -q 'All 16384 slots covered'
echo "$count writes, pause $pause ms"
echo passed
