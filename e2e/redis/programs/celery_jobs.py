"""A Celery producer and worker; ../programs_test.go describes their environment."""
import contextlib
import os
import sys
import time

from celery import Celery

FOLDER = os.environ["FOLDER"]
app = Celery("jobs", broker=os.environ["REDIS_URL"])
app.conf.update(
    task_acks_late=True,
    broker_transport_options={"visibility_timeout": 1, "unacked_mutex_expire": 1},
    task_publish_retry_policy={"max_retries": None, "interval_start": 0.05, "interval_step": 0.05, "interval_max": 0.2},
)


@app.task(name="job")
def job(n: int) -> None:
    with contextlib.suppress(FileNotFoundError), open(FOLDER + "/hold", "r+") as hold:
        print(n, file=hold, flush=True)
        while os.fstat(hold.fileno()).st_nlink:
            time.sleep(0.01)
    with open(FOLDER + "/done", "a") as done:
        done.write(f"{n}\n")


if sys.argv[1] == "enqueue":
    for n in range(int(os.environ["JOBS"])):
        job.delay(n)
else:
    app.worker_main(["--quiet", "worker", "--pool=solo", "--concurrency=1", "--without-mingle"])
