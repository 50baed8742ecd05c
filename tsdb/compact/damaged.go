package compact

import (
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// errNotAside means that damaged rows stay where they are, as they would be lost.
var errNotAside = errors.New("damaged rows cannot be set aside")

// leaveOut takes note that rows of an input cannot be read, and returns the error where
// the seal cannot go on without them: the store does not keep their files, the walk ended
// with rows that can be read behind it, or a deletion is carried out, of which no copy of
// the rows may stay.
func (s *Merge) leaveOut(in *Input, err error) error {
	if repair := s.Pace.env.Repair; repair != nil && block.IsDamage(err) {
		repair(in.Held.ID, err)
		return err
	}
	if err == nil || !block.IsPartial(err) || s.Strict {
		return err
	}
	if _, ok := s.Pace.env.Store.(kv.Mender); !ok {
		return err
	}
	if in.lost == nil {
		in.lost = err
	}
	return nil
}

// keepDamaged sets aside the files of the rows that were left out, and reports whether the
// result is incomplete.
func (s *Merge) keepDamaged() (incomplete bool, err error) {
	for i := range s.Inputs {
		in := &s.Inputs[i]
		incomplete = incomplete || in.Held.Incomplete || in.lost != nil
		if in.lost == nil {
			continue
		}
		lower, upper := in.Held.ID.Span()
		files, err := s.Pace.env.Store.(kv.Mender).SetAside(lower, upper)
		if err != nil {
			return incomplete, fmt.Errorf("%w: %w; they are damaged: %w", errNotAside, err, in.lost)
		}
		s.Pace.env.Incomplete()
		s.Pace.env.Log.Error("partition sealed without rows that cannot be read, their files are kept",
			"generation", in.Held.ID.String(), "files", files, "error", in.lost)
	}
	return incomplete, nil
}

// metricNames adds the names of the metrics of an input to names.
func (s *Merge) metricNames(in *Input, names map[string]struct{}) error {
	err := in.LabelValues(series.MetricName, nil, names)
	if !block.IsDamage(err) {
		return err
	}
	if err := s.findByLabels(in); err != nil {
		return err
	}
	for name := range in.metrics {
		names[name] = struct{}{}
	}
	return nil
}

// metricOf returns the series of an input that have a metric name.
func (s *Merge) metricOf(in *Input, name string) (*roaring.Bitmap, error) {
	if in.metrics == nil {
		found, err := in.Metric(name)
		if !block.IsDamage(err) {
			return found, err
		}
		if err := s.findByLabels(in); err != nil {
			return nil, err
		}
	}
	if found := in.metrics[name]; found != nil {
		return found, nil
	}
	return roaring.New(), nil
}

// findByLabels finds the series of each metric without postings.
func (s *Merge) findByLabels(in *Input) error {
	const part = 1 << 16
	in.metrics = map[string]*roaring.Bitmap{}
	ordinals := make([]uint32, 0, part)
	for from := uint32(0); from < in.Series(); from += uint32(len(ordinals)) {
		ordinals = ordinals[:0]
		for n := from; n < in.Series() && len(ordinals) < part; n++ {
			ordinals = append(ordinals, n)
		}
		err := in.Labels(ordinals, func(i int, ls series.Labels) error {
			name := ls.Get(series.MetricName)
			found := in.metrics[string(name)]
			if found == nil {
				found = roaring.New()
				in.metrics[string(name)] = found
			}
			found.Add(ordinals[i])
			return nil
		})
		if err := s.leaveOut(in, err); err != nil {
			return err
		}
	}
	return nil
}
