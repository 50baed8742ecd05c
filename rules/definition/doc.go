// Package definition reads and checks rule groups as people write them: Prometheus's rule
// files, the Operator's PrometheusRules, and single groups as Mimir's ruler API takes them.
//
// Above: rules and its commands. Below: Prometheus's rulefmt, internal/intake, internal/metricsql.
// Concurrency: everything may be called together.
// Read parse.go first, then files.go and check.go. dialect.go decides whether a rule means PromQL or MetricsQL.
package definition
