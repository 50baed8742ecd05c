// Package backup copies the files of a store into a repository and back: to a
// folder or a bucket, every file once by its content, each backup whole or not
// there.
//
// A repository holds five kinds of objects:
//
//	objects/ab/abcd...        a file, named by the SHA-256 of its content
//	backups/TIME-ID.json      a backup: which files, of which content
//	backups/abcd....damaged   a mark: that file was read with the wrong content
//	backups/TIME-ID.retired   a mark: a restore without a name passes over that backup
//	locks/HOLDER              a backup or pruning that is running
//
// Files of a store never change once written, so that the next backup uploads
// what is new and names the rest. A backup's own object is written last, after
// all files have been read back; until then there is no backup, however far the
// upload got. In a cluster with several shards a node of each uploads its files,
// and one manifest names them all (parts.go).
//
// A table that the repository has is not read again (tables.go).
//
// A bucket may lose, archive or damage objects later. The next backup uploads those again that it
// needs, and a survey names the backups that stay broken (survey.go).
//
// Beside the store, a backup lists its values in S3 (external.go) and its late writes (later.go).
// A server deletes no value in S3 that a backup lists (needed.go).
// It says whose it is (about.go, lineage.go), so that a restore does not take another store's by chance (choose.go).
// The backups of a related store can prove that this one has missed writes (relatives.go).
// So can its own backups, after its volume was rolled back (rollback.go).
//
// Above: server, which takes the snapshot that is copied and opens what is
// restored. Below: kv, internal/s3client.
// Concurrency: a Repository may be used by several goroutines. Backups into one
// repository may run together; a Lock keeps Prune away from them.
// Read save.go first, then manifest.go and restore.go; job.go has the schedule.
package backup
