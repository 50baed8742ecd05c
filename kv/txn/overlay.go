package txn

import "github.com/varve-db/varve/kv"

// Overlay is a kv.Store that reads from below and keeps its own writes in memory. It belongs
// to one goroutine.
type Overlay struct{ tx Tx }

// NewOverlay returns an Overlay without writes.
func NewOverlay(below kv.Reader) *Overlay { return &Overlay{Tx{store: below, disk: kv.NoDisk{}}} }

// Tx returns a transaction that reads and writes the Overlay.
func (o *Overlay) Tx() *Tx { return &o.tx }

// Batch returns the last write of each key, in the order of the keys.
func (o *Overlay) Batch() *kv.Batch { return o.tx.writes.batch() }

// Get implements kv.Reader.
func (o *Overlay) Get(key []byte) ([]byte, error) { return o.tx.Get(key) }

// Scan implements kv.Reader.
func (o *Overlay) Scan(lower, upper []byte) (kv.Iterator, error) { return o.tx.Scan(lower, upper) }

// Apply implements kv.Store.
func (o *Overlay) Apply(b *kv.Batch, _ kv.Durability) error {
	o.tx.Add(b)
	return nil
}

// Snapshot implements kv.Store.
func (o *Overlay) Snapshot() kv.Snapshot {
	return &Overlay{Tx{store: o.tx.store, writes: o.tx.writes.clone()}}
}

// AppendImmutable implements kv.Snapshot.
func (o *Overlay) AppendImmutable(dst, key, _ []byte) ([]byte, error) {
	value, err := o.Get(key)
	return append(dst, value...), err
}

// Disk implements kv.Store. The writes of an Overlay reach no disk.
func (*Overlay) Disk() kv.Disk { return kv.NoDisk{} }

// Close implements kv.Store. It leaves the reader below open.
func (*Overlay) Close() error { return nil }

// Size returns the bytes of all writes so far.
func (o *Overlay) Size() int { return o.tx.size }
