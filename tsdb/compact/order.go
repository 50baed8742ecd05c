package compact

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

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

// openOrder returns the selected series of all inputs. Each sealed input is a stream. Flushes
// number their series in another order, so all of these go through the sorter, which is one stream.
func (s *Merge) openOrder(ctx context.Context, selected []*roaring.Bitmap, sorter *spill.Sorter) (o order, err error) {
	sorter.Compare = func(a, b []byte) int { return block.CompareSealed(a, b) }
	for i := range s.Inputs {
		if err := s.step(ctx); err != nil {
			return nil, err
		}
		walk := s.walkLabels(i, selected[i])
		if s.Inputs[i].Sealed() {
			err = o.insert(walk)
		} else {
			err = s.sortLabels(ctx, walk, sorter)
		}
		if err != nil {
			return nil, err
		}
	}
	err = o.insert(sortedStream(sorter))
	return o, err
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
