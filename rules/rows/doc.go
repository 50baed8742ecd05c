// Package rows encodes family A of the keyspace: groups that came through the API, and the
// state of alerts.
//
// Above: rules, and the check of a data folder. Below: kv, kv/keyspace.
// Concurrency: everything may be called together.
// Invariant: a damaged row costs that row.
// Read rows.go first, then scan.go.
package rows
