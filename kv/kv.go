// Package kv is the contract of an ordered byte keyspace: point reads, scans,
// atomic batches and snapshots. A wrapper of a Store passes on its Disk. It hides the
// other methods of an Engine, whose writes would bypass the wrapper.
//
// Above: tsdb, the data models and cluster. Below: nothing. pebblekv implements the
// contract on disk, memkv in memory, cluster/strong on several nodes; kvtest checks them.
// Concurrency: the methods of a Store and its Disk may be called together; an Iterator
// and a Batch belong to one goroutine at a time.
// Read kv.go first, then batch.go, disk.go and errors.go.
package kv

import "context"

// Reader reads an ordered keyspace.
type Reader interface {
	// Get returns a copy of the value of key, or ErrNotFound.
	Get(key []byte) ([]byte, error)
	// Scan returns an iterator over the keys in [lower, upper); a nil upper is
	// the end of the keyspace. It is not positioned: SeekGE comes first. It sees
	// the keyspace as it was when Scan returned, until it is closed.
	Scan(lower, upper []byte) (Iterator, error)
}

// Snapshot is a Reader that sees the keyspace at one moment, for all its reads.
type Snapshot interface {
	Reader
	// AppendImmutable appends the value of key to dst without filling a cache. The row must
	// exist, and its key must never have had another value. Upper bounds the keys of later
	// calls. Only one goroutine may call it.
	AppendImmutable(dst, key, upper []byte) ([]byte, error)
	Close() error
}

// Store is an ordered byte keyspace.
type Store interface {
	Reader
	// Apply makes all of batch visible at once or not at all. With Sync it
	// returns after the batch is on stable storage; concurrent calls share one
	// fsync. The batch may be reused afterwards.
	Apply(batch *Batch, durability Durability) error
	// Snapshot pins the present state.
	Snapshot() Snapshot
	// Disk returns this node's storage below the store.
	Disk() Disk
	// Close releases the store. Iterators and snapshots must be closed before.
	Close() error
}

// Replicated coordinates the nodes that write to one Store, one at a time.
type Replicated interface {
	// Fence returns the store for writes that depend on later reads. Its Apply writes nothing
	// and returns ErrNotLeader if another node has led since. An empty batch checks only
	// that: if it succeeds, the reads were current.
	Fence() Store
	// Leads reports whether this node may write, as far as it knows.
	Leads() bool
	// Observe calls observer before each batch that this node applies, and done after it.
	Observe(observer func(*Batch) (done func()))
	// Pace returns a function that a bulk writer calls after each MiB to wait for slow replicas.
	Pace() (wait func())
}

// Durability says when Apply may return.
type Durability bool

// Sync waits for stable storage; NoSync returns once the batch is visible. A
// later Sync makes earlier NoSync batches durable too.
const (
	Sync   Durability = true
	NoSync Durability = false
)

// Iterator walks keys in either direction, which may change at any move. Key and
// Value return memory that is valid until the next move; the caller must not
// change it.
//
// A move returns false at a bound, at an end of the keyspace, and at damage: then
// Err returns the error, and DamageError says where to go on. The iterator is on no
// key then, as before the first seek: Key and Value return nil, Next and Prev return
// false, until a seek finds a key.
type Iterator interface {
	// SeekGE moves to the first key that is at least key, and reports whether
	// there is one inside the bounds.
	SeekGE(key []byte) bool
	// SeekLT moves to the last key that is below key, and reports whether there is
	// one inside the bounds. An empty key is the end of the keyspace.
	SeekLT(key []byte) bool
	// Next moves to the next higher key and reports whether there is one.
	Next() bool
	// Prev moves to the next lower key and reports whether there is one.
	Prev() bool
	Key() []byte
	// Value returns the value. After an error it is nil and Err tells.
	Value() []byte
	// Err returns the error that ended the walk or spoilt a value.
	Err() error
	Close() error
}

// Rebounder is an Iterator that takes new bounds at less cost than a Scan. A wrapper that
// checks each Scan does not offer it.
type Rebounder interface {
	// SetBounds makes the iterator what Scan would have returned for [lower, upper) at its
	// moment. Neither bound is empty.
	SetBounds(lower, upper []byte)
}

// Engine is the Store that owns a node's files.
type Engine interface {
	Store
	Replacer
	Exciser
	Checkpointer
	Mender
}

// Table is a sorted run of new keys that is built apart from the keyspace and
// becomes part of it through Ingest.
type Table interface {
	// Set adds a key, which must be above the last one. The bytes are copied.
	Set(key, value []byte) error
	// Size returns the bytes written so far, about what they take on disk.
	Size() uint64
	// Finish completes the table; only Ingest or Abandon may follow.
	Finish() error
	// Abandon drops the table and its file. After Ingest it does nothing.
	Abandon()
}

// Ingester is a Store that takes prebuilt tables.
type Ingester interface {
	// NewTable starts a table.
	NewTable() (Table, error)
	// Ingest makes finished tables visible and durable, all at once or not at
	// all. Their key ranges must not overlap each other.
	Ingest(ctx context.Context, tables []Table) error
}

// Exciser is a Store that drops a span of keys at a cost that does not grow
// with what lies in it. Open iterators keep seeing the span; snapshots may not.
type Exciser interface {
	// Excise removes the keys in [lower, upper), durably, and not before what was
	// applied with Sync is durable.
	Excise(ctx context.Context, lower, upper []byte) error
}

// Checkpointer is a Store that can be copied consistently while in use.
type Checkpointer interface {
	// Checkpoint writes a store with the present content into dir, a folder on
	// the same file system that must not exist.
	Checkpoint(dir string) error
}

// CacheLimiter is a Store with a cache that can be kept from filling up with what is
// read only once.
type CacheLimiter interface {
	// LimitCache keeps the cache small until release is called, once and before Close.
	LimitCache() (release func())
}
