"""Uses redis-py against $REDIS_URL."""
import os

import redis

r = redis.Redis.from_url(os.environ["REDIS_URL"] + "/1", decode_responses=True, client_name="py")
assert r.set("k", "ü", ex=1000) and r.get("k") == "ü"
assert r.info()["db1"]["keys"] == 1
assert r.client_info()["name"] == "py" and "py" in [c["name"] for c in r.client_list()]
assert r.config_get("maxmemory-policy") == {"maxmemory-policy": "noeviction"}
assert r.command()["get"]["arity"] == 2
assert r.acl_getuser(r.acl_whoami())["enabled"]
assert r.memory_stats()["keys.count"] == 1 and isinstance(r.slowlog_get(), list)

with r.lock("lock", timeout=1000) as lock:
    assert lock.extend(5) and not r.lock("lock").acquire(blocking=False)

with r.pipeline() as pipe:
    pipe.watch("k")
    r.set("k", "changed")
    pipe.multi()
    try:
        pipe.set("k", "lost").execute()
    except redis.WatchError:
        pass
assert r.get("k") == "changed"

# redis-py sends all 30 MB before it reads the first reply.
pipe = r.pipeline(transaction=False)
for _ in range(300):
    pipe.echo("x" * 100_000)
assert len(pipe.execute()) == 300

subscriber = r.pubsub()
subscriber.psubscribe("news.*")
assert subscriber.get_message(timeout=100)["type"] == "psubscribe"
assert r.publish("news.today", "hello") == 1
assert subscriber.get_message(timeout=100)["data"] == "hello"

with r.monitor() as monitor:
    r.get("watched")
    assert any(seen["command"] == "GET watched" for seen in monitor.listen())
print("passed")
