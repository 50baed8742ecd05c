package block

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/series"
)

// A labels row of a sealed generation holds the sets of neighbouring series,
// front-coded:
//
//	shared  uvarint  bytes that the set has in common with the one before
//	suffix  uvarint length, then the rest of the set
//
// The key names the last one's ordinal.
type labelRow struct {
	row   []byte
	last  []byte
	count int
}

func (r *labelRow) reset() { r.row, r.last, r.count = r.row[:0], r.last[:0], 0 }

func (r *labelRow) add(ls series.Labels) {
	shared := sharedBytes(ls, r.last)
	r.row = binary.AppendUvarint(r.row, uint64(shared))
	r.row = binary.AppendUvarint(r.row, uint64(len(ls)-shared))
	r.row = append(r.row, ls[shared:]...)
	r.last = append(r.last[:0], ls...)
	r.count++
}

// sharedBytes returns the length of the common prefix of a and b.
func sharedBytes(a, b []byte) (n int) {
	end := min(len(a), len(b))
	for n+64 <= end && string(a[n:n+64]) == string(b[n:n+64]) {
		n += 64
	}
	for ; n+8 <= end; n += 8 {
		if x := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for n < end && a[n] == b[n] {
		n++
	}
	return n
}

// labelRowBytesMax bounds what a set of a row may decode to.
const labelRowBytesMax = 64 << 20

// eachLabels calls visit with the sets of a row, first to last; the set is valid
// until visit returns.
func eachLabels(row, buffer []byte, visit func(i int, ls series.Labels) error) ([]byte, error) {
	f := fields.New(row)
	for i := 0; f.Len() > 0; i++ {
		shared := f.Uvarint()
		suffix := f.Take(f.Uvarint())
		if f.Bad() || shared > uint64(len(buffer)) || len(suffix) > labelRowBytesMax {
			return buffer, fmt.Errorf("%w: labels row, set %d", ErrCorrupt, i)
		}
		buffer = append(buffer[:shared], suffix...)
		if err := visit(i, buffer); err != nil {
			return buffer, err
		}
	}
	return buffer, nil
}

// countLabels returns the number of sets in a row; one that is cut off counts.
func countLabels(row []byte) (n int) {
	for ; len(row) > 0; n++ {
		if len(row) >= 2 && row[0] < 0x80 && row[1] < 0x80 { // as most are
			row = row[min(2+int(row[1]), len(row)):]
			continue
		}
		f := fields.New(row)
		f.Uvarint()
		f.Take(f.Uvarint())
		row = row[len(row)-f.Len():]
	}
	return n
}

// A flush may hold series, and exemplars, that name a label twice, as some exporters
// do: they were written before such labels were refused.

// setAside reports whether a stored series is left out by all who read it. Under the
// first of its labels alone it could be one of the good series, whose samples would mix
// with its own.
func setAside(reason series.Reason) bool { return reason == series.ReasonDuplicateLabel }

// withoutRepeats returns the labels of an exemplar, with the first of those that have
// the same name.
func withoutRepeats(ls series.Labels) series.Labels {
	if reason, _ := ls.Fault(); reason != series.ReasonDuplicateLabel {
		return ls
	}
	var kept series.Labels
	var previous []byte
	for rest := ls; len(rest) > 0; {
		name, _, after, ok := rest.CutPair()
		if !ok {
			return ls
		}
		if previous == nil || !bytes.Equal(name, previous) {
			kept = append(kept, rest[:len(rest)-len(after)]...)
		}
		previous, rest = name, after
	}
	return kept
}
