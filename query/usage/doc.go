// Package usage ranks metrics, labels and label pairs by what their series take of the
// storage, in one period or by the difference between two.
//
// Above: query/api. Below: series. server/local adapts the database to Source.
// Concurrency: one goroutine uses a Tally.
// Invariant: both periods are counted in full before lists are cut to their limit, so a
// difference is right also for what ranks low in one of them.
// Read tally.go first, then report.go.
package usage
