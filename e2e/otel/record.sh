#!/bin/sh
# Renews the recordings in six minutes: make recordings
# It needs prometheus-node-exporter in PATH. The second argument TestRecordProtocols renews only those of that test.
#
# The senders report their host's name, id, users, paths, interfaces and processes. So they run
# in namespaces of their own, where all of these are made up. Only the disks are the machine's.
set -eu
programs=$(realpath "$1")
tests=${2:-TestRecord}
cd "$(dirname "$0")"

if [ $$ != 1 ]; then
	go test -c -vet=off -tags e2e -o "$programs/recorder" .
	exec unshare --user --map-root-user --net --uts --pid --fork --kill-child --mount-proc ./record.sh "$programs" "$tests"
fi

hostname shop-1
ip link set lo up
ip link add eth0 type veth peer name eth1
mount -t tmpfs tmpfs /srv
cp -R "$programs" /srv/shop
echo 127.0.0.1 localhost storefront checkout inventory payments >/srv/hosts
mount --bind /srv/hosts /etc/hosts
echo 0123456789abcdef0123456789abcdef >/srv/machine-id
for id in /etc/machine-id /var/lib/dbus/machine-id; do
	if [ -e $id ]; then mount --bind /srv/machine-id $id; fi
done
# 33 is the user www-data.
TMPDIR=/srv exec unshare --user --map-user=33 /srv/shop/recorder -test.run "$tests" -test.v -record -programs=/srv/shop
