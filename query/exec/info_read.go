package exec

import (
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"sort"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
)

// infoTarget is the labels by which info joins.
type infoTarget struct{ instance, job string }

func infoTargetOf(ls labels.Labels) infoTarget { return infoTarget{ls.Get("instance"), ls.Get("job")} }

// targetMatchers returns a selector for the base series with only a job, with only an instance, and with
// both. As in Prometheus it takes each instance with each job, which decides what errors there are.
func (j *infoJoin) targetMatchers() (selectors [][]*labels.Matcher, _ error) {
	var kinds [4]struct{ instances, jobs map[string]bool }
	for _, s := range j.base.Series {
		t := infoTargetOf(s.Labels)
		if t == (infoTarget{}) || j.isInfo(s.Labels) {
			continue
		}
		kind := &kinds[2*min(len(t.instance), 1)+min(len(t.job), 1)]
		if kind.jobs == nil {
			kind.instances = map[string]bool{}
			kind.jobs = map[string]bool{}
		}
		kind.instances[t.instance] = true
		kind.jobs[t.job] = true
	}
	for _, kind := range kinds {
		if kind.jobs == nil {
			continue
		}
		instance, err := matcherOfAny("instance", kind.instances)
		if err != nil {
			return nil, err
		}
		job, err := matcherOfAny("job", kind.jobs)
		if err != nil {
			return nil, err
		}
		selectors = append(selectors, append(slices.Clip(j.vs.LabelMatchers), instance, job))
	}
	return selectors, nil
}

func matcherOfAny(name string, values map[string]bool) (*labels.Matcher, error) {
	list := slices.Sorted(maps.Keys(values))
	if len(list) == 1 {
		return labels.NewMatcher(labels.MatchEqual, name, list[0])
	}
	for i := range list {
		list[i] = regexp.QuoteMeta(list[i])
	}
	return labels.NewMatcher(labels.MatchRegexp, name, strings.Join(list, "|"))
}

// infoTimes is a selector of info series. Its points are the times of the samples, in milliseconds.
type infoTimes struct{ selection }

func (s *infoTimes) Grid() Grid { return s.grid }

func (s *infoTimes) Series(ctx context.Context) ([]Series, error) { return s.open(ctx) }

func (s *infoTimes) Run(ctx context.Context, each Each, sink Sink) error {
	defer s.close()
	return s.query.runRows(ctx, rowsOf{s.set.Len(), s.grid.Count(), s.fill}, each, sink)
}

// looksAt returns the time at which a step looks.
func (s *infoTimes) looksAt(step int) int64 {
	if s.vs.Timestamp != nil {
		return *s.vs.Timestamp - s.vs.OriginalOffset.Milliseconds()
	}
	return s.grid.At(step) - s.vs.OriginalOffset.Milliseconds()
}

func (s *infoTimes) fill(w *Worker, i int, row *Row) error {
	c, err := s.read(w, i)
	if err != nil || c.Len() == 0 {
		return err
	}
	from, to := s.stepsOf(c)
	if from >= to {
		return nil
	}
	*row = w.Stretch(from, to)
	f, h := -1, -1 // the newest float and histogram
	for step := from; step < to; step++ {
		at := s.looksAt(step)
		for f+1 < len(c.Times) && c.Times[f+1] <= at {
			f++
		}
		for h+1 < len(c.Histograms) && c.Histograms[h+1].Time <= at {
			h++
		}
		switch oldest := at - s.query.Lookback + 1; {
		case h >= 0 && c.Histograms[h].Time >= oldest && (f < 0 || c.Histograms[h].Time > c.Times[f]):
			decoded, err := c.Histograms[h].FloatHistogram()
			if err != nil {
				return err
			}
			if !value.IsStaleNaN(decoded.Sum) {
				return fmt.Errorf("this should be an info metric, with float samples: %s", s.set.Labels(i))
			}
		case f < 0 || c.Times[f] < oldest || IsAbsent(c.Values[f]):
		default:
			row.Floats[step-from] = float64(c.Times[f])
			if s.query.PerStep == nil {
				w.looked++
			} else {
				s.query.count(step, 1)
			}
		}
	}
	return nil
}

// stepsOf returns the steps that may see a sample of c.
func (s *infoTimes) stepsOf(c *chunks.Columns) (from, to int) {
	first, last := firstFrom(c, math.MinInt64), int64(math.MinInt64)
	if n := len(c.Times); n > 0 {
		last = c.Times[n-1]
	}
	if n := len(c.Histograms); n > 0 {
		last = max(last, c.Histograms[n-1].Time)
	}
	from = sort.Search(s.grid.Count(), func(step int) bool { return s.looksAt(step) >= first })
	to = sort.Search(s.grid.Count(), func(step int) bool { return s.looksAt(step)-s.query.Lookback >= last })
	return from, to
}
