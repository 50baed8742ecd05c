package keymove

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// A shard records a loss before it serves the keys, and keeps the record until the operator accepts the loss.
// A move takes the record along. It is a row of a kind of its own, which has the slots of an absent row.
//
// The first shard cannot list what it has lost by a reset or a restore, since it had all that the map does
// not name. It records that in a row of the family Node.

const lostKind placement.Kind = "lost"

// FirstShard stands for all keys and documents on the first shard.
var FirstShard = placement.Name{Kind: "shard", Name: "1"}

// setBackKey holds Unix milliseconds: u64, big-endian.
var setBackKey = keyspace.AppendString([]byte{keyspace.Node}, "keys-set-back")

// SetBack adds to a batch that a store was reset or restored. No other member has its history yet.
func SetBack(b *kv.Batch, now time.Time) {
	b.Set(setBackKey, binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli())))
}

// HasKeys reports whether a store has any keys or documents. It is true in doubt.
func HasKeys(store kv.Scanner) bool {
	families := []byte{keyspace.Generic, keyspace.Documents, keyspace.Structures, keyspace.Revisions, keyspace.Policies}
	return slices.ContainsFunc(families, func(family byte) bool {
		found, err := kv.Any(store, []byte{family}, []byte{family + 1})
		return found || err != nil
	})
}

// Alone returns the Mover of a single node. Only its methods for losses work.
func Alone(rows kv.Store) *Mover {
	v := &Mover{o: Options{Rows: rows}}
	v.losses.Store(&losses{since: map[placement.Name]time.Time{}})
	return v
}

// losses are those of the shard's rows, until changed is closed.
type losses struct {
	since   map[placement.Name]time.Time
	changed <-chan struct{}
}

func (v *Mover) lostRows() map[placement.Name]time.Time {
	if last := v.losses.Load(); last != nil && !sleep.Ended(last.changed) {
		return last.since
	}
	rows, changed, _ := v.o.Units.Rows() // Each request for keys reports the error.
	since := map[placement.Name]time.Time{}
	for name, row := range rows {
		if name.Kind == lostKind && !row.Lost.IsZero() {
			kind, rest, _ := strings.Cut(name.Name, "/")
			since[placement.Name{Kind: placement.Kind(kind), Name: rest}] = row.Lost
		}
	}
	v.losses.Store(&losses{since, changed})
	return since
}

// setBack returns the time of the row, or zero. Only a start and NoteDamage write it.
func (v *Mover) setBack() (at time.Time) {
	if v.current.Load() && !v.damaged.Load() || v.o.Rows == nil || !v.o.Directory.InFirstShard() {
		return at
	}
	row, err := v.o.Rows.Get(setBackKey)
	if len(row) == 8 {
		return time.UnixMilli(int64(binary.BigEndian.Uint64(row))).UTC()
	}
	v.current.Store(errors.Is(err, kv.ErrNotFound))
	return at
}

// NoteDamage records a loss of any keys of a single node, unless it has that record.
func (v *Mover) NoteDamage(now time.Time) error {
	v.damaged.Store(true)
	if !v.setBack().IsZero() {
		return nil
	}
	var b kv.Batch
	SetBack(&b, now)
	b.UseReserve()
	return v.o.Rows.Apply(&b, kv.Sync)
}

// HasLosses reports whether Losses has any. Without one it neither allocates nor reads the store.
func (v *Mover) HasLosses() bool {
	return len(v.lostRows()) > 0 || !v.setBack().IsZero() || !v.copiedAt().IsZero()
}

// Losses returns the losses on this shard that nobody has accepted, each with its time.
func (v *Mover) Losses() map[placement.Name]time.Time {
	all := maps.Clone(v.lostRows())
	if at := cmp.Or(v.setBack(), v.copiedAt()); !at.IsZero() {
		all[v.wholeShard()] = at
	}
	return all
}

// LostAt returns the time of such a loss that may concern a name, or zero.
func (v *Mover) LostAt(name placement.Name) time.Time {
	return cmp.Or(v.RestoredAt(name), v.copiedAt())
}

// RestoredAt is LostAt without the loss that only a copied folder suggests.
func (v *Mover) RestoredAt(name placement.Name) time.Time {
	if at, lost := v.lostRows()[name]; lost {
		return at
	}
	return v.setBack()
}

// Accept removes the record of a loss. A single node passes no fence.
func (v *Mover) Accept(fence kv.Store, name placement.Name) error {
	if name != v.wholeShard() {
		return v.storeLoss(fence, name, time.Time{})
	}
	if fence == nil {
		fence = v.o.Rows
	}
	var restored, copied kv.Batch
	restored.Delete(setBackKey)
	copied.Delete(copiedKey)
	return errors.Join(v.o.Rows.Apply(&restored, kv.Sync), fence.Apply(&copied, kv.Sync))
}

// noteLoss records a loss, unless its time is zero or the name has one.
func (v *Mover) noteLoss(fence kv.Store, name placement.Name, at time.Time) error {
	if _, known := v.lostRows()[name]; known || at.IsZero() {
		return nil
	}
	return v.storeLoss(fence, name, at.UTC())
}

func (v *Mover) storeLoss(fence kv.Store, name placement.Name, at time.Time) error {
	row := unit.Row{Lost: at}
	if v.o.Directory.InFirstShard() {
		row.Owned = placement.Everything
	}
	return v.o.Units.Store(fence, placement.Name{Kind: lostKind, Name: string(name.Kind) + "/" + name.Name}, row)
}
