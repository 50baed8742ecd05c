// Package unittest runs unit tests of rules, in promtool's file format, through the code that
// evaluates rules in a server.
//
// Above: server/offline, which supplies an empty database for each test. Below: rules,
// rules/definition.
// Concurrency: calls share nothing.
// Read file.go first, then run.go and expect.go.
package unittest
