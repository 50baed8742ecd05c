package spread

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
)

// topListShare is how many times its limit each shard contributes to a top list.
const topListShare = 10

var always = times{math.MinInt64, math.MaxInt64}

var errApproximate = errors.New("approximate answer: the figures of several shards are added up, a series that has " +
	"moved lately counts twice, and the numbers of label values and label pairs are lower bounds")

func fromJSON[T any](d *decoder) (value T) {
	if json.Unmarshal(d.Rest(), &value) != nil {
		d.Fail()
	}
	return value
}

// metadata returns the union of what the shards know. An error ends the attempt.
func (s *Source) metadata(metric string, limit, _ int) map[string][]series.Metadata {
	v := s.views
	asked := question{Kind: askMetadata, Times: always, Name: metric, Limit: limit}
	lists, err := askAll(v.ctx, v, asked, fromJSON[map[string][]series.Metadata])
	if err != nil {
		v.fail(err)
	}
	all := map[string][]series.Metadata{}
	for _, found := range lists {
		for name, descriptions := range found {
			for _, d := range descriptions {
				if !slices.Contains(all[name], d) {
					all[name] = append(all[name], d)
				}
			}
		}
	}
	return all
}

func (s *Source) cardinality(ctx context.Context, limit int) (all api.Cardinality, _ error) {
	asked := question{Kind: askCardinality, Times: always, Limit: topListShare * limit}
	found, err := askAll(ctx, s.views, asked, fromJSON[api.Cardinality])
	if len(found) > 1 {
		s.views.warn(errApproximate)
	}
	sum := func(a, b uint64) uint64 { return a + b }
	most := func(a, b uint64) uint64 { return max(a, b) }
	for _, c := range found {
		if c.Series > 0 && (all.Series == 0 || c.TimeMin < all.TimeMin) {
			all.TimeMin = c.TimeMin
		}
		if c.Series > 0 && (all.Series == 0 || c.TimeMax > all.TimeMax) {
			all.TimeMax = c.TimeMax
		}
		all.Series += c.Series
		all.Chunks += c.Chunks
		all.LabelPairs = max(all.LabelPairs, c.LabelPairs)
		all.SeriesByMetric = combine(all.SeriesByMetric, c.SeriesByMetric, sum)
		all.SeriesByPair = combine(all.SeriesByPair, c.SeriesByPair, sum)
		all.BytesByLabel = combine(all.BytesByLabel, c.BytesByLabel, sum)
		all.ValuesByLabel = combine(all.ValuesByLabel, c.ValuesByLabel, most)
		if c.Churn.Since.After(all.Churn.Since) {
			all.Churn.Since = c.Churn.Since
		}
		all.Churn.Series += c.Churn.Series
		all.Churn.SeriesByMetric = combine(all.Churn.SeriesByMetric, c.Churn.SeriesByMetric, sum)
		all.Churn.SeriesByPair = combine(all.Churn.SeriesByPair, c.Churn.SeriesByPair, sum)
		all.Churn.ValuesByLabel = combine(all.Churn.ValuesByLabel, c.Churn.ValuesByLabel, most)
	}
	return all, err
}

// combine merges two top lists, the largest count first.
func combine(a, b []api.Count, by func(a, b uint64) uint64) (all []api.Count) {
	values := map[string]uint64{}
	for _, c := range slices.Concat(a, b) {
		values[c.Name] = by(values[c.Name], c.Value)
	}
	for name, value := range values {
		all = append(all, api.Count{Name: name, Value: value})
	}
	slices.SortFunc(all, func(a, b api.Count) int { return cmp.Or(cmp.Compare(b.Value, a.Value), cmp.Compare(a.Name, b.Name)) })
	return all
}

// Days implements usage.Source. It counts one replica of each shard.
func (s *Source) Days() (days []series.DayUsage, _ error) {
	lists, err := askAll(s.views.ctx, s.views, question{Kind: askDays, Times: always}, fromJSON[[]series.DayUsage])
	sizes := map[int64]int64{}
	for _, d := range slices.Concat(lists...) {
		sizes[d.Start] += d.Bytes
	}
	for _, start := range slices.Sorted(maps.Keys(sizes)) {
		days = append(days, series.DayUsage{Start: start, Bytes: sizes[start]})
	}
	return days, err
}

// reach is the range that a deletion takes in a shard.
type reach struct {
	Times   times  `json:"times"`
	Warning string `json:"warning,omitempty"`
}

// DeletionReach implements api.DeletionReacher.
func (s *Source) DeletionReach(ctx context.Context, mint, maxt int64, ms [][]*labels.Matcher) (from, to int64, warning string, _ error) {
	asked := question{Kind: askReach, Times: times{mint, maxt}}.selecting(ms)
	found, err := askAll(ctx, s.views, asked, fromJSON[reach])
	for _, r := range found {
		if r.Times.Min < mint || r.Times.Max > maxt {
			warning = r.Warning
		}
		mint = min(mint, r.Times.Min)
		maxt = max(maxt, r.Times.Max)
	}
	return mint, maxt, warning, err
}

func (a *asked) reach(ctx context.Context) (r reach, err error) {
	r.Times = a.Times
	if from, ok := a.view.from.Usage.(api.DeletionReacher); ok {
		r.Times.Min, r.Times.Max, r.Warning, err = from.DeletionReach(ctx, a.Times.Min, a.Times.Max, a.selectors)
	}
	return r, err
}
