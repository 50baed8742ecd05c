// Package strict lets Varve's own HTTP routes refuse what they do not understand, and
// gives their pages a next that no client can send back wrongly.
//
// Above: server, which checks each request against the Rule of its route, and the doors,
// which declare rules and decode JSON. Below: nothing.
// Concurrency: a Rule never changes, and the functions keep no state.
//
// Read rule.go first, then json.go and next.go.
package strict
