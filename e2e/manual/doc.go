// Package manual runs the examples of the README and of each guide, in order, on an empty
// server, and compares what they print with what the page shows.
//
// Each page gets a folder, a shell, and namespaces for the network and for processes. So its
// examples run as typed, with the default ports, and reach no other host.
// Other tests follow the links of the manual, and those that the program prints.
// README.md says how to write an example.
//
// Read page_test.go first, then shell_test.go.
package manual
