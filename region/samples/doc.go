// Package samples exchanges the samples of a region with its peers, and decides who may have which tenant.
//
// Promise: a sample that a client has written here crosses the link once to each peer that shares its
// tenant. No sample reaches a region that its writer has not named: see region/residency.
//
// Package forward sends each shard's log through this one, and the first shard's leader receives. That
// leader also decides from the hellos who shares a tenant, and stores the decision before anybody acts on
// it. All other nodes fetch it. A node without a recent decision neither sends nor drops anything.
//
// A log record carries its source, so a peer's samples and the results of rules are not passed on
// (ADR 0062).
//
// Above: server. Below: region, region/residency, forward, ingest and kv.
// Concurrency: all methods may be called together. Service.mu is a leaf.
// Read share.go first, then service.go, write.go and hello.go. claims.go is for alerts, names.go for the
// own metrics, overrule.go for removed writers, and older.go for the rows of release 0.3.0.
package samples
