// Package ledger remembers which samples the rounds of a rule group have read, so that the group
// notices samples which arrive later. It is pure: the caller reads the samples.
//
// A Ledger divides sample time into spans, and has a count and a checksum for each span. Old spans
// merge, so their number grows with the logarithm of the time. A span that has lost samples cannot
// prove that none were added. So a span splits again before retention reaches it.
//
// Above: rules. Below: nothing.
// Concurrency: a Ledger and its counts belong to one goroutine.
// Invariant: the spans ascend and leave no time out.
// Read ledger.go first, then count.go. Times are milliseconds, and ranges are open on the left.
package ledger
