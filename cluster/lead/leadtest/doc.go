// Package leadtest has a lead.Group whose leader a test chooses.
//
// Above: tests of doors and jobs. Below: cluster/lead.
//
// Concurrency: the methods may be called together, once the fields are set.
//
// Read group.go.
package leadtest
