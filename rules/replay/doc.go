// Package replay tells when alerting rules would have fired, from stored samples. It stores and sends nothing.
// One range query evaluates many rounds of a rule. The recordings that the rule reads are computed first, in memory.
//
// Above: server, which gives it to query/api. Below: rules for templates, rules/definition, and rules/status,
// which has the request, the response and the History that it reads.
// Concurrency: a Replayer's methods may be called together.
// Invariant: an alerting rule sees each of its rounds once, and in order.
// Read replay.go first, then alerting.go and recording.go. The tests of transfer compare it with running groups.
package replay
