// Package ingest receives samples over HTTP: remote write, OTLP, line protocol, CSV and the text formats. It decodes
// a request into a batch and hands the batch to the storage. Then it answers with the status, counts and words that
// the protocol asks for.
//
// Promise: 204, or 200 for OTLP, means that every sample, histogram and exemplar of the request is stored.
// 400 says how much was refused and why, and that a retry is pointless. Senders that read 400 otherwise get 409
// (senders.go). 429 and 5xx ask for a retry, which is harmless. The bytes in flight, the size of a decompressed body
// and the number of waiting requests are bounded. Beyond these bounds a request gets 503 with Retry-After. Only the
// standby of an HA pair gets 202, which promises nothing (offer.go).
//
// The handler of a protocol is called a door, and there are two kinds. Remote write and OTLP read a body whole and
// store it at once (handler.go, otlpdoor.go). Formats of lines read, decode and store a body piece by piece
// (stream.go, lines.go), and differ only in their lineFormat.
//
// A new protocol needs a folder with its decoder, a file that reads its parameters and writes its reply, an entry in
// request.go and a line in routes.go. It shares the limits, decompression, buffers, counts, metrics and log of the others.
//
// A decoder fills a series.Batch without allocating per sample. Remote write recognizes known series by
// their bytes and skips their labels (ADR 0009, ADR 0038). ingest/otlpgrpc turns a gRPC call into an HTTP
// request (ADR 0051).
//
// Above: server, which serves Routes. Below: ingest/remotewrite, otlp, influx, text and csv, and series/jsonl,
// for the formats; series for the batch; kv for the error of a full disk. The storage is an Appender.
// Concurrency: a Handler serves any number of requests at once. No lock is held
// while another is taken or while anything waits.
//
// Read handler.go first, then reply.go, senders.go, stream.go, body.go, gate.go and claim.go. Of the other files:
//
//	room.go          admits large requests while series fill their share of the memory
//	pushdoor.go      takes the pushes of a Pushgateway's clients
//	parts.go         takes a shard's part of a request
//	receive.go       takes samples from another region
//	lost.go          tells server which samples were refused
//	forced.go        sets the labels of extra_label and of credentials, for every protocol
//	forcedmerges.go  reports different series that those labels make equal
//	mixtures.go      reports series that several OpenTelemetry resources write
package ingest
