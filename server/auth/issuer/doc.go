// Package issuer verifies the JSON Web Tokens of an identity provider, and keeps its public keys.
//
// Above: server/auth, which gives a token its role. Below: golang-jwt, net/http.
// Concurrency: everything may be called together. A token with a known key never waits for a fetch
// while it is valid.
// Invariant: keys come only from the configured source, never from a place that a token names.
// A failed fetch leaves the last keys in force.
// Read token.go first, then issuer.go, source.go, keys.go and claims.go.
package issuer
