package blob

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/kv"
)

// ChunkBytes is the default size of a chunk.
const ChunkBytes = 1 << 20

// Objects is an object store. An object's address is a URL such as s3://bucket/name.
type Objects interface {
	// Put stores all of content. The object exists whole or not at all.
	Put(ctx context.Context, address, contentType string, content io.Reader) error
	// Get reads length bytes from offset on, or fails with ErrNoObject.
	Get(ctx context.Context, address string, offset, length int64) (io.ReadCloser, error)
	// Remove deletes an object and the parts of its unfinished uploads. It need not exist.
	Remove(ctx context.Context, address string) error
}

// Disk is the store of a single node, which takes chunks without writing them to its log.
type Disk interface {
	kv.Ingester
	kv.SpaceUser
}

// Options tunes a Store; the zero value works.
type Options struct {
	// Disk takes the chunks of large uploads as tables. Without it they go in batches, as
	// they must in a cluster.
	Disk Disk
	// Replicated is that of the store in a cluster, and nil on a single node.
	Replicated kv.Replicated
	// Group tells Run when this node leads. The default is lead.Alone.
	Group lead.Group
	// Objects takes external values; without it they are refused.
	Objects Objects
	// KeepObjects is how long an object outlives its head, for readers on other nodes and for
	// requests that arrive late at the object store. The default is an hour.
	KeepObjects time.Duration
	// Backups keep their objects beyond that time. It is nil if the server makes no backups.
	Backups Backups
	// Hold reports whether no object may be deleted: the original of a restored store may still use it. It may be nil.
	Hold func() bool
	// Head returns the head in the value of a key's row, or nil if that holds a small value.
	// Without it, content stays whose head was lost.
	Head func(value []byte) ([]byte, error)
	// ChunkBytes is the size of new chunks, 4 MiB at most.
	ChunkBytes int

	Now        func() time.Time
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	o.Group = cmp.Or(o.Group, lead.Alone)
	o.KeepObjects = cmp.Or(o.KeepObjects, time.Hour)
	o.ChunkBytes = min(cmp.Or(o.ChunkBytes, ChunkBytes), chunkBytesMax)
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

// Store keeps large values. A node has one for its kv.Store.
type Store struct {
	store   kv.Store
	options Options
	metrics *metrics
	wake    chan struct{} // an upload has failed
	buffers sync.Pool     // of *[]byte with room for a chunk
	commits sync.WaitGroup

	orphans     orphanSearch
	look        backupsLook
	unremoved   atomic.Pointer[[]byte] // the row of the last object whose deletion failed
	keepObjects atomic.Int64           // Options.KeepObjects, as SetKeepObjects has changed it

	mu      sync.Mutex
	closed  bool
	uploads map[id]struct{} // the collector leaves their marks alone
	readers map[*Reader]struct{}
	damaged map[string]bool // rows of the batches in which Retire has met a damaged head
}

// New returns a Store on store, which outlives it.
func New(store kv.Store, options Options) *Store {
	options = options.withDefaults()
	s := &Store{
		store: store, options: options, metrics: newMetrics(options.Registerer), wake: make(chan struct{}, 1),
		uploads: map[id]struct{}{}, readers: map[*Reader]struct{}{},
	}
	s.SetKeepObjects(options.KeepObjects)
	return s
}

// SetKeepObjects replaces Options.KeepObjects for values that are removed from now on.
func (s *Store) SetKeepObjects(d time.Duration) { s.keepObjects.Store(int64(d)) }

// Retire adds to b the removal of the value that head describes. It is called for the batch
// that replaces, deletes or expires the head, once that has the write of the key.
func (s *Store) Retire(b *kv.Batch, head []byte) {
	h, err := ParseHead(head)
	if err != nil {
		s.noteDamage(b) // the collector finds the content by its owner
		return
	}
	b.Delete(ownerKey(h.id))
	s.retireContent(b, h.id, h.Object)
}

// retireContent adds to b the removal of a value's chunks, or of its object if it has an address.
func (s *Store) retireContent(b *kv.Batch, blob id, address string) {
	if address == "" {
		b.DeleteRange(chunkSpan(blob))
	} else {
		s.retireObject(b, blob, address, time.Duration(s.keepObjects.Load()))
	}
}

func (s *Store) retireObject(b *kv.Batch, blob id, address string, after time.Duration) (key []byte) {
	key = retiredKey(s.options.Now().Add(after), blob)
	b.Set(key, encodeAddress(address))
	return key
}

// Close ends all readers and refuses new transfers. It is called before the kv.Store is closed.
func (s *Store) Close() {
	s.mu.Lock()
	readers := s.readers
	s.closed, s.readers = true, nil
	s.mu.Unlock()
	for r := range readers {
		r.stop()
	}
}

// Wait waits for the commits that were begun before Close. They end when the kv.Store answers,
// which in a cluster may be only when its log has stopped.
func (s *Store) Wait() { s.commits.Wait() }

// register runs add under the lock, unless the store is closed.
func (s *Store) register(add func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fmt.Errorf("large values: %w", kv.ErrClosed)
	}
	add()
	return nil
}

func (s *Store) fence() kv.Store {
	if r := s.options.Replicated; r != nil {
		return r.Fence()
	}
	return s.store
}

// takeBuffer returns a buffer of size bytes, which goes back to s.buffers.
func (s *Store) takeBuffer(size int) *[]byte {
	if b, ok := s.buffers.Get().(*[]byte); ok && cap(*b) >= size {
		*b = (*b)[:size]
		return b
	}
	b := make([]byte, size)
	return &b
}
