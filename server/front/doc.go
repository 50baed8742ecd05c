// Package front is what all HTTP routes of a node have in common: the limits of the listener, who the caller is and
// what it may do, and the notation of replies. It knows no part of the node, only a table of routes.
//
// Above: server and server/keys. Below: api, server/auth, server/listener and server/router.
// Concurrency: everything may be called together. The routes and the tenants are swapped atomically, because a
// Handler answers before the store is open.
// Read http.go first, then access.go and protected.go, and passed.go for the requests of other nodes.
package front
