// Package delivery says whether notifications arrive: at the receivers of the embedded Alertmanager,
// and at external Alertmanagers. It judges the part notifications of the health report.
//
// Promise: no text of this package repeats a URL, a setting or a response of a receiver.
// Failures are kept in the memory of the node that notifies, so a new leader counts anew.
//
// Above: alertmanager and notify, which record their attempts; server. Below: health, cluster/call.
// Concurrency: the methods of a Board may be called together. The owner of a State guards it.
// Read state.go first, then board.go.
package delivery
