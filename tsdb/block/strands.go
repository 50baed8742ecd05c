package block

import (
	"context"
	"iter"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/series"
)

// Strand is series of a generation whose ordinals follow the order of their labels, or nearly.
type Strand struct {
	Ordinals *roaring.Bitmap
	// Floor returns a label set that is not above ls, nor above any later series of the strand.
	Floor func(ls series.Labels) series.Labels
}

const (
	// boundStrandsMax is up to how many values of le each gets a strand.
	boundStrandsMax = 64
	// pieceOrdinals is how many neighbouring ordinals Pieces takes at a time.
	pieceOrdinals = 1 << 16
)

// Strands divides series into strands, so that a merge finds their label order with few label sets
// in memory. Each flush is a strand, and so is a sealed generation.
func (r *Reader) Strands(among *roaring.Bitmap) (strands []Strand, err error) {
	floor, err := r.floorOf(among)
	if err != nil {
		return nil, err
	}
	if r.Sealed() {
		return []Strand{{among, floor}}, nil
	}
	for _, f := range r.generation.Flushes {
		if own := ordinalsIn(among, uint64(f.FirstOrdinal), uint64(f.NewSeries)); !own.IsEmpty() {
			strands = append(strands, Strand{own, floor})
		}
	}
	return strands, nil
}

// BoundStrands divides series of a sealed generation by their frequent values of le. Such a generation sorts by le
// last, so these strands follow label order more closely than the whole does. It changes rest, which becomes the last strand.
func (r *Reader) BoundStrands(rest *roaring.Bitmap) (strands []Strand, err error) {
	ofAll, err := r.floorOf(rest)
	if err != nil {
		return nil, err
	}
	it, err := r.store.Scan(r.key(familyPostings), r.key(familyPostings+1))
	if err != nil {
		return nil, err
	}
	defer it.Close()
	// With equal bounds, both orders differ only for a set that ends with le.
	ofBound := func(ls series.Labels) series.Labels {
		before := ofAll(ls)
		if _, _, after, _ := ls[len(before):].CutPair(); before != nil && len(after) > 0 {
			return ls
		}
		return before
	}
	frequent := rest.GetCardinality() / boundStrandsMax
	rare := roaring.New()
	m := matching{reader: r, it: it}
	err = m.values("le", "", func([]byte) bool { return true }, func(row []byte) error {
		own := roaring.New()
		err := addPostings(own, row, r.ordinals)
		own.And(rest)
		rest.AndNot(own)
		if own.GetCardinality() > frequent {
			strands = append(strands, Strand{own, ofBound})
		} else {
			rare.Or(own)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	ofRest, err := r.floorOf(rest)
	return append(strands, Strand{rare, ofAll}, Strand{rest, ofRest}), err
}

// Distinct returns how many different label sets some series have at least. A set that left
// memory and came back has an ordinal in several flushes.
func (r *Reader) Distinct(among *roaring.Bitmap) (n int) {
	var before uint64
	for _, f := range r.generation.Flushes {
		if f.NewSeries > 0 {
			upTo := among.Rank(f.FirstOrdinal + f.NewSeries - 1)
			n = max(n, int(upTo-before))
			before = upTo
		}
	}
	return n
}

// Active is Filter with a bitmap as its result, which may be found itself.
func (a *Activity) Active(ctx context.Context, found *roaring.Bitmap) (*roaring.Bitmap, error) {
	if a == nil {
		return found, nil
	}
	active := roaring.New()
	for piece := range Pieces(found) {
		ordinals, err := a.Filter(ctx, piece)
		if err != nil {
			return nil, err
		}
		if uint64(len(ordinals)) == piece.GetCardinality() {
			active.Or(piece)
		} else {
			active.AddMany(ordinals)
		}
	}
	return active, nil
}

// Pieces yields ascending parts of a set, each small enough to be listed.
func Pieces(set *roaring.Bitmap) iter.Seq[*roaring.Bitmap] {
	return func(yield func(*roaring.Bitmap) bool) {
		if set.GetCardinality() <= pieceOrdinals {
			yield(set)
			return
		}
		for first := uint64(0); first <= uint64(set.Maximum()); first += pieceOrdinals {
			if piece := ordinalsIn(set, first, pieceOrdinals); !piece.IsEmpty() && !yield(piece) {
				return
			}
		}
	}
}

// ordinalsIn returns the part of a set among n ordinals from first on.
func ordinalsIn(set *roaring.Bitmap, first, n uint64) *roaring.Bitmap {
	part := roaring.New()
	part.AddRange(first, first+n)
	part.And(set)
	return part
}
