"""The official Python driver: python3 driver.py URL"""
import datetime
import sys

import pymongo
from pymongo import errors


def fails(code, call):
    try:
        call()
    except errors.OperationFailure as failure:
        assert failure.code == code, failure.details
    else:
        raise AssertionError(f"no error {code}")


client = pymongo.MongoClient(sys.argv[1])
client.drop_database("python")
orders = client.python.orders
orders.create_index([("customer", 1), ("total", -1)])
orders.insert_many({"_id": i, "customer": f"c{i % 10}", "total": i, "items": [{"sku": i % 3}]} for i in range(250))
fails(11000, lambda: orders.insert_one({"_id": 1}))
fails(2, lambda: orders.find_one({"total": {"$nonsense": 1}}))

assert [o["total"] for o in orders.find({"customer": "c3"}).sort("total", -1).skip(1).limit(2)] == [233, 223]
assert len(list(orders.find().batch_size(30))) == 250
assert orders.count_documents({"items": {"$elemMatch": {"sku": 0}}}) == 84
assert orders.find({"customer": "c3"}).explain()["executionStats"]["nReturned"] == 25

paid = datetime.datetime(2030, 1, 2, 3, 4, 5)
with orders.watch() as changes:
    assert orders.update_one({"_id": 7}, {"$set": {"paid": paid}}).modified_count == 1
    assert next(changes)["updateDescription"]["updatedFields"] == {"paid": paid}
    token = changes.resume_token
assert orders.find_one_and_delete({"_id": 7})["paid"] == paid
with orders.watch(resume_after=token) as changes:
    assert next(changes)["operationType"] == "delete"

result = orders.bulk_write([pymongo.ReplaceOne({"_id": 999}, {"total": 1}, upsert=True), pymongo.DeleteMany({"total": {"$gt": 9}})])
assert (result.upserted_ids, result.deleted_count) == ({0: 999}, 240)
assert list(orders.aggregate([{"$group": {"_id": None, "sum": {"$sum": "$total"}}}])) == [{"_id": None, "sum": 39}]
orders.rename("archive")
assert client.python.list_collection_names() == ["archive"]
assert client.python.command("collstats", "archive")["count"] == 10


def restore(session):
    orders.insert_one(client.python.archive.find_one_and_delete({"_id": 999}, session=session), session=session)
    assert (orders.count_documents({}), orders.count_documents({}, session=session)) == (0, 1)


with client.start_session() as session:
    session.with_transaction(restore)
assert (orders.count_documents({}), client.python.archive.count_documents({})) == (1, 9)
print("passed")
