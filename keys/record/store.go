package record

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
)

// Options tunes a Store; the zero value works.
type Options struct {
	// Now is the clock; the default is time.Now.
	Now func() time.Time
	// Log takes what goes wrong and fails no call; the default drops it.
	Log *slog.Logger
	// Memory takes what writes hold whose callers have left; nil bounds nothing.
	Memory *memory.Use
	// WritesMax bounds the writes that wait for the kv.Store and whose callers may leave;
	// further ones are refused with ErrBusy. The default is 4,096.
	WritesMax int

	// Transactions and Policies are those of the store. Without them no keyspace is declared.
	// A cluster needs Transactions, which fence its writes.
	Transactions *txn.Store
	Policies     *policy.Catalog
	// Units says which keys this shard serves; nil: all.
	Units *unit.Catalog
	// Prepared has the locks and writes of transactions over shards; nil: there are none.
	Prepared Prepared
	// Cache saves reads of single rows, if set.
	Cache Cache
	// GetMany reads the rows of a batch from the kv.Store, if set. An absent row has the value nil.
	// It may leave any row out.
	GetMany func(rows [][]byte, bytesMax int) map[string][]byte
	// Retire adds to a batch what is to happen to a large value that loses its key, if set.
	Retire func(b *kv.Batch, head []byte)
}

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Retire == nil {
		o.Retire = func(*kv.Batch, []byte) {}
	}
	if o.Prepared == nil {
		o.Prepared = nonePrepared{}
	}
	if o.WritesMax <= 0 {
		o.WritesMax = 4096
	}
	return o
}

// Store keeps records in a kv.Store.
type Store struct {
	store      kv.Store
	replicated kv.Replicated // nil on a single node
	options    Options
	locks      locks
	spaces     spaceLocks
	slots      chan struct{} // taken by writes whose callers may leave
	closing    sync.Once

	// Where sweeps resume. What another node, or a clock that was set back, has written
	// before it is removed after the next call of Sweep or SweepRests.
	sweepMu sleep.Mutex
	sweepAt []byte // where the next step of Sweep begins; nil: at the first row
	dueFrom []byte // the same of SweepDue
	round   sweepRound
}

// New returns a Store on store, which outlives it.
func New(store kv.Store, options Options) *Store {
	options = options.withDefaults()
	if options.Cache == nil {
		options.Cache = uncached{store}
	}
	s := &Store{store: store, options: options, spaces: newSpaceLocks(), slots: make(chan struct{}, options.WritesMax)}
	s.sweepMu = make(sleep.Mutex, 1)
	if options.Transactions != nil {
		s.replicated = options.Transactions.Replicated()
	}
	return s
}

// Keyspace is a named set of keys. It need not be created.
type Keyspace struct {
	// prefix is what all its rows begin with: K | keyspace string.
	prefix []byte
	name   string
}

// NewKeyspace returns the keyspace of a name, which has at least one byte.
func NewKeyspace(name []byte) Keyspace {
	return Keyspace{keyspace.AppendString([]byte{keyspace.Generic}, name), string(name)}
}

// Name returns the keyspace's name.
func (k Keyspace) Name() string { return k.name }

// Unit returns the name by which the keyspace is placed on shards.
func (k Keyspace) Unit() placement.Name {
	return placement.Name{Kind: placement.Keyspace, Name: k.name}
}

// row returns the row key of key: K | keyspace string | key bytes.
func (k Keyspace) row(key []byte) []byte {
	return slices.Concat(k.prefix, key)
}

// Get returns the record of a key, or nil when there is none.
func (s *Store) Get(space Keyspace, key []byte) (live *Record, err error) {
	row := space.row(key)
	if err := s.options.Prepared.AwaitWrites(row, false); err != nil {
		return nil, err
	}
	err = s.options.Units.Read(context.Background(), space.Unit(), func(owned *unit.Row) (err error) {
		if err = owned.Key(key); err == nil {
			live, _, err = present(s.options.Cache.Get, row, s.options.Now())
		}
		return err
	})
	return live, err
}

// present returns the record of row, or nil when there is none that has not
// expired. The record that has expired is returned as stale, for its version.
func present(get func([]byte) ([]byte, error), row []byte, now time.Time) (live, stale *Record, err error) {
	stored, err := get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read row: %w", err)
	}
	r, err := decodeRecord(stored)
	if err != nil {
		return nil, nil, err
	}
	if r.expired(now) {
		return nil, &r, nil
	}
	return &r, nil, nil
}
