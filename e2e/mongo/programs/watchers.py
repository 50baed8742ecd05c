"""Usage: watchers.py URL COUNT. reconnect_test.go says what the clients do."""

import sys
import threading
import time

import pymongo


def watch(url: str, client: int) -> None:
    db = pymongo.MongoClient(url).test

    def confirm(step: int) -> None:
        db.seen.replace_one({"_id": f"python {client}"}, {"driver": "python", "step": step}, upsert=True)

    token = None
    while True:
        try:
            with db.steps.watch(resume_after=token) as stream:
                if token is None:
                    confirm(0)
                    token = stream.resume_token
                for event in stream:
                    confirm(event["documentKey"]["_id"])
                    token = event["_id"]
        except pymongo.errors.PyMongoError as error:
            print(f"client {client}: {error!r}", flush=True)
            time.sleep(0.1)


threads = [threading.Thread(target=watch, args=(sys.argv[1], client)) for client in range(int(sys.argv[2]))]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
