// Package grafana holds the dashboards for Grafana and their provisioning. It has no code that
// the binary uses.
//
// The files in source say what each panel shows. The files in dashboards are generated from
// them by go test ./web/grafana -rewrite. The tests of server ask a live node every expression.
// Read dashboards_test.go first.
package grafana
