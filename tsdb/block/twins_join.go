package block

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv/keyspace"
)

// joinShare is the least share of a generation, and of the series in memory, that must be
// wanted for a join to be faster than reading the label sets.
const joinShare = 4

// JoinTwins learns the references of those ordinals whose series are in the table. It joins
// by fingerprints, which it sums from the postings, so it reads no label set. It does nothing
// if few are wanted, or if t has been joined before. For its time it takes up to eight times
// the memory of t. After an error t still holds nothing wrong.
func (r *Reader) JoinTwins(ctx context.Context, t *Twins, table *index.Table, ordinals []uint32) error {
	if t == nil || len(ordinals)*joinShare < max(int(r.ordinals), table.Len()) || t.joined.Swap(true) {
		return nil
	}
	prints, err := r.Fingerprints(ctx, table)
	if err != nil {
		return err
	}
	stored := newPrintTable(prints, len(ordinals))
	for run := range slices.Chunk(ordinals, joinRun) {
		if err := stored.insert(run); err != nil {
			return err
		}
	}
	return table.Fingerprints(r.generation.ID.Tenant, func(refs []index.Ref, wanted []index.Fingerprint) error {
		for at := 0; at < len(refs); at += joinRun {
			stored.learn(t, refs[at:], wanted[at:min(at+joinRun, len(refs))])
		}
		return ctx.Err()
	})
}

// joinRun is how many series take each step of a join together, so that their cache misses
// overlap.
const joinRun = 64

// printTable finds ordinals by their fingerprints, by linear probing.
type printTable struct {
	prints []index.Fingerprint // by ordinal
	// A slot is 0 if it is free, else an ordinal plus 1 in the bits of ordinalMask, and bits of
	// its fingerprint in the others.
	slots       []uint32
	ordinalMask uint32
	touched     uint64 // keeps the compiler from dropping loads that only fill the caches
}

func newPrintTable(prints []index.Fingerprint, n int) *printTable {
	p := &printTable{prints: prints, slots: make([]uint32, 1<<bits.Len(uint(n+n/2))), ordinalMask: 1<<bits.Len(uint(len(prints))) - 1}
	clear(p.slots) // a fresh page that is read before it is written faults twice
	return p
}

func (p *printTable) slot(i uint64) *uint32 { return &p.slots[i&uint64(len(p.slots)-1)] }

// probe returns the first slot from i on that is free or may have f, and its ordinal plus 1.
func (p *printTable) probe(i uint64, f index.Fingerprint) (at uint64, found uint32) {
	for *p.slot(i) != 0 && *p.slot(i)^uint32(f.High) > p.ordinalMask {
		i++
	}
	return i, *p.slot(i) & p.ordinalMask
}

// find is probe for the slot that has f.
func (p *printTable) find(f index.Fingerprint) (at uint64, found uint32) {
	for at, found = p.probe(f.Low, f); found != 0 && p.prints[found-1] != f; {
		at, found = p.probe(at+1, f)
	}
	return at, found
}

func (p *printTable) insert(ordinals []uint32) error {
	for _, ordinal := range ordinals {
		p.touched += uint64(*p.slot(p.prints[ordinal].Low))
	}
	for _, ordinal := range ordinals {
		at, found := p.find(p.prints[ordinal])
		if found != 0 {
			return fmt.Errorf("%w: series %d and %d have the same postings", ErrCorrupt, found-1, ordinal)
		}
		*p.slot(at) = uint32(p.prints[ordinal].High)&^p.ordinalMask | (ordinal + 1)
	}
	return nil
}

// learn tells t of those series in memory that p has; refs[k] has the fingerprint wanted[k].
func (p *printTable) learn(t *Twins, refs []index.Ref, wanted []index.Fingerprint) {
	var likely [joinRun]uint32
	for _, f := range wanted {
		p.touched += uint64(*p.slot(f.Low))
	}
	for k, f := range wanted {
		_, likely[k] = p.probe(f.Low, f)
	}
	for _, found := range likely[:len(wanted)] {
		if found != 0 {
			p.touched += p.prints[found-1].Low + uint64(t.Ref(found-1))
		}
	}
	for k, f := range wanted {
		if _, found := p.find(f); found != 0 {
			t.Learn(found-1, refs[k])
		}
	}
}

// Fingerprints returns those of all series, by ordinal. A run of postings adds its label where
// it begins and subtracts it where it ends; running sums then give the result.
func (r *Reader) Fingerprints(ctx context.Context, table *index.Table) ([]index.Fingerprint, error) {
	prefix := r.key(familyPostings)
	it, err := r.store.Scan(prefix, r.key(familyPostings+1))
	if err != nil {
		return nil, err
	}
	defer it.Close()
	prints := make([]index.Fingerprint, r.ordinals+1)
	clear(prints) // see newPrintTable
	var label []byte
	waiting := make([]ordinalRun, 0, joinRun)
	for ok := it.SeekGE(prefix); ok && ctx.Err() == nil; ok = it.Next() {
		var flush uint32
		if label, flush, err = labelOfPostings(label[:0], it.Key()[len(prefix):]); err != nil {
			return nil, err
		}
		if flush > r.lastFlush {
			continue
		}
		own := table.LabelFingerprint(label)
		err := eachRun(it.Value(), r.ordinals, func(first, end uint64) bool {
			waiting = append(waiting, ordinalRun{uint32(first), uint32(end)})
			if len(waiting) == joinRun {
				waiting = markRuns(prints, waiting, own)
			}
			return true
		})
		if err != nil {
			return nil, err
		}
		waiting = markRuns(prints, waiting, own)
	}
	for i := 1; i < len(prints); i++ {
		prints[i].Add(prints[i-1])
	}
	return prints, cmp.Or(it.Err(), ctx.Err())
}

// markRuns marks the ends of several runs together, so that their cache misses overlap. It returns the emptied list.
func markRuns(prints []index.Fingerprint, list []ordinalRun, label index.Fingerprint) []ordinalRun {
	for _, run := range list {
		prints[run.first].Add(label)
		prints[run.end].Subtract(label)
	}
	return list[:0]
}

// labelOfPostings appends the label that the end of a postings key names to dst, encoded as in
// a label set.
func labelOfPostings(dst, key []byte) (label []byte, flush uint32, err error) {
	for range 2 { // name and value
		var text string
		if text, key, err = keyspace.CutString(key); err != nil {
			return dst, 0, err
		}
		dst = append(binary.AppendUvarint(dst, uint64(len(text))), text...)
	}
	if len(key) != 4 {
		return dst, 0, fmt.Errorf("%w: key of postings ends in %d bytes", ErrCorrupt, len(key))
	}
	return dst, binary.BigEndian.Uint32(key), nil
}
