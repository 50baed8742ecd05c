package main

import "slices"

// layer places a package and its children (unless they have a row of their
// own) in the table. A package imports lower rows. Inside one top folder it
// also imports its own row, up to its own step: children come first.
type layer struct {
	path string
	row  int
	step int
	may  []string // when set, nothing else of the module may be imported
	// tests of every package may import it, as a source of test data.
	tests bool
	// apart keeps it from the other packages of its row, also inside its top folder.
	apart bool
	// testsMay lists what its tests may import beyond the table.
	testsMay []string
}

// layers is the table of the house style.
var layers = []layer{
	{path: "e2e", row: 10},
	{path: "cmd", row: 9, may: []string{"server", "region", "bench", "transfer", "gap", "health", "docs", "internal"}},
	{path: "server/lifetest", row: 9}, // a test that calls what the commands call
	{path: "server/shardtest", row: 9},
	{path: "server", row: 8, testsMay: []string{"transfer"}},
	{path: "server/local", row: 8, tests: true},
	{path: "transfer", row: 8},
	// The load generator sits beside the server and knows only its wire formats.
	{path: "bench", row: 8, may: []string{"series", "ingest/remotewrite", "internal"}, tests: true},

	{path: "region", row: 7},
	{path: "server/report", row: 7},
	{path: "server/relocated", row: 7},

	{path: "shard", row: 6},
	{path: "shard/outage", row: 6},
	{path: "shard/deletion", row: 6, step: 2},
	{path: "shard/archived", row: 6, step: 2},
	{path: "shard/route", row: 6, step: 2, testsMay: []string{"ingest", "ingest/remotewrite"}},
	{path: "shard/move", row: 6, step: 2},
	{path: "shard/keymove", row: 6, step: 2},
	{path: "shard/policies", row: 6, step: 2},
	{path: "shard/control", row: 6, step: 3},

	{path: "archive/erase", row: 5, step: 3},
	{path: "archive", row: 5, step: 2},
	{path: "archive/source", row: 5, step: 1, testsMay: []string{"server/local"}},
	{path: "replica/gaps", row: 5},
	{path: "replica/reclaim", row: 5},
	{path: "replica/repair", row: 5},
	{path: "replica", row: 5, step: 1},
	{path: "replica/join", row: 5, step: 2},
	{path: "replica/compare", row: 5, step: 1},
	{path: "replica/relay", row: 5, step: 2},

	{path: "archive/catalog", row: 4},
	{path: "archive/bucket", row: 4},
	{path: "archive/piece", row: 4, step: 1},
	{path: "archive/piece/piecetest", row: 4, step: 2, tests: true},
	{path: "ingest", row: 4, step: 2},
	{path: "ingest/ha", row: 4, step: 3, testsMay: []string{"replica/gaps"}},
	{path: "ingest/remotewrite", row: 4, step: 1},
	{path: "ingest/tail", row: 4},
	{path: "ingest/timeunit", row: 4},
	{path: "ingest/millis", row: 4, step: 1},
	{path: "ingest/zeros", row: 4, step: 1},
	{path: "ingest/relabel", row: 4, step: 1},
	{path: "ingest/scrape", row: 4, step: 1},
	{path: "ingest/otlp", row: 4, step: 1},
	{path: "ingest/otlpgrpc", row: 4, step: 1},
	{path: "ingest/influx", row: 4, step: 1},
	{path: "ingest/text", row: 4, step: 1},
	{path: "ingest/csv", row: 4, step: 1},
	{path: "query/plan", row: 4, step: 2},
	{path: "query/exec", row: 4, step: 3},
	{path: "query/cache", row: 4, step: 4},
	{path: "query/ledger", row: 4, step: 4},
	{path: "query", row: 4, step: 5, testsMay: []string{"query/api", "query/spread", "query/across", "archive/source", "server/local"}},
	{path: "query/changes", row: 4, step: 6},
	{path: "query/api", row: 4, step: 6},
	{path: "query/merge", row: 4, step: 4},
	{path: "query/spread", row: 4, step: 7},
	{path: "query/across", row: 4, step: 7},
	{path: "rules/definition", row: 4, step: 1},
	{path: "rules/rows", row: 4, step: 1},
	{path: "rules", row: 4, step: 2, testsMay: []string{"replica/gaps"}},
	{path: "rules/unittest", row: 4, step: 3},
	{path: "keys/api/kv", row: 4, apart: true},
	{path: "keys/api/kv/committest", row: 4, tests: true, testsMay: []string{"keys/api/kv"}},
	{path: "keys/api/kv/txntest", row: 4, tests: true},
	{path: "server/listener", row: 4, apart: true, testsMay: []string{"server/auth"}},
	{path: "keys/api/documents", row: 4, apart: true},
	{path: "keys/api/topics", row: 4, apart: true, testsMay: []string{"keys/api/redis"}},
	{path: "keys/api/redis", row: 4, apart: true},
	{path: "keys/api/mongo", row: 4, apart: true},
	{path: "keys/api/etcd", row: 4, apart: true},
	{path: "retention", row: 4},
	{path: "forward", row: 4},
	{path: "notify", row: 4},
	{path: "alertmanager", row: 4},
	{path: "backup", row: 4},
	{path: "backup/snapshot", row: 4, step: 1},
	{path: "backup/shards", row: 4, step: 2},
	{path: "downsample", row: 4},
	{path: "web", row: 4},
	{path: "web/overview", row: 4, testsMay: []string{"retention"}},
	{path: "keys/antientropy", row: 4},
	{path: "keys/quorum", row: 4, step: 1},

	{path: "notify/delivery", row: 3}, // what notify and alertmanager share
	{path: "keys", row: 3},
	{path: "keys/policy", row: 3, step: 1},
	{path: "keys/hot", row: 3, step: 1},
	{path: "keys/unit", row: 3, step: 1},
	{path: "keys/redisdb", row: 3, step: 1},
	{path: "keys/record", row: 3, step: 2},
	{path: "keys/document", row: 3, step: 2},
	{path: "keys/document/documenttest", row: 3, step: 2, tests: true},
	{path: "keys/mvcc", row: 3, step: 2},
	{path: "keys/persist", row: 3, step: 2},
	{path: "keys/commit", row: 3, step: 3},
	{path: "keys/crdt", row: 3, step: 3},
	{path: "keys/blob", row: 3, step: 3},
	{path: "keys/pubsub", row: 3, step: 3, testsMay: []string{"keys/api/redis"}},
	{path: "tsdb/head", row: 3, step: 1},
	{path: "tsdb/blame", row: 3, step: 1},
	{path: "tsdb/block", row: 3, step: 1},
	{path: "tsdb/lifetime", row: 3, step: 1},
	{path: "tsdb/wal", row: 3, step: 1},
	{path: "tsdb/view", row: 3, step: 2},
	{path: "tsdb/need", row: 3, step: 3},
	{path: "tsdb/compact", row: 3, step: 3},
	{path: "tsdb/metadata", row: 3, step: 3},
	{path: "tsdb/read", row: 3, step: 3},
	{path: "tsdb/rollup", row: 3, step: 4},
	{path: "tsdb", row: 3, step: 5},
	{path: "tsdb/tsdbtest", row: 3, step: 6, tests: true},

	{path: "rules/status", row: 2}, // plain types that rules and query/api share
	{path: "api", row: 2},
	{path: "index", row: 2},
	{path: "tenant", row: 2, tests: true},
	{path: "cluster/log", row: 2},
	{path: "cluster/directory", row: 2, step: 1},
	{path: "cluster/call", row: 2, step: 2},
	{path: "cluster/call/calltest", row: 2, step: 3, tests: true},
	{path: "cluster/strong", row: 2, testsMay: []string{"keys/record", "keys/policy"}},
	{path: "cluster/sim", row: 2, tests: true},

	{path: "kv", row: 1, step: 1}, // the contract
	{path: "kv/keyspace", row: 1, step: 2},
	{path: "kv/memkv", row: 1, step: 3},
	{path: "kv/pebblekv", row: 1, step: 3},
	{path: "kv/kvtest", row: 1, step: 3},
	{path: "kv/txn", row: 1, step: 4},
	{path: "kv/changes", row: 1, step: 5},
	{path: "chunks/column", row: 1, step: 1},
	{path: "chunks", row: 1, step: 1},
	{path: "chunks/window", row: 1, step: 2},
	{path: "cluster/clock", row: 1, step: 1},
	{path: "cluster/clock/clocktest", row: 1, step: 2, tests: true},
	{path: "cluster/entry", row: 1, step: 1},
	{path: "cluster/wire", row: 1, step: 1},
	{path: "cluster/placement", row: 1, step: 1},
	{path: "cluster", row: 1, step: 2},
	{path: "cluster/members", row: 1, step: 3},

	{path: "docs", row: 0},
	{path: "health", row: 0},
	{path: "cluster/lead", row: 0},
	{path: "cluster/lead/leadtest", row: 0, step: 1, tests: true},
	{path: "keys/rdb", row: 0},
	{path: "keys/resp", row: 0},
	{path: "series", row: 0},
	{path: "gap", row: 0},
	{path: "internal", row: 0},
	{path: "e2e/oldstore", row: 0, tests: true},
	{path: "e2e/processtest", row: 0, tests: true},
	{path: "e2e/otel/recorded", row: 0, tests: true},
	{path: "internal/bubble", row: 0, tests: true},
	{path: "internal/lockstep", row: 0, tests: true},

	{path: "internal/invariant", row: -1}, // Row 0 asserts its invariants too.
}

// guard keeps a package, of this module or another, to those who may know it.
type guard struct {
	path  string   // import path; a module-relative one for our own packages
	users []string // module-relative packages, with their children
	from  []string // those that it is kept from, with their children; nil: all but users
	tests bool     // whether any test file may import it
	why   string
}

// reserved lists the packages that only some may know.
var reserved = slices.Concat(halves, []guard{
	{path: "kv/pebblekv", users: []string{"server", "kv/pebblekv"}, tests: true,
		why: "only server knows which engine is behind kv.Store"},
	{path: "tsdb", from: []string{"query"}, tests: true,
		why: "query reads any storage through its own interfaces; server/local adapts the database to them"},
	{path: "docs", users: []string{"cmd"}, why: "an edit of the manual would rebuild the importer, and run its tests again"},
	{path: "api", from: []string{"keys"}, users: []string{"keys/api"}, why: "a data model knows no protocol"},
	{path: "tsdb/tsdbtest", tests: true, why: "it is storage for test scripts"},
	{path: "cluster/call/calltest", tests: true, why: "its nodes have no logs"},
	{path: "server/member/membertest", tests: true, why: "a grow forms shards through shard/control"},
	{path: "query/changes/fleettest", users: []string{"query/changes/fleettest"}, tests: true, why: "it generates incidents for tests"},
	{path: "internal/s3test", tests: true, why: "it is an S3 server for tests"},
	{path: "internal/kubefake", users: []string{"internal/kubefake"}, tests: true, why: "it is an API server for tests"},
	{path: "internal/kubetest", users: []string{"internal/kubetest"}, tests: true, why: "it holds recordings for tests"},
	{path: "kv/kvtest", tests: true, why: "the conformance suite is for tests"},
	{path: "github.com/cockroachdb/pebble/v2", users: []string{"kv/pebblekv", "internal/fault", "cluster/sim"}, tests: true,
		why: "kv/pebblekv alone speaks to Pebble; others ask kv for a capability"},
	{path: "github.com/VictoriaMetrics/metricsql", users: []string{"internal/metricsql"},
		why: "its parser has no limits of its own"},
	{path: "github.com/spf13/pflag", users: []string{"cmd", "server"},
		why: "cmd has the flags, and server/config reads those that it is given"},
	{path: "flag", users: []string{"cmd"}, tests: true,
		why: "below cmd there are no global flags"},
})

// halves keeps metrics and keys apart, and the cluster's mechanisms free of both.
var halves = slices.Concat(
	keepFrom("keys", "keys and documents know nothing of metrics",
		"alertmanager", "chunks", "downsample", "forward", "gap", "index",
		"ingest", "notify", "query", "retention", "rules", "series", "tsdb"),
	keepFrom("cluster", "cluster knows no data model", "keys", "tsdb"),
)

// keepFrom returns guards that keep some folders from another, but not from its tests.
func keepFrom(folder, why string, paths ...string) (guards []guard) {
	for _, path := range paths {
		guards = append(guards, guard{path: path, from: []string{folder}, tests: true, why: why})
	}
	return guards
}
