// Package status describes rule groups and their alerts at one moment, in the JSON of
// Prometheus's API.
//
// Above: rules makes reports, query/api serves them. Below: nothing.
// Concurrency: a report is never changed once it is handed out.
// Read status.go, then merge.go.
package status
