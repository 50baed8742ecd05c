package compact

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// member is a series of one input.
type member struct{ input, ordinal uint32 }

// stream has members in the order of the result.
type stream struct {
	member
	labels series.Labels // valid until the next advance
	// advance moves to the next member, and reports whether there is one.
	advance func() (bool, error)
}

// order merges streams. They are sorted by the labels on which they stand, so the first stream
// has the next member. A stream leaves at its end.
type order []*stream

// insert adds a stream that stands before its first member.
func (o *order) insert(s *stream) error {
	*o = slices.Insert(*o, 0, s)
	return o.advance()
}

// advance moves the first stream on.
func (o *order) advance() error {
	first, others := (*o)[0], (*o)[1:]
	if more, err := first.advance(); !more {
		*o = others
		return err
	}
	at := sort.Search(len(others), func(i int) bool { return block.CompareSealed(first.labels, others[i].labels) <= 0 })
	copy(*o, others[:at])
	(*o)[at] = first
	return nil
}

// Each stream costs comparisons and memory, so only a few large flushes become streams.
const (
	flushStreamsMax      = 4
	flushStreamSeriesMin = 4096
)

// openOrder returns the selected series of all inputs. Each sealed input is a stream, and so are the
// presorted series of a large flush. All other flushed series go through the sorter, which is one stream.
func (s *Merge) openOrder(ctx context.Context, selected []*roaring.Bitmap, sorter *spill.Sorter) (o order, err error) {
	sorter.Compare = func(a, b []byte) int { return block.CompareSealed(a, b) }
	room := flushStreamsMax
	for i := range s.Inputs {
		if err := s.step(ctx); err != nil {
			return nil, err
		}
		sorted := selected[i : i+1]
		if in := &s.Inputs[i]; !in.Sealed() {
			var rest *roaring.Bitmap
			sorted, rest = in.splitPresorted(selected[i], room)
			room -= len(sorted)
			if err := s.sortLabels(ctx, s.walkLabels(i, rest), sorter); err != nil {
				return nil, err
			}
		}
		for _, ordinals := range sorted {
			if err := o.insert(s.walkLabels(i, ordinals)); err != nil {
				return nil, err
			}
		}
	}
	err = o.insert(sortedStream(sorter))
	return o, err
}

// splitPresorted divides flushed series into at most so many sets that need no sort, and the rest.
func (in *Input) splitPresorted(selected *roaring.Bitmap, most int) (sorted []*roaring.Bitmap, rest *roaring.Bitmap) {
	if selected.GetCardinality() < flushStreamSeriesMin {
		return nil, selected
	}
	rest = selected
	presorted := sync.OnceValue(in.Presorted)
	for _, f := range in.Held.Flushes {
		if f.NewSeries < flushStreamSeriesMin || len(sorted) == most {
			continue
		}
		set := roaring.New()
		set.AddRange(uint64(f.FirstOrdinal), uint64(f.FirstOrdinal)+uint64(f.NewSeries))
		set.And(selected)
		set.And(presorted())
		sorted = append(sorted, set)
		rest = roaring.AndNot(rest, set)
	}
	return sorted, rest
}

// sortLabels adds the members of a walk to the sorter. A value is u32 input and u32 ordinal.
func (s *Merge) sortLabels(ctx context.Context, walk *stream, sorter *spill.Sorter) error {
	var value [8]byte
	for {
		if more, err := walk.advance(); !more {
			return err
		}
		binary.LittleEndian.PutUint32(value[:], walk.input)
		binary.LittleEndian.PutUint32(value[4:], walk.ordinal)
		if err := sorter.Add(walk.labels, value[:]); err != nil {
			return fmt.Errorf("sort series: %w", err)
		}
		if err := s.advance(ctx, 0, 0); err != nil {
			return err
		}
	}
}

func sortedStream(sorter *spill.Sorter) *stream {
	s := new(stream)
	s.advance = func() (bool, error) {
		key, value, err := sorter.Next()
		if err != nil {
			return false, fmt.Errorf("sort series: %w", err)
		}
		if key == nil {
			return false, nil
		}
		s.labels = key
		s.member = member{binary.LittleEndian.Uint32(value), binary.LittleEndian.Uint32(value[4:])}
		return true, nil
	}
	return s
}
