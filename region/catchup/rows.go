package catchup

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// A row is F | kind | names, divided by zero bytes, and holds JSON. All but marks and timetables lie in the first shard.
const (
	kindJob      = 'c' // peer, tenant, "gap" or "history": a job
	kindMark     = 'h' // peer: a mark; no peer, tenant: a pedigreeRow; 1, tenant: a timetable; 2, peer: an untoldRow; nothing: a birth
	kindReader   = 'o' // peer: a reader
	kindDeletion = 'x' // id: a deletion
)

func rowKey(kind byte, names ...string) []byte {
	return append([]byte{keyspace.Forwarding, kind}, strings.Join(names, "\x00")...)
}

// CheckRow reports whether a row of keyspace.Forwarding is one of this package, and why it is damaged.
func CheckRow(key, value []byte) (own bool, err error) {
	if len(key) < 2 {
		return false, nil
	}
	into, own := map[byte]any{kindJob: new(job), kindMark: new(mark), kindReader: new(reader), kindDeletion: new(deletion)}[key[1]]
	if own && json.Unmarshal(value, into) != nil {
		err = fmt.Errorf("%w: the state of another region", kv.ErrCorrupt)
	}
	return own, err
}

// readRow returns nil for a row that is missing or does not decode. Without a mark all is copied again.
func readRow[T any](from kv.Reader, key []byte) (*T, error) {
	value, err := from.Get(key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, err
	}
	row := new(T)
	if json.Unmarshal(value, row) != nil {
		return nil, nil
	}
	return row, nil
}

// writeRow stores a row durably. The deletion lets the batch pass on a full disk.
func writeRow(to kv.Store, key []byte, row any) error {
	value, err := json.Marshal(row)
	if err != nil {
		return err
	}
	var b kv.Batch
	b.UseReserve()
	b.Delete(key)
	b.Set(key, value)
	if err := to.Apply(&b, kv.Sync); err != nil {
		return fmt.Errorf("store the state of another region: %w", err)
	}
	return nil
}

func scanRows[T any](from kv.Reader, kind byte, visit func(T)) error {
	lower := rowKey(kind)
	it, err := from.Scan(lower, keyspace.PrefixEnd(lower))
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.SeekGE(lower); ok; ok = it.Next() {
		var row T
		if err := json.Unmarshal(it.Value(), &row); err != nil {
			return fmt.Errorf("%w: row %q: %w", kv.ErrCorrupt, it.Key(), err)
		}
		visit(row)
	}
	return it.Err()
}

// rowNames returns what follows the kind in the keys of its rows.
func rowNames(from kv.Reader, kind byte) (names []string, err error) {
	lower := rowKey(kind)
	it, err := from.Scan(lower, keyspace.PrefixEnd(lower))
	if err != nil {
		return nil, err
	}
	defer it.Close()
	for ok := it.SeekGE(lower); ok; ok = it.Next() {
		names = append(names, string(it.Key()[len(lower):]))
	}
	return names, it.Err()
}

// load leaves out the deletions that a store has from its time under another region.name. No peer counts
// them for this region, so the digests would differ for ever.
func (t *term) load() error {
	return errors.Join(
		scanRows(t.o.Rows, kindJob, func(j job) { t.jobs[j.jobKey] = j }),
		scanRows(t.o.Rows, kindDeletion, func(d deletion) {
			if slices.Contains(d.Regions, t.o.Link.Name()) {
				t.deletions[d.Tenant] = append(t.deletions[d.Tenant], d)
			}
		}),
		t.loadPedigrees(), t.loadBirth())
}
