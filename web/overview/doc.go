// Package overview computes the figures that the front page and varve status share. It reads the series that
// the nodes store of themselves, so any node can tell the writes of all shards.
//
// Above: server. Below: the functions of an Overview.
// Concurrency: Serve may be called together.
package overview
