// Package status describes rule groups and their alerts at one moment, in the JSON of
// Prometheus's API. It also has the request and the response of a replay.
//
// Above: rules and rules/replay make reports, query/api serves them, and transfer reads them. Below: gap.
// Concurrency: a report is never changed once it is handed out.
// Read status.go, then merge.go.
package status
