// Package dashboardfile finds the Grafana dashboards in Kubernetes manifests, and returns the JSON of each.
//
// Above: varve import grafana, which sends them one by one, and web/fromgrafana. Below: internal/intake.
// Concurrency: it has no state.
// Invariant: aliases of YAML cannot make the work more than linear in the size of the file.
// Read split.go first.
package dashboardfile
