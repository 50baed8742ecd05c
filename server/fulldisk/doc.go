// Package fulldisk sends the alert VarveDiskFull without a rule. A full disk refuses the samples that a rule would read.
//
// Above: server. Below: Prometheus's type of alerts.
// Concurrency: an Alarm belongs to the goroutine of Run.
package fulldisk
