// Package accesstest has the tests of logins that need whole servers. It has no product code.
//
// Above: nothing. Below: server, and server/auth/issuer/issuertest.
// Concurrency: each test has its own nodes and issuer on loopback.
// Read jwt_test.go first.
package accesstest
