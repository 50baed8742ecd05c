// Package bucket reaches the objects of the archive, by their names below a prefix in S3 or below a directory (ADR 0155).
//
// Above: the other packages of archive. Below: internal/s3client.
// Concurrency: a Bucket may be used by several goroutines.
// Invariants: it cannot remove an object. Put succeeds only after the bucket has returned the object intact.
// Get gives up within seconds, because a query waits for it.
// A directory that is missing, empty or hanging gives ErrAway, and never ErrMissing.
// Read bucket.go first, then s3.go or directory.go.
package bucket
