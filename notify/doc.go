// Package notify sends alerts to every Alertmanager that the section alerting finds,
// with Prometheus's notifier and service discovery.
//
// Promise: Send never waits for the network. Alerts wait until the first Alertmanager
// is found. Each queue holds QueueMax alerts; beyond that the oldest are dropped and
// counted. A failed request is not repeated: rules send their alerts again every minute.
//
// Above: server, which connects rules, this package and the embedded Alertmanager.
// Below: Prometheus's notifier and discovery.
// Concurrency: the methods of a Notifier may be called together.
// Read notifier.go first, then session.go.
package notify
