// Package flood sends cardinality explosions to the built binary. A watchdog kills a node whose
// anonymous resident memory passes its limit, as a container would, and the test then fails.
//
// The tests have the build tag e2e, and need Linux. Only TestRestart runs without VARVE_FLOOD.
//
//	VARVE_BINARY         the server; without it one is built
//	VARVE_FLOOD          adds the long trials, of which -run selects some
//	VARVE_FLOOD_RULES    a rule file with the groups of kube-prometheus, for TestScrapedCluster
//	VARVE_FLOOD_SERIES   the series of a flood, in place of each trial's own number
//	VARVE_FLOOD_MIB      the limit, by default 512
//	VARVE_FLOOD_SECONDS  the length of TestPrometheus, by default 1800
//	VARVE_OLDER          a release without storage.memory-limit, for TestCrashLoops
//
// Read node_test.go first, then load_test.go and flood_test.go.
package flood
