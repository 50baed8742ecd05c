// Package need says whether the stored samples or windows of a day are still needed, and why (ADR 0151).
//
// Above: tsdb, which drops and reads days, and archive, which audits them and prints their lifecycle rules. Below: tsdb/view.
// Concurrency: all functions are pure.
// Invariant: while a day has data and a promised width has not expired, some of that data is needed.
// Read need.go first, then day.go.
package need
