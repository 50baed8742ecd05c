// Package otlpgrpc takes OpenTelemetry's metrics over gRPC, and hands each call to the HTTP door.
//
// The message is not decoded here. Its bytes become the body of an HTTP request, still compressed
// and as a stream. So logins, tenants, limits, forwarding to a leader and shards work as over HTTP.
//
// Above: server, which gives it a listener and the handler of all routes. Below: net/http's HTTP/2.
// Concurrency: calls run together, and a Server runs once.
// Invariant: a call that the door refuses holds no more of its message than a stream's window.
// Read server.go first, then call.go, conn.go and status.go.
package otlpgrpc
