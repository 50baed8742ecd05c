package record

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/kv"
)

// Action is what an operation does with its key.
type Action uint8

// The actions.
const (
	// Check writes nothing: its condition decides about others.
	Check Action = iota
	// Put writes a value.
	Put
	// Delete removes the key, which need not exist.
	Delete
	// Read returns the record of the key.
	Read
	// ReadPrefix returns the records whose keys begin with Key, and a tag of them all.
	ReadPrefix
	// CheckPrefix writes nothing. Its condition is about that tag.
	CheckPrefix
)

// Forever is the lifetime of a value that never expires.
const Forever time.Duration = -1

// Operation is a step on one key, which happens if its condition holds.
type Operation struct {
	Action Action
	Space  Keyspace
	Key    []byte
	If     Condition
	// Slots limits ReadPrefix and CheckPrefix to one part of a split keyspace; nil is all of it.
	// JoinPrefix then checks the condition.
	Slots *placement.Set

	// Value is what Put writes.
	Value []byte
	// Lifetime is after what time the value expires; 0 means that of the policy, or never.
	// Forever overrides the policy.
	Lifetime time.Duration
	// Reference says that Value is the head of a large value.
	Reference bool
	// ContentType is as in Record.
	ContentType string
	// With adds rows of the caller to the same batch, once the condition holds. Its error
	// refuses the write.
	With func(kv.Reader, *kv.Batch) error
}

// Result says what an operation found and did.
type Result struct {
	// Existed reports that there was a record.
	Existed bool
	// Tag is that of the record which Put wrote, or of the records under a prefix.
	Tag string
	// Rows are what Read and ReadPrefix found.
	Rows []Row
	// Sums stand for the records of a part of a prefix, which has no Tag.
	Sums []Sum
}

// Write carries out one operation. It is on stable storage when Write returns. When ctx
// ends before, the error is ErrBusy, or ErrUnknown if the write goes on.
func (s *Store) Write(ctx context.Context, o *Operation) (result Result, err error) {
	err = s.options.Units.Await(ctx, func() (err error) {
		result, err = s.writeOne(ctx, o)
		return err
	})
	return result, err
}

func (s *Store) writeOne(ctx context.Context, o *Operation) (Result, error) {
	row := o.Space.row(o.Key)
	w, err := s.begin(ctx, [][]byte{row}, nil)
	if err != nil {
		return Result{}, err
	}
	defer w.end()
	result, err := w.add(row, o)
	if err != nil {
		return Result{}, s.refuse(ctx, w, err)
	}
	if err := s.commit(ctx, w, kv.Sync); err != nil {
		if o.Action == Delete {
			return Result{}, fmt.Errorf("delete row: %w", err)
		}
		return Result{}, fmt.Errorf("write row: %w", err)
	}
	return result, nil
}

// Batch is operations that happen together or not at all. All conditions are checked
// against the state before it.
type Batch struct {
	// Reading is told how many bytes the batch has read so far, if set. Its error ends the batch.
	Reading func(bytes int) error

	operations []Operation
	rows       [][]byte
	whole      []Keyspace     // in which a prefix is read
	writers    map[string]int // by row
}

// NewBatch returns an empty batch with room for so many operations.
func NewBatch(operations int) *Batch {
	return &Batch{
		operations: make([]Operation, 0, operations),
		rows:       make([][]byte, 0, operations),
		writers:    make(map[string]int, operations),
	}
}

// Add adds an operation, unless another one writes the same key: that is a RepeatedError.
func (b *Batch) Add(o Operation) error {
	row := o.Space.row(o.Key)
	switch o.Action {
	case ReadPrefix, CheckPrefix:
		b.whole = append(b.whole, o.Space)
	case Put, Delete:
		if first, twice := b.writers[string(row)]; twice {
			return &RepeatedError{First: first}
		}
		b.writers[string(row)] = len(b.operations)
	}
	b.operations = append(b.operations, o)
	b.rows = append(b.rows, row)
	return nil
}

// Operations returns the operations in order.
func (b *Batch) Operations() []Operation { return b.operations }

// WriteBatch carries out b as Write does one operation, and returns a result for each. An
// OperationError says which operation kept it from happening.
func (s *Store) WriteBatch(ctx context.Context, b *Batch) (results []Result, err error) {
	err = s.options.Units.Await(ctx, func() (err error) {
		results, err = s.writeBatch(ctx, b)
		return err
	})
	return results, err
}

func (s *Store) writeBatch(ctx context.Context, b *Batch) ([]Result, error) {
	w, err := s.begin(ctx, b.rows, b.whole)
	if err != nil {
		return nil, err
	}
	defer w.end()
	results, err := s.judge(ctx, w, b)
	if err != nil {
		return nil, err
	}
	if err := s.commit(ctx, w, kv.Sync); err != nil {
		return nil, fmt.Errorf("write batch: %w", err)
	}
	return results, nil
}

// judge adds the operations of b to w, which has their locks.
func (s *Store) judge(ctx context.Context, w *write, b *Batch) (results []Result, err error) {
	w.reading = b.Reading
	w.readAhead(b.rows)
	defer clear(w.ahead) // The old values need not wait for the fsync.
	w.batch.Grow(len(b.writers))
	w.left = slices.Grow(w.left, len(b.writers))
	results = make([]Result, len(b.operations))
	for i := range b.operations {
		if results[i], err = w.add(b.rows[i], &b.operations[i]); err != nil {
			return nil, s.refuse(ctx, w, &OperationError{i, err})
		}
	}
	return results, nil
}

// add checks an operation's condition and adds what it writes. The row is locked.
func (w *write) add(row []byte, o *Operation) (Result, error) {
	p, _, err := w.options.Policies.Get(o.Space.name)
	if err != nil {
		return Result{}, err
	}
	if p.Engine != policy.Disk {
		return Result{}, fmt.Errorf("%w: the keyspace has just got engine %s", ErrBusy, p.Engine)
	}
	owned := w.options.Units.Get(o.Space.Unit())
	if o.Action == ReadPrefix || o.Action == CheckPrefix {
		if err := owned.Slots(o.prefixSlots()); err != nil {
			return Result{}, err
		}
		return w.readPrefix(row, o)
	}
	if err := owned.Key(o.Key); err != nil {
		return Result{}, err
	}
	before, stale, err := present(w.get, row, w.now)
	if err == nil {
		err = o.If.Check(before)
	}
	if err == nil && o.With != nil {
		err = o.With(w.store, &w.batch)
	}
	if err != nil {
		return Result{}, err
	}
	result := Result{Existed: before != nil}
	old := before
	if old == nil {
		old = stale
	}
	switch o.Action {
	case Read:
		if before != nil {
			result.Rows = []Row{{o.Key, *before}}
			return result, w.countRead(len(before.Payload))
		}
	case Put:
		after := old.next(o.Value, expiryAt(w.now, cmp.Or(o.Lifetime, time.Duration(p.TTL))), w.now)
		after.Reference, after.ContentType = o.Reference, o.ContentType
		setRow(&w.batch, row, after)
		w.changed(row, old, &after, Written)
		result.Tag = after.Tag()
	case Delete:
		if old != nil {
			deleteRow(&w.batch, row, old)
			w.changed(row, old, nil, Deleted)
		}
	}
	return result, nil
}

func expiryAt(now time.Time, lifetime time.Duration) int64 {
	if lifetime == 0 || lifetime == Forever {
		return 0
	}
	return now.Add(lifetime).UnixMilli()
}
