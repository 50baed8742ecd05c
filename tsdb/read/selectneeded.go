package read

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// A query such as sum by (namespace) (rate(x[5m])) looks at few labels of each series. This file drops the other labels
// from a large selection, which saves most of its memory. A hash of the dropped labels takes their place, in the label
// series.OthersLabel. So two series still differ, also after rate has removed their metric names.

// SelectNeeded is SelectColumns for a query that looks only at the labels with some names, which must be sorted.
// The series keep the order of their whole label sets. A small selection keeps all labels.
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

// labelCutter shortens label sets for SelectNeeded, so that a wide aggregation does not keep all labels of all series.
// Without names it leaves the sets whole.
type labelCutter struct {
	names          []string
	needed, others []byte // the two kinds of labels of the last set

	// The buckets of a histogram are neighbours, and agree in all labels before le. So the cutter remembers that
	// beginning of a set, and how far it had come at its end.
	beginning            []byte
	neededEnd, othersEnd int
	namesLeft            []string
}

// cut returns the needed labels of a set, and a hash of the others. The result is valid until the next call.
// It works on the string that a labels.Labels is: names and values by turns, each behind its length.
func (c *labelCutter) cut(ls labels.Labels) labels.Labels {
	if c.names == nil {
		return ls
	}
	text := textOf(ls)
	resumes := len(c.beginning) > 0 && len(text) >= len(c.beginning) && text[:len(c.beginning)] == string(c.beginning)
	if !resumes {
		c.beginning, c.neededEnd, c.othersEnd, c.namesLeft = c.beginning[:0], 0, 0, c.names
	}
	names := c.namesLeft
	c.needed, c.others = c.needed[:c.neededEnd], c.others[:c.othersEnd]
	copied := len(c.beginning) // The bytes before lie in needed or in others.
	for at := copied; at < len(text) && len(names) > 0; {
		from, to := stringAt(text, at)
		name := text[from:to]
		if !resumes && name == labels.BucketLabel {
			c.others, copied = append(c.others, text[copied:at]...), at
			c.beginning = append(c.beginning, text[:at]...)
			c.neededEnd, c.othersEnd, c.namesLeft = len(c.needed), len(c.others), names
		}
		_, end := stringAt(text, to)
		if names = namesFrom(names, name); len(names) > 0 && names[0] == name {
			c.others = append(c.others, text[copied:at]...)
			c.needed = append(c.needed, text[at:end]...)
			copied, names = end, names[1:]
		}
		at = end
	}
	c.others = append(c.others, text[copied:]...)
	const hashBytes = 8
	c.needed = append(append(append(c.needed, byte(len(series.OthersLabel))), series.OthersLabel...), hashBytes)
	c.needed = binary.LittleEndian.AppendUint64(c.needed, xxh3.Hash(c.others))
	return labelsIn(c.needed)
}

// namesFrom returns those of some sorted names that are not below name.
func namesFrom(names []string, name string) []string {
	if first := names[0]; first != "" && first[0] > name[0] || first == name { // For most labels, that saves the search.
		return names
	}
	below, _ := slices.BinarySearch(names, name)
	return names[below:]
}
