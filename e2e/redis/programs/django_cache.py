"""Uses Django's cache and sessions, through django-redis, against $REDIS_URL."""
import os

from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

settings.configure(
    SECRET_KEY="test",
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["REDIS_URL"]}},
)
cache.set("page", {"title": "ü"}, 1000)
assert cache.get("page") == {"title": "ü"} and not cache.add("page", 1)
assert cache.touch("page", 5000) and cache.ttl("page") > 1000
cache.set_many({"n:1": 1, "n:2": 2})
assert cache.incr("n:1", 5) == 6 and cache.get_many(["n:2", "none"]) == {"n:2": 2}
with cache.lock("lock"):
    assert cache.delete_pattern("n:*") == 2

session = SessionStore()
session["cart"] = [1, 2]
session.save()
assert SessionStore(session.session_key)["cart"] == [1, 2]
cache.clear()
assert cache.get("page") is None
print("passed")
