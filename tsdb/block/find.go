package block

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/series"
)

// Find calls visit with the ordinal of each of some label sets that the generation has, ascending by ordinal.
// The sets must differ. It reads the postings of each label once, and only the labels of series that may be wanted.
func (r *Reader) Find(sets []series.Labels, visit func(set int, ordinal uint32)) error {
	it, err := r.store.Scan(r.key(familyPostings), r.key(familyPostings+1))
	if err != nil {
		return err
	}
	defer it.Close()
	f := finding{matching: matching{reader: r, it: it}, postings: map[string]*roaring.Bitmap{}}
	candidates := roaring.New()
	wanted := map[string]int{}
	for i, ls := range sets {
		having, err := f.having(ls)
		if err != nil {
			return err
		}
		if !having.IsEmpty() {
			candidates.Or(having)
			wanted[string(ls)] = i
		}
	}
	ordinals := candidates.ToArray()
	return r.Labels(ordinals, func(i int, ls series.Labels) error {
		if set, is := wanted[string(ls)]; is { // A candidate may have further labels.
			visit(set, ordinals[i])
		}
		return nil
	})
}

// finding is the state of one Find.
type finding struct {
	matching matching
	postings map[string]*roaring.Bitmap // by encoded label
	lists    []*roaring.Bitmap
}

// having returns the series that have all labels of ls. The caller must not change the result.
func (f *finding) having(ls series.Labels) (*roaring.Bitmap, error) {
	f.lists = f.lists[:0]
	for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = ls.CutPair() {
		pair := ls[:len(ls)-len(rest)]
		list := f.postings[string(pair)]
		if list == nil {
			list = roaring.New()
			if err := f.matching.addValue(list, string(name), string(value)); err != nil {
				return nil, err
			}
			f.postings[string(pair)] = list
		}
		if list.IsEmpty() {
			return list, nil
		}
		f.lists = append(f.lists, list)
		ls = rest
	}
	return roaring.FastAnd(f.lists...), nil
}
