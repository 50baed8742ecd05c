// A BullMQ producer and worker; ../programs_test.go describes their environment.
import { appendFileSync } from "node:fs";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null, retryStrategy: () => 50 });
const report = (error) => console.error(error.message);

if (process.argv[2] === "enqueue") {
  const queue = new Queue("jobs", { connection }).on("error", report);
  for (let n = 0; n < Number(process.env.JOBS); n++) {
    await queue.add("job", { n }, { removeOnComplete: 100, ...[{ delay: 20 }, { priority: 3 }][n % 20] });
  }
  connection.disconnect();
} else {
  let stuck = Boolean(process.env.STUCK);
  const work = async (job) => {
    if (stuck) {
      stuck = false;
      await new Promise(() => {});
    }
    appendFileSync(`${process.env.FOLDER}/done`, `${job.data.n}\n`);
  };
  const options = { connection, concurrency: 8, lockDuration: 2000, stalledInterval: 500, maxStalledCount: 1000, runRetryDelay: 100 };
  new Worker("jobs", work, options).on("error", report);
}
