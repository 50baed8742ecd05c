package record

import "github.com/varve-db/varve/kv"

// Cache keeps rows of the kv.Store in memory, as hot.Cache does. It sees every write of every
// node, and never returns what the store would not. Its bytes are not changed.
type Cache interface {
	// Get is that of the store.
	Get(row []byte) ([]byte, error)
	// Peek returns a row's value if that needs no read of the store.
	Peek(row []byte) (value []byte, kept bool)
	// Apply is that of store, which may be fenced.
	Apply(store kv.Store, batch *kv.Batch, durability kv.Durability) error
}

// uncached is a Cache that keeps nothing.
type uncached struct{ kv.Reader }

// Peek implements Cache.
func (uncached) Peek([]byte) ([]byte, bool) { return nil, false }

// Apply implements Cache.
func (uncached) Apply(store kv.Store, batch *kv.Batch, durability kv.Durability) error {
	return store.Apply(batch, durability)
}

// get reads a row that w has locked.
func (w *write) get(row []byte) ([]byte, error) {
	if value, read := w.ahead[string(row)]; read {
		if value == nil {
			return nil, kv.ErrNotFound
		}
		return value, nil
	}
	if value, kept := w.options.Cache.Peek(row); kept {
		return value, nil
	}
	return w.store.Get(row)
}

const (
	// aheadRowsMin is from how many rows on a batch reads them together.
	aheadRowsMin = 8
	// aheadBytesMax bounds the values that it holds for that.
	aheadBytesMax = 1 << 20
)

// readAhead reads rows that w has locked, if that is cheaper than one at a time.
func (w *write) readAhead(rows [][]byte) {
	if w.options.GetMany != nil && len(rows) >= aheadRowsMin {
		w.ahead = w.options.GetMany(rows, aheadBytesMax)
	}
}
