// Package alertmanager is an embedded Alertmanager. It groups, inhibits, silences and
// routes alerts with the packages of Prometheus's Alertmanager, and serves its API v2.
//
// Promise: alerts, silences and the notification log are rows in the store. A
// notification is sent at least once, and again after a crash only if the receiver's
// answer was not yet stored. A resolved alert stays until every route has delivered it.
// While the store refuses writes, notifications go on from memory.
//
// All tenants share one configuration. Each has its own alerts, silences and log.
// The library reads the process's clock, so tests use testing/synctest.
//
// Above: server. Below: kv, cluster/call, notify/delivery, and Alertmanager's packages.
// Concurrency: the methods of a Service may be called together. Locks are taken in the
// order Service.mu, alertStore.mu, journal.mu.
// Read service.go first, then pipeline.go, which has the steps of one notification.
// templates.go reads and checks templates, and longpages.go keeps messages within their receivers' limits.
// deputy.go has those of a further shard that notifies while the first one is away.
// leaderless.go notifies from a node whose cluster has no leader.
package alertmanager
