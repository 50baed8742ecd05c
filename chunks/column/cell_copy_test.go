package column

import (
	"bytes"
	"testing"
)

// copyCell copies the entries that stay, and returns the cell and how many entries it has decoded.
func copyCell(src []byte, times func(i, n int) []int64, stays func(i int) bool) (cell []byte, decoded int, err error) {
	var c CellCopier
	if err := c.Open(src); err != nil {
		return nil, 0, err
	}
	w := NewCellWriter(NewEncoder(Fast))
	for i := range c.Len() {
		if !stays(i) || c.Copy(w, i, c.Series(i), c.Times(i)) {
			continue
		}
		decoded++
		entry, err := c.Decode(i, times(i, c.length(i)))
		if err == nil {
			err = w.Add(entry)
		}
		if err != nil {
			return nil, 0, err
		}
	}
	return w.AppendTo(nil), decoded, nil
}

func TestCellCopy(t *testing.T) {
	for seed := range 20 {
		r := newRand(seed, 18)
		entries := cellEntries(r, 1+seed*8)
		src := writeCell(t, NewCellWriter(NewEncoder(Fast)), entries)
		times := func(i, _ int) []int64 { return entries[i].Timestamps }
		all := func(int) bool { return true }
		if same, decoded, err := copyCell(src, times, all); err != nil || decoded > 0 || !bytes.Equal(same, src) {
			t.Fatalf("seed %d: a whole copy differs, or has decoded %d entries: %v", seed, decoded, err)
		}
		var kept []Entry
		part, _, err := copyCell(src, times, func(i int) bool {
			stays := r.IntN(8) > 0
			if stays {
				kept = append(kept, entries[i])
			}
			return stays
		})
		var reader CellReader
		if err != nil || reader.Open(part, Limits{}) != nil || reader.Len() != len(kept) {
			t.Fatalf("seed %d: %d of %d entries: %v", seed, reader.Len(), len(kept), err)
		}
		for i := range kept {
			checkEntry(t, &reader, i, kept[i])
		}
		src[r.IntN(len(src))] ^= 1
		if _, _, err := copyCell(src, times, all); err == nil {
			t.Fatalf("seed %d: a flipped bit has got a new checksum", seed)
		}
	}
}

func FuzzCellCopy(f *testing.F) {
	src := writeCell(f, NewCellWriter(NewEncoder(Fast)), cellEntries(newRand(1, 18), 8))
	f.Add(src[:len(src)-checksumSize], 1)
	f.Fuzz(func(t *testing.T, body []byte, dropped int) {
		times := func(_, n int) []int64 { return make([]int64, n) }
		cell, _, err := copyCell(AppendChecksum(bytes.Clone(body), 0), times, func(i int) bool { return i != dropped })
		if err == nil && new(CellCopier).Open(cell) != nil {
			t.Error("the copy cannot be opened")
		}
	})
}
