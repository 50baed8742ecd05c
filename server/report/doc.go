// Package report makes the one report of health, from what the status routes and the parts of all nodes say.
//
// A check reads routes, and says its findings. The node that a client has reached runs the checks about
// the whole cluster. Every node runs those about itself, and the hooks of its parts.
//
// Equal findings of several nodes merge. server/certs adds the ends of certificates, and server/fulldisk
// pages for a full disk without a rule. Background jobs report their failures through their context
// (ADR 0118).
//
// Above: server and cmd/varve. Below: health, cluster/call, and the types of the status routes.
// Concurrency: a Service serves many requests at once.
// Invariants: a check, hook or node that does not respond in time gives an unknown finding. Each kind has advice.
// Read check.go first, then service.go.
package report
