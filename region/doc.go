// Package region connects a node with the other regions.
//
// Every node has a port for the link, and calls the addresses that its settings give each peer. It
// pings each peer every second, and then pulls its hello, to which the other parts add sections. A
// request enters a region at any node, which passes it to the leader that its route needs.
//
// Invariant: a region believes only what its configured addresses answer. A ping returns the region's
// id and a random number for each of its processes. A route that is not Open serves only those
// processes, so a copy of a region that runs beside its source changes nothing.
//
// ADR 0061 says why a region believes only those processes that its addresses name.
//
// Above: server. Below: cluster/call for frames and connections, cluster/wire for TLS.
// Concurrency: a Link and a Board may be used by many goroutines. Nothing is called under their mutexes.
//
// # Requests
//
// Connections speak varve-region/1, with the frames of cluster/call. The only method is "region".
// Its body is the same between regions and, on the way to a leader, between nodes:
//
//	uvarint  length of the head
//	bytes    head, in JSON: from, to, id, process, route, args
//	bytes    body
//
// Read link.go first, then peer.go and serve.go.
package region
