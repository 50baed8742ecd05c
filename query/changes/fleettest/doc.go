// Package fleettest generates the metrics of a shop on Kubernetes, with an incident whose cause is known.
//
// A fleet has services, a kubelet and a node exporter on each node, kube-state-metrics and a database.
// Its load has a daily rhythm and noise. Pods restart, roll out and scale, and leave stale markers.
// The seed draws the labelling, the time of day, the victims, the strength of the fault and the user's question.
//
// Above: tests, and the program in write. Below: series. It knows nothing of the search that it tests.
// Concurrency: a fleet does not change after New.
// Invariant: the same options give the same fleet.
// Read fleet.go first, then incidents.go and truth.go.
package fleettest
