package tsdb

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// With Options.Journal the database notes what its flushes and deletions did. Each replica writes its own rows:
//
//	N "journal"                           ->  journalHead in JSON
//	N "flush"  | time u64 | epoch u64     ->  a list of Span in JSON
//	N "erased" | epoch u64 | hash u64     ->  Erased in JSON
var (
	journalKey   = keyspace.AppendString([]byte{keyspace.Node}, "journal")
	flushPrefix  = keyspace.AppendString([]byte{keyspace.Node}, "flush")
	erasedPrefix = keyspace.AppendString([]byte{keyspace.Node}, "erased")
)

// The journal keeps flushes for journalKept, and drops the older ones each journalPruned. Both are milliseconds.
const (
	journalPruned = 24 * 60 * 60 * 1000
	journalKept   = 30 * journalPruned
)

// journalHead says which flushes the journal has: all from the time From on, up to Epoch.
type journalHead struct {
	From  int64  `json:"from"`
	Epoch uint64 `json:"epoch"`
}

// Span is a range of a tenant's sample times in milliseconds, with both ends.
type Span struct {
	Tenant series.TenantID `json:"tenant"`
	Min    int64           `json:"min"`
	Max    int64           `json:"max"`
}

// Erased is a deletion that took the samples of the epochs before Before.
type Erased struct {
	Deletion
	Before uint64
}

func journalRow(prefix []byte, first, second uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(slices.Clone(prefix), first), second)
}

// journalHead returns a head that promises nothing if the row is missing or damaged.
func (u *upkeep) journalHead() (head journalHead, err error) {
	value, err := u.store.Get(journalKey)
	if err != nil && !errors.Is(err, kv.ErrNotFound) && !unreadable(err) {
		return head, err
	}
	if json.Unmarshal(value, &head) != nil {
		return journalHead{}, nil
	}
	return head, nil
}

// noteFlush stores the times of a flush's samples. It runs before the flush becomes durable.
func (u *upkeep) noteFlush(epoch uint64, done []*part) error {
	if !u.epochs.options.Journal {
		return nil
	}
	head, err := u.journalHead()
	if err != nil {
		return err
	}
	now := u.now().UnixMilli()
	var batch kv.Batch
	batch.UseReserve()
	if head.Epoch < u.flushed.Load() { // Flushes ran without the journal.
		head.From = now
	}
	if head.From < now-journalKept-journalPruned {
		head.From = now - journalKept
		batch.DeleteRange(flushPrefix, journalRow(flushPrefix, uint64(head.From), 0))
	}
	head.Epoch = epoch
	spans := make([]Span, len(done))
	for i, p := range done {
		g := p.into
		last := &g.Flushes[len(g.Flushes)-1]
		spans[i] = Span{g.ID.Tenant, last.MinTime, last.MaxTime}
	}
	row := journalRow(flushPrefix, uint64(now), epoch)
	if err := errors.Join(setJSON(&batch, journalKey, head), setJSON(&batch, row, spans)); err != nil {
		return err
	}
	return u.store.Apply(&batch, kv.Sync)
}

func setJSON(batch *kv.Batch, key []byte, v any) error {
	value, err := json.Marshal(v)
	batch.Set(key, value)
	return err
}

// WrittenSince returns spans that cover all samples of a tenant that were written at a time or later, in
// Unix milliseconds. They may overlap and cover more: all that is stored, where the journal does not reach.
func (u *upkeep) WrittenSince(tenant series.TenantID, at int64) (spans []Span, err error) {
	v, err := u.current.Acquire() // An epoch that this view shows as flushed has its row.
	if err != nil {
		return nil, err
	}
	for _, e := range v.Epochs {
		if lo, hi := e.Range(); !e.Flushed && lo <= hi {
			spans = append(spans, Span{tenant, lo, hi})
		}
	}
	u.current.Release(v)
	flushed := u.flushed.Load()
	head, err := u.journalHead()
	if err != nil {
		return nil, err
	}
	err = u.scanJournal(flushPrefix, uint64(max(at, 0)), func(value []byte) error {
		var all []Span
		err := json.Unmarshal(value, &all)
		spans = append(spans, slices.DeleteFunc(all, func(s Span) bool { return s.Tenant != tenant })...)
		return err
	})
	if err != nil && !unreadable(err) {
		return nil, err
	}
	if err == nil && head.Epoch >= flushed && at > head.From {
		return spans, nil
	}
	stored, err := u.StoredSpan(tenant)
	if stored.Min <= stored.Max {
		spans = append(spans, stored)
	}
	return spans, err
}

// StoredSpan returns the span of a tenant's flushed samples and windows. Min is above Max if it has none.
func (u *upkeep) StoredSpan(tenant series.TenantID) (Span, error) {
	all := Span{tenant, math.MaxInt64, math.MinInt64}
	v, err := u.current.Acquire()
	if err != nil {
		return all, err
	}
	defer u.current.Release(v)
	for _, g := range v.All() {
		if g.ID.Tenant != tenant {
			continue
		}
		for i := range g.Flushes {
			all.Min = min(all.Min, g.Flushes[i].MinTime)
			all.Max = max(all.Max, g.Flushes[i].MaxTime)
		}
	}
	return all, nil
}

// noteErasure stores a deletion that is about to take all flushed epochs, or those before one of a shared log.
func (u *upkeep) noteErasure(d Deletion, before uint64) error {
	if !u.epochs.options.Journal {
		return nil
	}
	if before == 0 {
		before = u.flushed.Load() + 1
	}
	value, err := json.Marshal(Erased{d, before})
	if err != nil {
		return err
	}
	var batch kv.Batch
	batch.UseReserve()
	batch.Set(journalRow(erasedPrefix, before, xxh3.Hash(value)), value)
	return u.store.Apply(&batch, kv.Sync)
}

// Erased returns the deletions that came after an epoch. A reader of that epoch's log finds samples that they took.
func (u *upkeep) Erased(epoch uint64) (all []Erased, err error) {
	err = u.scanJournal(erasedPrefix, epoch+1, func(value []byte) error {
		var e Erased
		err := json.Unmarshal(value, &e)
		for _, selector := range e.Selectors {
			for i, m := range selector {
				if err == nil {
					selector[i], err = labels.NewMatcher(m.Type, m.Name, m.Value)
				}
			}
		}
		all = append(all, e)
		return err
	})
	return all, err
}

// scanJournal visits the rows behind a prefix from a number on. An error of visit is damage.
func (u *upkeep) scanJournal(prefix []byte, from uint64, visit func(value []byte) error) error {
	return kv.Each(u.store, journalRow(prefix, from, 0), keyspace.PrefixEnd(prefix), func(_, value []byte) error {
		if err := visit(value); err != nil {
			return fmt.Errorf("%w: a row of the journal: %w", kv.ErrCorrupt, err)
		}
		return nil
	})
}
