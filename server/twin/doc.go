// Package twin runs Varve beside Prometheus and Alertmanager, and compares what they store,
// answer and send. It has only tests.
//
// Both sides read the same files and see the same targets, each on a network in memory and on
// virtual time. A seed draws Varve's settings and a script of steps. Varve is driven through its
// flags, files and HTTP API. The other side is built from Prometheus's packages.
//
// The comparison is exact. An intended difference is an entry of differences_test.go, which
// docs/metrics/DIFFERENCES.md prints. Most entries amend the reference, so that all that follows from
// a difference is still compared.
//
//	go test ./server/twin                                   the short form
//	VARVE_TWIN_SEEDS=300 go test -timeout 2h ./server/twin  seeds 1 to 300
//	VARVE_SEED=17 go test -v ./server/twin                  one seed, with its script
//
// With both variables the seeds begin at VARVE_SEED, which may be "random". VARVE_TWIN_LOG=1
// prints the logs of both sides.
//
// A new feature adds a row to settings in settings_test.go, to steps in steps_test.go, to
// quirks in targets_test.go or to catalog in rules_test.go.
//
// Read twin_test.go first, then clock_test.go and steps_test.go.
package twin
