// A Mongoose application with a collation, transactions and a change stream: node shop.mjs URL
// It prints "selling" once orders flow, and sells a few more after its input has ended.
import assert from "node:assert/strict";
import mongoose from "mongoose";

await mongoose.connect(process.argv[2], { dbName: "shop" });
const withoutCase = { locale: "en", strength: 2 };
const Customer = mongoose.model("Customer", new mongoose.Schema({ name: String, email: String, credit: { type: Number, min: 0 } }, {
  collation: withoutCase,
}).index({ email: 1 }, { unique: true, collation: withoutCase }));
const Order = mongoose.model("Order", new mongoose.Schema({ customer: { type: mongoose.Types.ObjectId, ref: "Customer" }, price: Number }));
await Promise.all([Customer.init(), Order.init()]);

const names = ["ada", "Bob", "Émile", "Zoe"];
const opening = 1_000_000;
await Customer.create(names.map((name) => ({ name, email: `${name}@example.com`, credit: opening })));
await assert.rejects(Customer.create({ email: "ADA@Example.com" }), { code: 11000 });
assert.deepEqual((await Customer.find().sort("name")).map((customer) => customer.name), names);

const streamed = [];
const { operationTime } = await mongoose.connection.db.command({ ping: 1 });
const changes = Order.watch([{ $match: { operationType: "insert" } }], { startAtOperationTime: operationTime });
changes.on("change", (change) => streamed.push(String(change.documentKey._id)));

const place = (_id, email, price) => mongoose.connection.transaction(async (session) => {
  const customer = await Customer.findOne({ email }).session(session);
  await Order.create([{ _id, customer, price }], { session });
  customer.credit -= price;
  await customer.save();
});
// When a server dies, the driver labels only the first broken connection for a retry. The order's id makes ours safe.
async function sell(email, price, id = new mongoose.Types.ObjectId(), unsure = false) {
  try {
    await place(id, email, price);
  } catch (error) {
    if (error instanceof mongoose.mongo.MongoNetworkError) return sell(email, price, id, true);
    if (!unsure || error.code !== 11000) throw error;
  }
  return String(id);
}
await assert.rejects(sell("bob@example.com", opening + 1), { name: "ValidationError" });
assert.equal(await Order.countDocuments(), 0);

const sold = [];
let goal = Infinity;
process.stdin.on("end", () => (goal = sold.length + 30)).resume();
await Promise.all([1, 2, 3].map(async (price) => {
  for (let i = 0; sold.length < goal; i += price) {
    if (sold.push(await sell(`${names[i % names.length]}@example.com`.toUpperCase(), price)) === 20) console.log("selling");
  }
}));

assert.deepEqual((await Order.distinct("_id")).map(String).sort(), sold.sort());
const totals = await Customer.aggregate()
  .lookup({ from: "orders", localField: "_id", foreignField: "customer", as: "orders" })
  .project({ total: { $add: ["$credit", { $sum: "$orders.price" }] } });
assert.deepEqual(totals.map((customer) => customer.total), names.map(() => opening));
while (streamed.length < sold.length) await new Promise((resolve) => setTimeout(resolve, 10));
assert.deepEqual(streamed.sort(), sold);
await changes.close();
await mongoose.disconnect();
console.log("passed");
