package read

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// SelectNeeded is SelectColumns for a reader that looks only at the labels with some names, which
// ascend. The series keep the order of their whole sets. In a large selection one label stands for
// all others, so two sets are equal after the loss of a needed label only if the whole sets are.
func (q *Querier) SelectNeeded(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, names []string) (*ColumnSet, error) {
	mint, maxt = max(mint, q.mint), min(maxt, q.maxt)
	selected, err := q.selectFirst(ctx, mint, maxt, ms, listing{needed: names})
	if err != nil {
		return nil, err
	}
	s := q.columnSet(ctx, mint, maxt)
	s.entries = selected.entries
	return s, nil
}

// labelCutter makes the label sets of SelectNeeded. Without names it leaves them whole.
type labelCutter struct {
	names          []string
	needed, others []byte
	// skipped is how many bytes the last set had before its first needed label. They begin others.
	skipped int
}

// cut returns the needed labels of a set, and a hash of the others. The result is valid until the next call.
func (c *labelCutter) cut(ls labels.Labels) labels.Labels {
	if c.names == nil {
		return ls
	}
	text, names := textOf(ls), c.names
	// Neighbours mostly begin alike, so their first labels need no second look.
	if len(text) < c.skipped || text[:c.skipped] != string(c.others[:c.skipped]) {
		c.skipped = 0
	}
	c.needed, c.others = c.needed[:0], c.others[:c.skipped]
	sorted := c.skipped // The bytes before lie in needed or in others.
	for at := sorted; at < len(text) && len(names) > 0; {
		from, to := stringAt(text, at)
		name := text[from:to]
		_, end := stringAt(text, to)
		if names = namesFrom(names, name); len(names) > 0 && names[0] == name {
			if len(c.needed) == 0 {
				c.skipped = at
			}
			c.others = append(c.others, text[sorted:at]...)
			c.needed = append(c.needed, text[at:end]...)
			sorted, names = end, names[1:]
		}
		at = end
	}
	c.others = append(c.others, text[sorted:]...)
	const hashBytes = 8
	c.needed = append(append(append(c.needed, byte(len(series.OthersLabel))), series.OthersLabel...), hashBytes)
	c.needed = binary.LittleEndian.AppendUint64(c.needed, xxh3.Hash(c.others))
	return labelsIn(c.needed)
}

// namesFrom returns those of some sorted names that are not below name.
func namesFrom(names []string, name string) []string {
	if first := names[0]; first != "" && first[0] > name[0] || first == name { // That decides for most labels.
		return names
	}
	below, _ := slices.BinarySearch(names, name)
	return names[below:]
}
