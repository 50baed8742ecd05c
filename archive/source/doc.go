// Package source lets queries read the archive.
//
// A querier of this node reads pieces as if they were its own generations (read.Querier.Attach), so it gives the same
// answers by the same shortcuts. Pieces that it cannot take, and all pieces beside a source of several shards, go to
// further queriers, the layers. query/merge joins them.
//
// A page comes from memory, from a file, or from the bucket. Each page that a read lacks starts a round, which fetches
// the next pages of that family of rows for many days at once. So a repeated query plans nothing, and a plan affects
// only speed. Fetched pages wait in the files, or in a buffer in memory if the files are too few (space.go). A query takes
// slots for archived days by the space that it needs, so queries do not push out each other's pages (ADR 0154).
//
// Above: server. Below: archive/piece, archive/catalog, tsdb/read, query and query/merge.
// Concurrency: all is safe for concurrent use. A request takes its slots, its turn to plan, an object's turn, and then
// room for a download. No mutex is held during a download, and no goroutine outlives its call.
// Invariants: the catalog is read after the live querier has its view. A page that cannot be read fails the query.
// Read source.go first, then request.go, plan.go and round.go.
package source
