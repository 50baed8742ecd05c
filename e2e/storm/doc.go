// Package storm tests a cluster of real processes under load at all doors, through a seeded
// series of faults.
//
// Each door has a client that writes and one that reads at each node. A ledger knows which
// writes were acknowledged, refused or left open, and judges every read. After each fault the
// storm judges the pauses at the other nodes, and no gap may stay. At its end all nodes have to agree.
//
// The tests are behind the build tag e2e, and take their settings from the environment:
//
//	VARVE_BINARY        the program; without it, one is built
//	VARVE_SEED          repeats the faults of an earlier run
//	VARVE_STORM         a duration: run all kinds of faults, again and again for so long
//	VARVE_STORM_FAULTS  a regular expression: run only the faults with such names
//	VARVE_STORM_NODES   the number of nodes (3)
//	VARVE_STORM_LIGHT   a quarter of the load, and no pauses are judged; in TestSoak, a starved machine excuses pages
//	VARVE_STORM_BITS    how many bits TestDamage flips
//	VARVE_STORM_KEEP    keep the logs of a run that passes, too
//	VARVE_SHARDS_TIME   a duration: run TestSoak for so long
//	VARVE_SHARDS_MB     its samples on all nodes together (3000)
//	VARVE_OLDER         the program that the upgrades begin with
//
// As root the tests move into network and mount namespaces of their own. Each node then has
// its own network and a disk in memory. Faults that lack root, ip, nft, tc or strace are
// skipped and named.
//
// With VARVE_STORM the cluster of TestStorm is one region, and a single node another. regionDoors
// then write in both, and to a keyspace with copies. TestRegions is the short form of that.
//
// TestShards runs the same doors and faults on two shards, through a grow, a split, moves of keys, a
// cancel, a drain and a restore. placements says where the doors' keys lie. With VARVE_STORM and VARVE_OLDER it
// begins as an upgrade. TestUpgradeOfShardsAndRegions upgrades two shards and another region.
//
// TestSoak runs three shards with real sizes and the default intervals, and also judges the pages and the
// nodes' resources. Its files begin with soak_, and its faults are the rows of soakFaults.
//
// A new door is a file with a function that returns a door, and a row in doors. A new fault is
// a function and a row in faults.
//
// Above: nobody. Below: the program, by its ports and its command line.
// Concurrency: the test's goroutine runs faults and owns the processes. Clients run beside it.
// Read storm_test.go first, then faults_test.go, load_test.go and ledger_test.go.
package storm
