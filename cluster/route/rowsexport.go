package route

import "github.com/varve-db/varve/series"

// AppendRows appends the rows of a batch to dst, in the form in which they travel between shards.
func AppendRows(dst []byte, b *series.Batch) []byte {
	e := rowWriter{text: dst}
	for i := range b.Rows {
		e.appendRow(b, i)
	}
	return e.text
}

// DecodeRows adds what AppendRows has written to dst.
func DecodeRows(dst *series.Batch, text []byte) error { return decodeRows(dst, text) }
