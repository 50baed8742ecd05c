// Package wal codes the records of the log. A record holds rows of one write batch, and
// with it the labels of every series reference that its epoch's log does not have
// yet: an epoch is replayed from its own records alone.
//
// Above: tsdb, which keeps records in the keyspace, orders them and replays them.
// Below: index (references), chunks (histograms) and series.
// Concurrency: an Encoder and a Record belong to one goroutine at a time, as they
// reuse their memory; different ones may be used together. DecodeHeader may always
// be called.
// Invariant: a damaged record costs only what cannot be read of it. Decode reports
// it as ErrCorrupt and keeps all the rest.
// Read record.go: its layout stands above Encoder.
package wal
