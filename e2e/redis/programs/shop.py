"""Keeps Django's sessions, carts and counters at $REDIS_URL.

"visit NAME" adds to them. "check NAME..." expects the visits of those names, and logs them out.
"""
import os
import sys

import redis
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore

url = os.environ["REDIS_URL"]
settings.configure(SECRET_KEY="test", CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})
client = redis.Redis.from_url(url, decode_responses=True)
action, *names = sys.argv[1:]

if action == "visit":
    session = SessionStore()
    session["user"] = names[0]
    session.save()
    session["cart"] = [1, 2]
    session.save()
    for _ in range(100):
        client.pipeline().incr("views").hincrby("cart", "soup", 2).expire("cart", 1000).execute()
    client.pipeline(transaction=False).sadd("visitors", names[0]).zadd("seen", {names[0]: 1}).execute()
    client.hset("logins", names[0], session.session_key)
else:
    assert client.get("views") == str(100 * len(names))
    assert client.hgetall("cart") == {"soup": str(200 * len(names))} and client.ttl("cart") > 0
    assert client.smembers("visitors") == set(names) == set(client.zrange("seen", 0, -1))
    for name in names:
        session = SessionStore(client.hget("logins", name))
        assert session["user"] == name and session["cart"] == [1, 2]
        session.cycle_key()
        session.flush()
    assert set(client.scan_iter(count=2)) == {"views", "cart", "visitors", "seen", "logins"}
print("passed")
