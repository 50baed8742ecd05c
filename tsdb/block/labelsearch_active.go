package block

import (
	"cmp"
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
)

// One active series proves a value. So these searches read the times of about one series for each value
// that they return, and of all matching series only for the values that they leave out.
const (
	// witnessesMax is how many series are tested together.
	witnessesMax = 256
	// witnessBytesMax bounds the values and postings that wait for that test.
	witnessBytesMax = 256 << 10
)

// activeValues adds the values that the active series of found have.
func (r *Reader) activeValues(ctx context.Context, q LabelQuery, found *roaring.Bitmap, set map[string]struct{}) error {
	n := found.GetCardinality()
	if !r.meetsLimitSoon(q, n) {
		column, err := r.column(q.Label)
		if err != nil {
			return err
		}
		if column != nil {
			return column.addActive(ctx, q, found, set)
		}
		if n <= labelSetsMax {
			return r.searchSets(ctx, q, found, nil, set)
		}
	}
	it, err := r.store.Scan(r.key(familyPostings), r.key(familyPostings+1))
	if err != nil {
		return err
	}
	defer it.Close()
	s := witnessSearch{matching: matching{reader: r, it: it, found: found}, query: q, set: set}
	if err := s.askWitnesses(ctx); err != nil || s.doubtful == nil {
		return err
	}
	return s.settleDoubts(ctx)
}

// addActive is activeValues with the values of all series at hand.
func (c *ValueColumn) addActive(ctx context.Context, q LabelQuery, found *roaring.Bitmap, set map[string]struct{}) error {
	proven := make([]bool, len(c.texts))
	proven[0] = true // Series without the label need no test.
	asked := make([]uint32, 0, witnessesMax)
	test := func() error {
		active, err := q.Activity.keepMarked(asked, 0)
		for _, ordinal := range active {
			if value := c.of[ordinal]; !proven[value] && err == nil {
				proven[value] = true
				err = q.include(set, c.texts[value])
			}
		}
		asked = asked[:0]
		return cmp.Or(err, ctx.Err())
	}
	for batch := range Batches(found) {
		for _, ordinal := range batch {
			if proven[c.of[ordinal]] {
				continue
			}
			asked = append(asked, ordinal)
			if len(asked) < witnessesMax {
				continue
			}
			if err := test(); err != nil {
				return err
			}
		}
	}
	return test()
}

// witnessSearch is activeValues by the postings. The witness of a row is its first matching series.
type witnessSearch struct {
	matching
	query LabelQuery
	set   map[string]struct{}

	witnesses []uint32
	texts     []string // the value of each witness
	rows      [][]byte // and its postings
	bytes     int      // of both

	doubtful  ordinalSet // the series of rows whose witness is not active; nil for none
	lastDoubt string     // the value of the last such row
}

// askWitnesses adds the values whose witnesses are active, until they reach the limit.
func (s *witnessSearch) askWitnesses(ctx context.Context) error {
	among := ordinalSetOf(s.found, s.reader.ordinals)
	err := s.eachUnproven(func(value, row []byte) error {
		witness, met, err := among.firstOf(row, s.reader.ordinals)
		if !met || err != nil {
			return err
		}
		s.witnesses = append(s.witnesses, witness)
		s.texts = append(s.texts, string(value))
		s.rows = append(s.rows, slices.Clone(row))
		s.bytes += len(value) + len(row)
		if len(s.witnesses) < witnessesMax && s.bytes < witnessBytesMax && len(s.set)+len(s.witnesses) != s.query.Limit {
			return nil
		}
		err = cmp.Or(s.testWitnesses(), ctx.Err())
		if err == nil && s.query.Limit > 0 && len(s.set) >= s.query.Limit {
			return errEnough
		}
		return err
	})
	if err != nil && !IsDamage(err) {
		return err
	}
	return cmp.Or(s.testWitnesses(), err)
}

func (s *witnessSearch) testWitnesses() error {
	active := make([]bool, len(s.witnesses))
	_, err := s.query.Activity.Mark(s.witnesses, active)
	for i := 0; i < len(active) && err == nil; i++ {
		if active[i] {
			err = s.query.include(s.set, s.texts[i])
			continue
		}
		if s.doubtful == nil {
			s.doubtful = newOrdinalSet(s.reader.ordinals)
		}
		s.lastDoubt = s.texts[i]
		err = s.doubtful.add(s.rows[i], s.reader.ordinals)
	}
	s.witnesses = s.witnesses[:0]
	s.texts = nil
	s.rows = nil
	s.bytes = 0
	return err
}

// settleDoubts adds the values that another series than their witness proves.
func (s *witnessSearch) settleDoubts(ctx context.Context) error {
	active, err := s.query.Activity.Active(ctx, roaring.And(s.doubtful.bitmap(), s.found))
	if err != nil || active.IsEmpty() {
		return err
	}
	among, added := ordinalSetOf(active, s.reader.ordinals), 0
	return s.eachUnproven(func(value, row []byte) error {
		if string(value) > s.lastDoubt || s.query.Limit > 0 && added == s.query.Limit {
			return errEnough
		}
		_, proven := s.set[string(value)] // by the row of an earlier flush
		if met, err := among.meets(row, s.reader.ordinals); proven || !met || err != nil {
			return err
		}
		added++
		return s.query.include(s.set, string(value))
	})
}

// eachUnproven visits the postings of the values that the set lacks, until visit returns errEnough.
func (s *witnessSearch) eachUnproven(visit func(value, row []byte) error) error {
	var current []byte
	err := s.values(s.query.Label, "", func(value []byte) bool {
		current = append(current[:0], value...)
		_, proven := s.set[string(value)]
		return !proven
	}, func(row []byte) error { return visit(current, row) })
	if err == errEnough {
		return nil
	}
	return err
}
