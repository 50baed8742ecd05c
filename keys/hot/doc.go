// Package hot finds the keys that are used most, serves recently read rows from memory, and limits
// the rate of requests. It knows no protocol.
//
// Above: keys/redisdb has a Tracker for each database; server has a SharedTracker, a Cache and a
// Limiter for /kv/v1; keys/api/redis has a Limiter. Below: kv.
// Concurrency: a Tracker needs its owner's lock. All other types may be shared.
// Invariant: a Cache never returns a row that the store would not return at the same moment.
// Read tracker.go first, then cache.go, stripe.go and limiter.go.
package hot
