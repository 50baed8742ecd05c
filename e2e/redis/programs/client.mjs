// Uses node-redis against $REDIS_URL.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { createClient } from "redis";

const url = process.env.REDIS_URL;
for (const RESP of [2, 3]) {
  const client = await createClient({ url, RESP, database: RESP }).connect();
  assert.deepEqual(await client.multi().set("n", 1).incr("n").exec(), ["OK", 2]);
  await client.zAdd("scores", { score: 1.5, value: "a" });
  assert.deepEqual(await client.zRangeWithScores("scores", 0, -1), [{ score: 1.5, value: "a" }]);
  assert.equal((await client.clientInfo()).db, RESP);
  await client.functionLoad("#!lua name=lib\nredis.register_function('get', function(k) return redis.call('get', k[1]) end)", { REPLACE: true });
  assert.equal(await client.fCall("get", { keys: ["n"] }), "2");

  const subscriber = await client.duplicate().connect();
  const message = new Promise((resolve) => subscriber.subscribe("news", resolve).then(() => client.publish("news", "hello")));
  assert.equal(await message, "hello");

  const caching = await client.duplicate({ RESP: 3, clientSideCache: {} }).connect();
  assert.deepEqual([await caching.get("n"), await caching.get("n")], ["2", "2"]);
  assert.equal(caching.clientSideCache.stats().hitCount, 1);
  await client.set("n", 3);
  await caching.ping(); // the invalidation comes before this reply
  await setTimeout(0);
  assert.equal(await caching.get("n"), "3");
  await Promise.all([client, subscriber, caching].map((c) => c.close()));
}
console.log("passed");
