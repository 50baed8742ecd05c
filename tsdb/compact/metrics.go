package compact

import (
	"slices"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// metricRuns has the series of all inputs by metric name. A metric mostly has one run in each flush.
type metricRuns map[string][]seriesRun

// seriesRun is the ordinals [first, end) of an input.
type seriesRun struct{ input, first, end uint32 }

func (m metricRuns) addRun(name string, r seriesRun) {
	list := m[name]
	if n := len(list); n > 0 && list[n-1].input == r.input && list[n-1].end == r.first {
		list[n-1].end = r.end
		return
	}
	m[name] = append(list, r)
}

// listMetrics adds the series of an input to m. Where its postings are damaged, the labels tell.
func (s *Merge) listMetrics(m metricRuns, input uint32) error {
	in := &s.Inputs[input]
	err := in.EachMetric(func(name string, first, end uint32) { m.addRun(name, seriesRun{input, first, end}) })
	if !block.IsDamage(err) {
		return err
	}
	for name, list := range m {
		m[name] = slices.DeleteFunc(list, func(r seriesRun) bool { return r.input == input })
	}
	const part = 1 << 16
	ordinals := make([]uint32, 0, part)
	for from := uint32(0); from < in.Series(); from += uint32(len(ordinals)) {
		ordinals = ordinals[:0]
		for n := from; n < in.Series() && len(ordinals) < part; n++ {
			ordinals = append(ordinals, n)
		}
		if err := s.listByLabels(m, input, ordinals); err != nil {
			return err
		}
	}
	return nil
}

// listByLabels adds some series of an input to m, without postings.
func (s *Merge) listByLabels(m metricRuns, input uint32, ordinals []uint32) error {
	in := &s.Inputs[input]
	return s.leaveOut(in, in.Labels(ordinals, func(i int, ls series.Labels) error {
		m.addRun(string(ls.Get(series.MetricName)), seriesRun{input, ordinals[i], ordinals[i] + 1})
		return nil
	}))
}
