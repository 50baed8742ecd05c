// Package regexlimit bounds the regular expressions of a request before they are compiled.
//
// Above: query, rules, alertmanager, server/retain and web/fromgrafana. Below: Prometheus's parser.
// Concurrency: a Budget belongs to one goroutine.
// Invariant: stored texts and configuration files get no Budget, so they keep loading.
// Read steps.go first, which bounds one query, then budget.go, which bounds many texts.
package regexlimit
