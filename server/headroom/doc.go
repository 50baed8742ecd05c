// Package headroom keeps imports from taking the disk space of live writes.
//
//  1. An import asks how many bytes it may still write. The fullest node of all shards decides.
//  2. With none left it pauses, and asks for space once a second. At each question all nodes compact the imported days.
//  3. If the days that are due for the archive then take more space than is left, they are uploaded in haste.
//     Each node also checks that unasked, since not all writers of history ask.
//
// The import pauses, and the server refuses nothing: a refusal would have to tell history from a sender that catches up.
// The pause also lets all replicas compact the same samples, so one upload serves them all.
//
// Above: server. Below: archive, cluster/call, retention, tsdb. transfer/pace.go is the client.
// Concurrency: one goroutine runs a Node. Any may ask it.
// Read node.go first, then ask.go and status.go.
package headroom
