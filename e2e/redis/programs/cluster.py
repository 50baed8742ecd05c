"""Writes with redis-py until $FOLDER/stop exists, and then reads all of it. It prints its longest pause."""
import logging
import os
import time

from redis.cluster import RedisCluster

logging.disable()  # It logs each MOVED as an error.
r = RedisCluster.from_url(os.environ["REDIS_URL"], decode_responses=True)
count, pause = 0, 0
while count == 0 or not os.path.exists(os.environ["FOLDER"] + "/stop"):
    began = time.monotonic()
    assert r.set(f"py:{count}", count)
    assert r.hincrby(f"py-count:{count % 10}", "n") == count // 10 + 1
    pause = max(pause, time.monotonic() - began)
    if count == 0:
        print("writing", flush=True)
    count += 1
    time.sleep(0.002)

keys = [f"py:{i}" for i in range(count)]
assert r.mget_nonatomic(keys) == [str(i) for i in range(count)]

# MOVED teaches the client only a master, so it asks CLUSTER SLOTS again. That leaves out replicas that seem down.
deadline = time.monotonic() + 60
while True:
    r.nodes_manager.initialize()
    in_slots, in_nodes = {node.name for node in r.get_nodes()}, set(r.cluster_nodes())
    if in_slots == in_nodes:
        break
    assert time.monotonic() < deadline, (in_slots, in_nodes)
    time.sleep(0.1)

assert sorted(r.scan_iter("py:*", count=1000)) == sorted(keys)
assert r.pipeline().set("py{a}", 1).set("py{b}", 2).get("py{a}").execute() == [True, True, "1"]
assert r.eval("return redis.call('GET', KEYS[1])", 1, "py{b}") == "2"
r.xadd("py{a}stream", {"f": "v"})
assert len(r.xread({"py{a}stream": 0})) == 1
assert r.zadd("py{a}z", {"m": 1}) == r.zunionstore("py{a}union", ["py{a}z"]) == 1
assert r.cluster_keyslot("a") == 15495
assert r.cluster_info()["cluster_state"] == "ok"

subscription = r.pubsub()
subscription.subscribe("py")
assert subscription.get_message(timeout=60)["type"] == "subscribe"
for master in r.get_primaries():
    r.publish("py", master.name, target_nodes=master)
    assert subscription.get_message(timeout=60)["data"] == master.name
r.publish("py", "anywhere")
assert subscription.get_message(timeout=60)["data"] == "anywhere"
print(f"{2 * count} writes, pause {int(pause * 1000)} ms\npassed")
