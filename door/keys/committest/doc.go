// Package committest has only tests. They run transactions through door/keys and model/commit over
// three simulated shards, whose logs and calls fail on virtual time. server/shardtest has whole nodes.
//
// Above: nothing. Below: door/keys, door/keys/txntest and the data models.
// Concurrency: each test has a world of its own.
// Read world_test.go first.
package committest
