// Usage: node watchers.mjs URL FIRST COUNT. reconnect_test.go says what the clients do.
import { setTimeout as sleep } from "node:timers/promises";
import { MongoClient } from "mongodb";

const [url, first, count] = process.argv.slice(2);

async function watch(client) {
  const db = new MongoClient(url).db("test");
  const confirm = (step) =>
    db.collection("seen").replaceOne({ _id: `node ${client}` }, { driver: "node", step }, { upsert: true });
  let resumeAfter;
  for (;;) {
    // With the default wait of a second, hundreds of idle streams keep this process busy.
    const stream = db.collection("steps").watch([], { maxAwaitTimeMS: 10000, resumeAfter });
    try {
      if (!resumeAfter) {
        await stream.tryNext();
        await confirm(0);
        resumeAfter = stream.resumeToken;
      }
      for await (const event of stream) {
        await confirm(event.documentKey._id);
        resumeAfter = event._id;
      }
    } catch (error) {
      console.log(`client ${client}: ${error}`);
      await stream.close();
      await sleep(100);
    }
  }
}

await Promise.all(Array.from({ length: Number(count) }, (_, i) => watch(Number(first) + i)));
