// Package issuertest runs an OpenID issuer on loopback.
//
// Above: tests. Below: golang-jwt, net/http/httptest.
// Concurrency: everything may be called together.
// Read issuertest.go first.
package issuertest
