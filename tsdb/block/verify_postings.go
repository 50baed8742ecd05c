package block

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// The postings must name exactly the series that have each label. A generation may have more
// label pairs than the memory holds, so the comparison has two steps:
//
//  1. Each label of a series adds a weight to the bucket of its pair, and the postings take it off
//     again (pairBuckets). A sound generation leaves all buckets at zero.
//  2. If a bucket is not zero, labels and postings are read again. This time the pairs of such
//     buckets are tallied one by one (suspects), so that the report can name them.

const (
	pairBucketsMax  = 1 << 16 // 8 bytes each
	suspectBytesMax = 1 << 20
	suspectBytes    = 96 // of a suspect, without its name and value
)

// pairTally counts the series that have a label, less those that its postings name. Two different
// sets of series have the same weight with a chance of 1 in 2^64.
type pairTally struct {
	number int64
	weight uint64
}

// tallyOfRun returns the tally of the ordinals in [first, end). The weights of neighbours add up to
// that of their run.
func tallyOfRun(first, end uint64) pairTally {
	return pairTally{int64(end - first), scramble(end) - scramble(first)}
}

// scramble is the finalizer of SplitMix64. No two numbers have the same result.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// pairCounter adds to the tally of a label pair.
type pairCounter interface {
	count(name, value []byte, t pairTally)
}

func hashPair(name, value []byte) uint64 { return scramble(xxh3.Hash(name)) ^ xxh3.Hash(value) }

// pairBuckets has the sums of weights. Each bucket takes a range of the pairs' hashes.
type pairBuckets []uint64

func (b pairBuckets) bucketOf(hash uint64) uint64 {
	bucket, _ := bits.Mul64(hash, uint64(len(b)))
	return bucket
}

// count multiplies by the hash, so that a series under another pair of the bucket does not even out.
func (b pairBuckets) count(name, value []byte, t pairTally) {
	hash := hashPair(name, value)
	b[b.bucketOf(hash)] += t.weight * (hash | 1)
}

// suspects tallies the pairs of the buckets that are not zero. When the memory is full, it gives up
// the pairs with the highest hashes. So each tally that stays is complete.
type suspects struct {
	buckets pairBuckets
	pairs   map[string]*suspect // by the encoded name and value
	hashMax uint64
	bytes   int
}

type suspect struct {
	pairTally
	hash uint64
}

func (s *suspects) count(name, value []byte, t pairTally) {
	hash := hashPair(name, value)
	if hash > s.hashMax || s.buckets[s.buckets.bucketOf(hash)] == 0 {
		return
	}
	key := string(keyspace.AppendString(keyspace.AppendString(nil, name), value))
	one := s.pairs[key]
	if one == nil {
		one = &suspect{hash: hash}
		s.pairs[key] = one
		s.bytes += suspectBytes + len(key)
	}
	one.number += t.number
	one.weight += t.weight
	if s.bytes > suspectBytesMax {
		s.halve()
	}
}

func (s *suspects) halve() {
	hashes := make([]uint64, 0, len(s.pairs))
	for _, one := range s.pairs {
		hashes = append(hashes, one.hash)
	}
	slices.Sort(hashes)
	s.hashMax = hashes[(len(hashes)-1)/2]
	for key, one := range s.pairs {
		if one.hash > s.hashMax {
			delete(s.pairs, key)
			s.bytes -= suspectBytes + len(key)
		}
	}
}

// countPairs counts a series for each of its labels.
func (v *verifier) countPairs(ordinal uint32, ls series.Labels) error {
	t := tallyOfRun(uint64(ordinal), uint64(ordinal)+1)
	var last series.Labels // a label that is there twice has the series once
	for rest := ls; len(rest) > 0; {
		name, value, after, ok := rest.CutPair()
		if !ok {
			return fmt.Errorf("%w: labels of series %d are cut off", ErrCorrupt, ordinal)
		}
		if pair := rest[:len(rest)-len(after)]; !bytes.Equal(pair, last) {
			v.pairs.count(name, value, t)
			last = pair
		}
		rest = after
	}
	return nil
}

// postings reads a row of postings.
func (v *verifier) postings(_, rest, value []byte) error {
	name, after, err := keyspace.CutString(rest)
	if err != nil {
		return fmt.Errorf("%w: key of postings", ErrCorrupt)
	}
	labelValue, after, err := keyspace.CutString(after)
	if err != nil || len(after) != 4 {
		return fmt.Errorf("%w: key of postings", ErrCorrupt)
	}
	f := v.flushes[binary.BigEndian.Uint32(after)]
	if f == nil {
		return fmt.Errorf("%w: postings of a flush without a summary", ErrCorrupt)
	}
	var t pairTally
	lowest, reached := uint64(math.MaxUint64), uint64(0)
	err = eachRun(value, f.FirstOrdinal+f.NewSeries, func(first, end uint64) bool {
		run := tallyOfRun(max(first, reached), end) // a series that has the label twice is in two runs
		t.number -= run.number
		t.weight -= run.weight
		lowest = min(lowest, first)
		reached = end
		return true
	})
	if err != nil {
		return err
	}
	if t.number == 0 || lowest < uint64(f.FirstOrdinal) {
		return fmt.Errorf("%w: postings name no series, or one of another flush", ErrCorrupt)
	}
	v.pairs.count([]byte(name), []byte(labelValue), t)
	return nil
}

// compareLabels reports the pairs whose postings differ from the labels. Where some rows could not
// be read, that was said already. That two series have the same labels is no damage in a generation
// that is not sealed: one that left memory and came back is numbered again.
func (v *verifier) compareLabels(buckets pairBuckets) error {
	if v.out.Damaged > 0 || slices.Max(buckets) == 0 {
		return nil
	}
	s := &suspects{buckets: buckets, pairs: map[string]*suspect{}, hashMax: math.MaxUint64}
	if err := v.recount(s); err != nil || v.out.Damaged > 0 {
		return err
	}
	for _, pair := range slices.Sorted(maps.Keys(s.pairs)) {
		t := s.pairs[pair]
		if t.pairTally == (pairTally{}) {
			continue
		}
		name, rest, _ := keyspace.CutString([]byte(pair))
		value, _, _ := keyspace.CutString(rest)
		v.note(append(v.keyOf(familyPostings), pair...),
			"the postings of %s=%q do not name the series that have it: %d too few", name, value, t.number)
		buckets.count([]byte(name), []byte(value), pairTally{weight: -t.weight})
	}
	if slices.Max(buckets) != 0 {
		v.note(v.keyOf(familyPostings), "the postings of labels that are not listed here do not name the series that have them")
	}
	return nil
}

// recount reads labels and postings into s. The caller of Verify has had these rows already.
func (v *verifier) recount(s *suspects) error {
	defer func(rows Rows) { v.rows = rows }(v.rows)
	v.rows.Read = nil
	v.pairs = s
	err := v.family(familyLabels, func(_, rest, value []byte) error { return v.eachSet(rest, value, v.countPairs) })
	if err != nil {
		return err
	}
	return v.family(familyPostings, v.postings)
}
