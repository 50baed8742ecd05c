// Package fulldisk sends the alerts VarveDiskFull and VarveDiskStalled without a rule. Such a disk does not take the samples
// that a rule would read.
//
// Above: server. Below: Prometheus's type of alerts.
// Concurrency: an Alarm belongs to the goroutine of Run. The methods of Watchdogs may be called together.
package fulldisk
