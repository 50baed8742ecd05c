package cache

import (
	"encoding/binary"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/query/exec"
)

// An entry as bytes is its head's size, its head, and its values. Numbers are
// varints.

// append appends the entry.
func (e *Entry) append(dst []byte) []byte {
	var size [4]byte
	at := len(dst)
	dst = append(dst, size[:]...)
	dst = binary.AppendUvarint(dst, e.Mark)
	for _, n := range []int64{e.Earliest, e.grid.Start, e.grid.End, e.grid.Step} {
		dst = binary.AppendVarint(dst, n)
	}
	dst = binary.AppendUvarint(dst, uint64(len(e.Notes)))
	for _, note := range e.Notes {
		dst = fields.Append(dst, note)
	}
	dst = binary.AppendUvarint(dst, uint64(len(e.series)))
	for i, s := range e.series {
		dst = binary.AppendUvarint(dst, uint64(len(e.runsOf(i))))
		dropName := uint64(0)
		if s.DropName {
			dropName = 1
		}
		dst = binary.AppendUvarint(dst, uint64(s.Metric.Len())<<1|dropName)
		s.Metric.Range(func(l labels.Label) { dst = fields.Append(fields.Append(dst, l.Name), l.Value) })
	}
	binary.LittleEndian.PutUint32(dst[at:], uint32(len(dst)-at-len(size)))
	return append(dst, e.values...)
}

// readEntry returns the entry that b is, which it keeps; nil if it is none.
func readEntry(b []byte) *Entry {
	if len(b) < 4 {
		return nil
	}
	size := int64(binary.LittleEndian.Uint32(b))
	if size > int64(len(b)-4) {
		return nil
	}
	r := fields.New(b[4 : 4+size])
	all := string(r.Rest()) // one allocation for all texts
	text := func() string {
		n := len(r.Take(r.Uvarint()))
		return all[r.At()-n : r.At()]
	}
	e := &Entry{Mark: r.Uvarint(), Earliest: r.Varint(), values: b[4+size:]}
	e.grid = exec.Grid{Start: r.Varint(), End: r.Varint(), Step: r.Varint()}
	for range r.Count(1) {
		e.Notes = append(e.Notes, text())
	}
	n := r.Count(1)
	e.series = make([]promql.Series, 0, n)
	var builder labels.ScratchBuilder
	e.ends = make([]int, 0, n)
	values := fields.New(e.values)
	for range n {
		if !wholeRuns(values.Take(r.Uvarint())) || values.Bad() {
			return nil
		}
		e.ends = append(e.ends, values.At())
		head := r.Uvarint()
		builder.Reset()
		for i := uint64(0); i < head>>1 && !r.Bad(); i++ {
			builder.Add(text(), text())
		}
		e.series = append(e.series, promql.Series{Metric: builder.Labels(), DropName: head&1 != 0})
	}
	if r.Bad() || e.grid.Step <= 0 || e.grid.End < e.grid.Start || values.Len() > 0 {
		return nil
	}
	return e
}

// wholeRuns reports whether b ends where a run ends.
func wholeRuns(b []byte) bool {
	for len(b) >= runBytes {
		size := runBytes + floatBytes*int64(binary.LittleEndian.Uint32(b[4:]))
		if size > int64(len(b)) {
			return false
		}
		b = b[size:]
	}
	return len(b) == 0
}
