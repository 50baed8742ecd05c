package source

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
)

// Bucket returns ranges of objects. It repeats failed requests itself, and gives up within seconds.
type Bucket interface {
	Get(ctx context.Context, name string, offset, length int64) ([]byte, error)
}

// Options are what an Archive needs.
type Options struct {
	// Bucket is nil on a node without archive.to. Its reads of archived days fail.
	Bucket Bucket
	// Dir is the folder for downloads, and CacheBytes returns how much it may hold now.
	Dir        string
	CacheBytes func() int64
	// Memory is charged for the decoded pages that are kept, and for the buffer. It may be nil.
	Memory *memory.Use
	// Local is the node's database. Layers use its lifetimes and caches.
	Local read.Opener
	// Columns adapts a querier to the executor.
	Columns func(*read.Querier) exec.Querier
	// Corrupt, if it is not nil, gets the bytes at an offset of an object that have failed their check in each download.
	Corrupt func(name string, offset int64, content []byte)
}

const (
	decodedBytes = 128 << 20
	// All requests together have at most getsMax downloads under way, of flightBytes in all.
	getsMax     = 64
	flightBytes = 32 << 20
)

// Archive reads the pieces for all queries of a node.
type Archive struct {
	options Options
	files   files
	buffer  *buffer
	decoder piece.Decoder
	decoded *memory.Cache[pageKey, *piece.Page]
	flight  *semaphore.Weighted
	away    atomic.Pointer[error] // the latest error that was about the whole bucket; nil after a download

	mu      sync.Mutex
	objects map[string]*object // by name
}

type pageKey struct {
	object *object
	offset int64
}

// object is what a node knows of an object that a query has met.
type object struct {
	catalog.Object
	id       block.ID // without a tenant
	root     atomic.Pointer[piece.Ref]
	rootPage atomic.Pointer[piece.Page] // has a row for about 100 MB of the object
	turn     *semaphore.Weighted        // to download, so that the panels of a dashboard share their pages
	unlisted atomic.Bool
	presence atomic.Pointer[presence]
}

// numbers counts objects. Their generations get numbers from firstNumber on, which no store reaches.
var numbers atomic.Uint32

const firstNumber = 1 << 31

// Open removes the downloads of an earlier process, and the archive works even if that fails. It loads nothing from the bucket.
func Open(o Options) (*Archive, error) {
	a := &Archive{
		options: o, files: files{dir: o.Dir, limit: o.CacheBytes, of: map[*object][]*file{}}, objects: map[string]*object{},
		decoded: memory.NewCache[pageKey, *piece.Page](decodedBytes), flight: semaphore.NewWeighted(flightBytes),
		buffer: newBuffer(o.Memory),
	}
	a.decoded.ChargeTo(o.Memory)
	return a, a.files.empty()
}

// Close gives back the memory and the disk space of the caches.
func (a *Archive) Close() error {
	a.decoded.ChargeTo(nil)
	a.buffer.account.Close()
	return a.files.empty()
}

// Tidy forgets the objects that are not listed any more, and fits the downloads into their limit.
func (a *Archive) Tidy(listed []catalog.Piece) {
	names := map[string]bool{}
	for _, p := range listed {
		for _, o := range p.Objects {
			names[o.Name] = true
		}
	}
	a.mu.Lock()
	for name, o := range a.objects {
		if !names[name] {
			o.unlisted.Store(true)
			delete(a.objects, name)
		}
	}
	a.mu.Unlock()
	a.decoded.DropFunc(func(key pageKey) bool { return key.object.unlisted.Load() })
	a.files.tidy()
	a.buffer.tidy()
}

// Unused reports whether no query has met a listed object, so that Tidy has nothing to do.
func (a *Archive) Unused() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.objects) == 0 && a.CachedBytes() == 0
}

// CachedBytes returns the disk space of the downloads.
func (a *Archive) CachedBytes() int64 { return a.files.bytes.Load() }

func (a *Archive) object(start int64, listed catalog.Object) *object {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.objects[listed.Name] == nil {
		id := block.ID{Resolution: listed.Resolution, Start: start, Shard: block.RemoteShard, Generation: firstNumber + numbers.Add(1)}
		a.objects[listed.Name] = &object{Object: listed, id: id, turn: semaphore.NewWeighted(1)}
	}
	return a.objects[listed.Name]
}

// span is a range of an object's bytes, without its end.
type span struct{ from, to int64 }

func (s span) size() int64 { return s.to - s.from }

func (s span) includes(other span) bool { return s.from <= other.from && other.to <= s.to }

var errNoBucket = errors.New("archive.to is not set on this node")

// acquire waits for other downloads. If one has found the bucket away meanwhile, it fails too: else the queries of a
// dashboard would each wait for their own timeout, one after another.
func (a *Archive) acquire(ctx context.Context, s *semaphore.Weighted, n int64) error {
	before := a.away.Load()
	if err := s.Acquire(ctx, n); err != nil {
		return err
	}
	if away := a.away.Load(); away != nil && away != before {
		s.Release(n)
		return *away
	}
	return nil
}

// download gets a range from the bucket, and keeps it if there is room.
func (a *Archive) download(ctx context.Context, o *object, s span) ([]byte, error) {
	if a.options.Bucket == nil {
		return nil, errNoBucket
	}
	weight := min(max(s.size(), flightBytes/getsMax), flightBytes)
	if err := a.acquire(ctx, a.flight, weight); err != nil {
		return nil, err
	}
	defer a.flight.Release(weight)
	b, err := a.options.Bucket.Get(ctx, o.Name, s.from, s.size())
	o.notePresence(err)
	if errors.Is(err, bucket.ErrAway) {
		a.away.Store(&err)
	}
	if err != nil {
		return nil, err
	}
	if int64(len(b)) != s.size() {
		return nil, fmt.Errorf("the bucket has returned %d of %d bytes", len(b), s.size())
	}
	a.away.Store(nil)
	a.keep(o, s, b)
	return b, nil
}
