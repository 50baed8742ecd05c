package block

import (
	"bytes"
	"cmp"
	"fmt"
	"math"

	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// pairBytes is what a pair takes in a sealIndex, besides its text and its packed runs.
const pairBytes = 136

// sealIndex collects the postings of a sealed generation. When its map is full, it empties the map
// into a sorter. The sorter is stable, so the pieces of a pair come back in the order of their ordinals.
type sealIndex struct {
	byPair   map[string]*pairRuns
	pairs    []*pairRuns // in the order of their first series, in which many are sorted already
	previous []*pairRuns // of the last series; its neighbour has most of them too
	bytes    int
	bytesMax int
	step     func() error  // see SealWriter.Within
	sorter   *spill.Sorter // keys are those of the rows, between the family and the flush
}

// pairRuns is the series that have an encoded label pair.
type pairRuns struct {
	pair string
	// next took this pair's place in the following series. Each metric has its targets in the same
	// order, so it mostly does that again.
	next *pairRuns
	runs
}

// begins reports whether ls begins with the pair. P may be nil.
func (p *pairRuns) begins(ls series.Labels) bool {
	return p != nil && len(ls) >= len(p.pair) && string(ls[:len(p.pair)]) == p.pair
}

// addSeries adds a series to the postings of its labels. Ordinals must ascend.
func (x *sealIndex) addSeries(ordinal uint32, ls series.Labels) error {
	for i := 0; len(ls) > 0; i++ {
		if i == len(x.previous) {
			x.previous = append(x.previous, nil)
		}
		p := x.previous[i]
		switch {
		case p.begins(ls):
		case p != nil && p.next.begins(ls):
			p = p.next
			x.previous[i] = p
		default:
			_, _, rest, ok := ls.CutPair()
			if !ok {
				return fmt.Errorf("labels of series %d: %w", ordinal, ErrCorrupt)
			}
			p = x.runsOf(ls[:len(ls)-len(rest)])
			if last := x.previous[i]; last != nil {
				last.next = p
			}
			x.previous[i] = p
		}
		before := cap(p.packed)
		p.add(ordinal)
		x.bytes += cap(p.packed) - before
		ls = ls[len(p.pair):]
	}
	if x.bytes > x.bytesMax {
		return x.spill()
	}
	return nil
}

func (x *sealIndex) runsOf(pair []byte) *pairRuns {
	p := x.byPair[string(pair)]
	if p == nil {
		p = &pairRuns{pair: string(pair)}
		x.byPair[p.pair] = p
		x.pairs = append(x.pairs, p)
		x.bytes += len(pair) + pairBytes
	}
	return p
}

// spill moves all postings from the map to the sorter.
func (x *sealIndex) spill() error {
	clear(x.byPair)
	clear(x.previous)
	var pair, key, row []byte
	for i, p := range x.pairs {
		x.pairs[i] = nil
		p.next = nil
		pair = append(pair[:0], p.pair...)
		name, value, _, _ := series.Labels(pair).CutPair()
		key = keyspace.AppendString(keyspace.AppendString(key[:0], name), value)
		row = p.appendRuns(row[:0])
		if err := x.sorter.Add(key, row); err != nil {
			return fmt.Errorf("sort postings: %w", err)
		}
	}
	x.pairs = x.pairs[:0]
	x.bytes = 0
	return nil
}

// eachRow visits the postings of all pairs in the order of their keys. No addSeries may follow.
func (x *sealIndex) eachRow(visit func(key, row []byte) error) error {
	if err := x.spill(); err != nil {
		return err
	}
	x.byPair, x.pairs = nil, nil
	var joined postingsRow
	var pair, row []byte
	key, piece, err := x.sorter.Next()
	for key != nil {
		pair = append(pair[:0], key...)
		for ; bytes.Equal(key, pair); key, piece, err = x.sorter.Next() {
			if err := eachRun(piece, math.MaxUint32, joined.addRun); err != nil {
				return err
			}
		}
		var unencoded error
		row, unencoded = joined.finish(row[:0])
		if err = cmp.Or(err, unencoded); err != nil {
			break
		}
		if err := visit(pair, row); err != nil {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("sort postings: %w", err)
	}
	return nil
}
