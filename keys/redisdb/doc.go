// Package redisdb holds one keyspace of Redis's data structures: a command goes
// in, a reply and effects come out.
//
// Above: keys/api/redis parses commands; keys/pubsub keeps topics in streams; keys/persist holds
// the lock and logs the effects.
// Below: arena stores the bytes, effect encodes changes, rows stores them, reply
// encodes answers; glob, hll and geo compute; keys/hot counts requests.
// Concurrency: none. The caller holds one lock around every method of a DB, but not
// around the Read of a Fetch or Sweep. The command table is immutable.
//
// Invariants:
//   - Time and randomness come from the Stamp alone.
//   - Only the primitives in keys.go, collection.go and the files of the types
//     change data, and each writes its own effect. Commands write none.
//   - A command checks everything before its first change, so a refusal changes nothing.
//
// Read db.go first, then request.go, keys.go and collection.go. commands.go is
// the table, and each cmd_*.go has one group of commands. overflow.go outlines a DB that is
// larger than its memory, values.go, inspect.go and edit.go serve doors that send no commands,
// move.go takes keys to another DB, and clear.go removes all but the topics.
// trim.go, recycle.go and loadstep.go spread the work on a
// large collection over many calls. packing.go and packed*.go keep a small collection in one block.
package redisdb
