package document

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
)

const (
	// kindDoors begins the rows of doors. They name no database, so a copy of all goes along with each one.
	kindDoors = 0xFE
	// lanesTogether is through how many lanes a freeze passes at once.
	lanesTogether = 64
)

// Mover moves databases between shards. All rows of a collection travel as they are, after its name. The
// collection keeps its id, and with it its tokens, unless the target has another collection with that id.
type Mover struct {
	store    *Store
	replaces func(arriving, present []byte) bool
}

// Mover returns the unit.Kind of databases. Replaces reports whether a row of a door is newer than another.
func (s *Store) Mover(replaces func(arriving, present []byte) bool) *Mover {
	return &Mover{s, replaces}
}

func spanOf(prefix []byte) unit.Span {
	return unit.Span{Lower: prefix, Upper: keyspace.PrefixEnd(prefix)}
}

func rowsOf(id uint64) unit.Span {
	return spanOf(keyspace.AppendUint64([]byte{keyspace.Documents, kindCollection}, id))
}

// idsOf returns the collections of a database, by the keys of their names.
func idsOf(r kv.Reader, database string) (map[string]uint64, error) {
	ids := map[string]uint64{}
	err := unit.Walk(r, spanOf(nameKey(database+".")), func(key, row []byte) (_ bool, err error) {
		ids[string(key)], err = decodeNumber(row)
		return true, err
	})
	if err != nil {
		return nil, fmt.Errorf("list the collections of %s: %w", database, err)
	}
	return ids, nil
}

// SpansOf returns the rows of a database's collections.
func SpansOf(r kv.Reader, database string) (spans []unit.Span, err error) {
	ids, err := idsOf(r, database)
	for _, id := range ids {
		spans = append(spans, rowsOf(id))
	}
	return spans, err
}

// Open implements unit.Kind.
func (m *Mover) Open(_ context.Context, fence kv.Store, u unit.Unit) (unit.Source, error) {
	rows, err := m.store.options.Units.Copy(fence, unit.CopyHooks{})
	if err != nil {
		return nil, err
	}
	rows.Add(spanOf([]byte{keyspace.Documents, kindDoors}))
	rows.Add(spanOf(departuresOf(u.Name.Name)))
	return &leaving{Copy: rows, store: m.store, fence: fence, database: u.Name.Name}, nil
}

// leaving is a database on its way to another shard.
type leaving struct {
	*unit.Copy
	store    *Store
	fence    kv.Store
	database string
	names    map[string]uint64 // that the target has
	ids      map[uint64]bool
}

// Send implements unit.Source. One frame changes all names, so that the target has no rows without a name.
func (l *leaving) Send(ctx context.Context, send func(frame []byte) error) error {
	names, err := idsOf(l.fence, l.database)
	if err != nil {
		return err
	}
	var frame []byte
	ids := map[uint64]bool{}
	for name, id := range names {
		if l.names[name] != id {
			frame = unit.AppendOp(frame, kv.Op{Key: []byte(name), Value: encodeNumber(id)})
		}
		if !l.ids[id] && !ids[id] {
			l.Add(rowsOf(id))
		}
		ids[id] = true
	}
	for name := range l.names {
		if names[name] == 0 {
			frame = unit.AppendOp(frame, kv.Op{Kind: kv.OpDelete, Key: []byte(name)})
		}
	}
	for id := range l.ids {
		if !ids[id] {
			l.Remove(rowsOf(id))
			frame = unit.AppendOp(frame, kv.Op{Kind: kv.OpDeleteRange, Key: rowKey(id, 0), Value: rowKey(id, math.MaxUint8)})
		}
	}
	l.names = names
	l.ids = ids
	if len(frame) > 0 {
		if err := send(frame); err != nil {
			return err
		}
	}
	return l.Copy.Send(ctx, send)
}

// Pending implements unit.Source. It counts the documents of collections that have just come to the database.
func (l *leaving) Pending() int {
	pending := l.Copy.Pending()
	names, _ := idsOf(l.fence, l.database) // Send fails too.
	for id := range maps.Values(names) {
		if l.ids[id] {
			continue
		}
		row, _ := l.fence.Get(rowKey(id, kindState))
		if s, err := decodeState(row); err == nil {
			pending += int(s.documents + s.bytes/unit.WeightBytes)
		}
	}
	return pending
}

// Freeze implements unit.Source.
func (l *leaving) Freeze(ctx context.Context, mark func() error) error {
	pass := func(lane string) error { return l.store.rows.Update(ctx, lane, func(*txn.Tx) error { return nil }) }
	err := mark()
	if err == nil {
		err = pass(catalogLane)
	}
	if err != nil {
		return err
	}
	names, err := idsOf(l.fence, l.database)
	var lanes errgroup.Group
	lanes.SetLimit(lanesTogether)
	for id := range maps.Values(names) {
		lanes.Go(func() error { return pass(lane(id)) })
	}
	return errors.Join(err, lanes.Wait())
}

// inCatalog runs a transaction of a move, and returns once its fate is known.
func (m *Mover) inCatalog(fence kv.Store, change func(*txn.Tx) error) error {
	return m.store.rows.Update(context.Background(), catalogLane, func(tx *txn.Tx) error {
		if m.store.rows.Replicated() != nil {
			if err := tx.Follows(fence); err != nil {
				return err
			}
		}
		return change(tx)
	})
}

// Receive implements unit.Kind.
func (m *Mover) Receive(fence kv.Store, _ unit.Unit) func(context.Context, []byte) error {
	a := &arriving{Mover: m, ids: map[uint64]uint64{}}
	return func(_ context.Context, frame []byte) error {
		ops, err := unit.DecodeOps(frame)
		if err != nil {
			return err
		}
		return m.inCatalog(fence, func(tx *txn.Tx) error {
			for _, op := range ops {
				if err := a.take(tx, op); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// arriving is a database on its way from another shard.
type arriving struct {
	*Mover
	ids map[uint64]uint64 // here, by those at the source
}

func (a *arriving) take(tx *txn.Tx, op kv.Op) (err error) {
	switch {
	case len(op.Key) < 2:
		return errors.New("a row of a moving database has no kind")
	case string(op.Key) == keyspace.DocumentsExtendedKey: // A shard of release 0.9.0 sends it.
		return nil
	case op.Key[1] == kindDoors:
		return a.takeForDoor(tx, op)
	case op.Key[1] == kindDeparture: // Later ones get higher numbers, whatever this shard's clock says.
		var next uint64
		if next, err = a.store.nextID(tx); err == nil && op.Kind == kv.OpSet {
			tx.Set(lastIDKey, encodeNumber(max(next, departureNumber(op.Key))))
		}
	case op.Key[1] == kindName && op.Kind == kv.OpSet:
		op.Value, err = a.admit(tx, op.Value)
	case op.Key[1] != kindName:
		if op.Key, err = a.renumber(op.Key); err == nil && op.Kind == kv.OpDeleteRange {
			op.Value, err = a.renumber(op.Value)
		}
	}
	if err == nil {
		var b kv.Batch
		unit.AddOp(&b, op)
		tx.Add(&b)
	}
	return err
}

// takeForDoor keeps the newer of two rows. The shard that serves a row's database has the newest, so
// this changes none that a writer here uses.
func (a *arriving) takeForDoor(tx *txn.Tx, op kv.Op) error {
	if op.Kind != kv.OpSet {
		return nil
	}
	present, err := tx.Get(op.Key)
	if errors.Is(err, kv.ErrNotFound) || err == nil && a.replaces(op.Value, present) {
		tx.Set(op.Key, op.Value)
		return nil
	}
	return err
}

// admit returns the row of a name with the collection's id on this shard.
func (a *arriving) admit(tx *txn.Tx, row []byte) ([]byte, error) {
	there, err := decodeNumber(row)
	if err != nil || a.ids[there] != 0 {
		return encodeNumber(a.ids[there]), err
	}
	taken := false
	for _, s := range []unit.Span{rowsOf(there), spanOf(droppedKey(there))} {
		err = errors.Join(err, unit.Walk(tx, s, func(_, _ []byte) (bool, error) { taken = true; return false, nil }))
	}
	next, failed := a.store.nextID(tx)
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	here := there
	if taken {
		here = next
	}
	a.ids[there] = here
	tx.Set(lastIDKey, encodeNumber(max(here, next)))
	tx.Set(rowKey(here, kindState), new(state).encode()) // It reserves the id until the rows come.
	return encodeNumber(here), nil
}

// renumber returns a key of a collection with its id on this shard.
func (a *arriving) renumber(key []byte) ([]byte, error) {
	if len(key) <= prefixBytes || key[1] != kindCollection || a.ids[binary.BigEndian.Uint64(key[2:])] == 0 {
		return nil, fmt.Errorf("the row %.40q of a moving database is of no known collection", key)
	}
	key = bytes.Clone(key)
	binary.BigEndian.PutUint64(key[2:], a.ids[binary.BigEndian.Uint64(key[2:])])
	return key, nil
}

// Clear implements unit.Kind.
func (m *Mover) Clear(_ context.Context, fence kv.Store, u unit.Unit) error {
	return m.inCatalog(fence, func(tx *txn.Tx) error {
		departures := spanOf(departuresOf(u.Name.Name))
		tx.DeleteRange(departures.Lower, departures.Upper)
		names, err := idsOf(tx, u.Name.Name)
		for name, id := range names {
			row, _ := tx.Get(rowKey(id, kindState))
			if last, err := decodeState(row); err == nil {
				tx.Garbage(rowKey(id, kindDocument), int(last.bytes))
			}
			tx.Delete([]byte(name))
			tx.DeleteRange(rowsOf(id).Lower, rowsOf(id).Upper)
		}
		return err
	})
}
