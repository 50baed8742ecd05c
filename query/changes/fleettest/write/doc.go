// Write saves a fleet that ends now, and prints its question and true answer as JSON.
//
//	go run ./query/changes/fleettest/write pod-throttled 3 fleet.txt
//	varve import text fleet.txt
//
// Above: the browser test. Below: fleettest.
// Concurrency: one goroutine.
package main
