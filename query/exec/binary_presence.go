package exec

import (
	"math/bits"
	"slices"
	"sort"
)

// presence says at which steps a group has a point. It has only the words with a point, ascending.
type presence []presenceWord

// presenceWord has a bit for each of wordSteps steps. It takes as much memory as a point.
type presenceWord struct {
	first int // a multiple of wordSteps
	bits  uint64
}

const wordSteps = 64

// search returns the position of the word that begins at first, and whether that word is there.
func (p presence) search(first int) (at int, found bool) {
	at = sort.Search(len(p), func(k int) bool { return p[k].first >= first })
	return at, at < len(p) && p[at].first == first
}

// mark adds the points of a row. New words are charged until the query ends. The first word
// is charged with the series.
func (p *presence) mark(q *Query, row *Row) error {
	before := max(len(*p), 1)
	for first := row.First / wordSteps * wordSteps; first < row.End(); first += wordSteps {
		s := row.stretch().overlap(stretch{first, first + wordSteps})
		word := uint64(1)<<s.steps() - 1
		if values := row.Floats[s.from-row.First : s.to-row.First]; present(values) < int64(len(values)) {
			for k, v := range values {
				if IsAbsent(v) && row.Histogram(s.from+k) == nil {
					word &^= 1 << k
				}
			}
		}
		word <<= s.from - first
		if at, found := p.search(first); found {
			(*p)[at].bits |= word
		} else if word != 0 {
			*p = slices.Insert(*p, at, presenceWord{first, word})
		}
	}
	if len(*p) <= before {
		return nil
	}
	return q.holdOverhead(int64(len(*p) - before))
}

// remove takes the points off row at the steps where p is as given.
func (p presence) remove(row *Row, is bool) {
	for first := row.First / wordSteps * wordSteps; first < row.End(); first += wordSteps {
		var word uint64
		if at, found := p.search(first); found {
			word = p[at].bits
		}
		if !is {
			word = ^word
		}
		s := row.stretch().overlap(stretch{first, first + wordSteps})
		all := uint64(1)<<s.steps() - 1
		word = word >> (s.from - first) & all
		if word == all && row.Histograms == nil {
			fillAbsent(row.Floats[s.from-row.First : s.to-row.First])
			continue
		}
		for ; word != 0; word &= word - 1 {
			row.Set(s.from+bits.TrailingZeros64(word), Absent, nil)
		}
	}
	row.dropNoHistograms()
}
