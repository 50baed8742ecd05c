// Package operator translates one ServiceMonitor, PodMonitor or PrometheusRule of the Prometheus
// Operator into scrape jobs or a rule file. It does no I/O, and links no client of Kubernetes.
//
// Promise: a job gives its targets the URLs, labels, intervals and limits that the Operator's job
// gives them. An object is translated whole, or refused by the name of a field. An object that is
// not trusted is confined to its namespace, provided that the caller asks Job.Guard and Result.Fits.
//
// Above: the server's watch of these objects. Below: Prometheus's config and relabel, internal/regexlimit.
// Concurrency: everything may be called together. Translate does not keep or change its arguments.
// Read translate.go first, then job.go and steps.go (with selector.go), which build a job, and rules.go.
// confine.go and growth.go have the guards of a job. explain.go says why a job has no target.
// spec.go lists the supported fields, and decode.go refuses the others.
//
// The module e2e/operator runs the Operator's own generator, and writes testdata/oracle.json.zst.
package operator
