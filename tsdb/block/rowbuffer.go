package block

import (
	"bytes"
	"context"
	"slices"

	"github.com/varve-db/varve/kv"
)

// RowBuffer is a kv.Ingester that collects tables in memory, so that many small generations
// share one file. The caller bounds what it writes. The zero value is ready.
type RowBuffer struct{ tables []*bufferedTable }

// NewTable implements kv.Ingester.
func (b *RowBuffer) NewTable() (kv.Table, error) { return new(bufferedTable), nil }

// Ingest keeps tables of NewTable for Commit. Their spans must not overlap.
func (b *RowBuffer) Ingest(_ context.Context, tables []kv.Table) error {
	for _, t := range tables {
		if t := t.(*bufferedTable); len(t.rows) > 0 {
			b.tables = append(b.tables, t)
		}
	}
	return nil
}

// IngestApart is Ingest for tables that share their file with no others.
func (b *RowBuffer) IngestApart(ctx context.Context, tables []kv.Table) error {
	for _, t := range tables {
		t.(*bufferedTable).file = len(b.tables) + 1
	}
	return b.Ingest(ctx, tables)
}

// Commit ingests all kept rows into store at once.
func (b *RowBuffer) Commit(ctx context.Context, store kv.Ingester) error {
	slices.SortFunc(b.tables, func(x, y *bufferedTable) int { return bytes.Compare(x.rows[0].key, y.rows[0].key) })
	w := NewWriter(store)
	defer w.Abandon()
	for i, t := range b.tables {
		if i > 0 && t.file != b.tables[i-1].file {
			if err := w.Cut(); err != nil {
				return err
			}
		}
		for _, row := range t.rows {
			if err := w.Set(row.key, row.value); err != nil {
				return err
			}
		}
	}
	tables, err := w.Tables()
	if err != nil {
		return err
	}
	return store.Ingest(ctx, tables)
}

type bufferedRow struct{ key, value []byte }

type bufferedTable struct {
	rows []bufferedRow
	size uint64
	file int // neighbours with the same number share a file
}

func (t *bufferedTable) Set(key, value []byte) error {
	both := slices.Concat(key, value)
	t.rows = append(t.rows, bufferedRow{both[:len(key)], both[len(key):]})
	t.size += uint64(len(both))
	return nil
}

func (t *bufferedTable) Size() uint64  { return t.size }
func (t *bufferedTable) Finish() error { return nil }
func (t *bufferedTable) Abandon()      {}
