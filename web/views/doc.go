// Package views keeps the saved views of the web UI: named sets of panels with their time range and variables.
//
// Above: server, which serves them below /api/v1/views. Below: kv.
// Concurrency: all methods may run together. Edits take turns.
// Invariant: an edit judges the version that all earlier edits have left, also unconfirmed ones.
// Read view.go first, then store.go.
package views
