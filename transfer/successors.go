package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// A successor is a stored series that continues an imported one under other labels.
//
//  1. The import keeps specimens of its series (shapes.go).
//  2. The server lists the series of their metrics, and of the names that those may have got.
//  3. A specimen that has later samples needs no successor. A series that has an imported shape is none.
//  4. The successor is the one series that differs least, and only as a change of servers explains (join.go).

const (
	// liveMillis is how long before the end of a history a series must have a sample to count as live.
	liveMillis         = 24 * 3600 * 1000
	specimensOfRequest = 200
	listedMax          = 2000
	searchTimeMax      = 2 * time.Minute
)

// search looks for successors.
type search struct {
	*Relabelled
	to       *Target
	renamed  map[string][]string // by an imported metric: the stored names that it may have got
	joins    map[join][]string   // with their metrics
	foreseen map[string]string   // a metric for each cause
}

// Splits says, after an import or Survey, which metrics have live series with other labels than their history.
// Correct is the beginning of the commands that join them.
func (r *Relabelled) Splits(ctx context.Context, to *Target, correct string) []string {
	ctx, cancel := context.WithTimeout(ctx, searchTimeMax)
	defer cancel()
	s := search{Relabelled: r, to: to, renamed: r.newNames(), joins: map[join][]string{}, foreseen: map[string]string{}}
	var err error
	for some := range slices.Chunk(r.shapes.current(), specimensOfRequest) {
		if err = s.compare(ctx, some); err != nil {
			err = fmt.Errorf("the comparison stopped at %s: %w", some[0].labels.Get(series.MetricName), err)
			break
		}
	}
	if err == nil && r.shapes.omitted != "" && len(r.stored) > 0 {
		err = fmt.Errorf("the import remembers %d MiB of labels and %d series of a metric, and had no room for all of %s. "+
			"Check a smaller part with --compare-labels", specimenBytesMax>>20, specimensOfMetricMax, r.shapes.omitted)
	}
	all := joinWarnings(s.joins, correct)
	for _, cause := range slices.Sorted(maps.Keys(s.foreseen)) {
		all = append(all, fmt.Sprintf("live samples may not continue metrics such as %s: %s. "+
			"Once the senders write here, repeat the import with --compare-labels, which prints the commands that join them", s.foreseen[cause], cause))
	}
	if err != nil {
		all = append(all, "not all imported series were compared with the live ones: "+err.Error())
	}
	return all
}

// newNames pairs the imported metrics with stored ones that have another spelling or a suffix, and were not imported.
func (r *Relabelled) newNames() map[string][]string {
	const namesMax = 20
	stems, renamed := map[string][]string{}, map[string][]string{}
	for name := range r.shapes.metrics {
		stems[stem(name)] = append(stems[stem(name)], name)
	}
	for _, name := range slices.Sorted(maps.Keys(r.stored)) {
		if r.shapes.metrics[name] != nil {
			continue
		}
		former := slices.Clone(stems[stem(name)])
		for i, c := range name {
			if c == '_' && r.shapes.metrics[name[:i]] != nil {
				former = append(former, name[:i])
			}
		}
		for _, old := range former {
			if len(renamed[old]) < namesMax && !slices.Contains(renamed[old], name) {
				renamed[old] = append(renamed[old], name)
			}
		}
	}
	return renamed
}

// namesOf returns the metrics that a successor may have.
func (s *search) namesOf(old labels.Labels) []string {
	return append([]string{metricOf(old)}, s.renamed[metricOf(old)]...)
}

func (s *search) compare(ctx context.Context, some []*specimen) error {
	var olds, asked []labels.Labels
	for _, e := range some {
		old, err := e.labels.Decode(&labels.ScratchBuilder{})
		if err != nil {
			return err
		}
		if olds = append(olds, old); slices.ContainsFunc(s.namesOf(old), func(name string) bool { return s.stored[name] }) {
			asked = append(asked, old)
		}
	}
	listed, err := s.list(ctx, asked, slices.MinFunc(some, byLast).last-liveMillis)
	if err != nil {
		return err
	}
	later, err := s.list(ctx, asked, min(s.shapes.newest, time.Now().UnixMilli())+1)
	if err != nil {
		return err
	}
	present, goesOn, others := map[uint64]bool{}, map[uint64]bool{}, map[string][]labels.Labels{}
	for _, ls := range later {
		goesOn[ls.Hash()] = true
	}
	for _, ls := range listed {
		if _, imported := s.shapes.all[s.shapes.keyOf(series.AppendLabels(nil, ls))]; !imported && !present[ls.Hash()] {
			others[metricOf(ls)] = append(others[metricOf(ls)], ls)
		}
		present[ls.Hash()] = true
	}
	// A history that reaches the present may go on, although no later sample has come yet.
	recent := s.shapes.newest > time.Now().UnixMilli()-lookback
	for _, old := range olds {
		if goesOn[old.Hash()] {
			continue
		}
		var candidates []labels.Labels
		for _, name := range s.namesOf(old) {
			candidates = append(candidates, others[name]...)
		}
		mayBeLive := recent && s.stored[metricOf(old)]
		// A specimen that the server has relabelled is absent, and its stored form is no successor.
		if live, found := successorOf(old, candidates); found && (s.dry || present[old.Hash()]) {
			j := joinOf(old, live, slices.Concat(candidates, later))
			s.joins[j] = append(s.joins[j], metricOf(old))
		} else if cause := foresee(old, !s.NoExternalLabels); cause != "" && !found && !mayBeLive {
			s.foreseen[cause] = cmp.Or(s.foreseen[cause], metricOf(old))
		}
	}
	return nil
}

// list returns the series from a time on that have the metrics of olds or their successors. If those are too many, it
// returns the first of them, and those whose labels do not contradict one of olds. That question costs the server more.
func (s *search) list(ctx context.Context, olds []labels.Labels, start int64) (all []labels.Labels, err error) {
	if len(olds) == 0 {
		return nil, nil
	}
	var names, narrow []string
	unread := &labels.Matcher{Name: "__ignore_usage__"} // for varve usage
	for _, old := range olds {
		names = append(names, s.namesOf(old)...)
		selector := []*labels.Matcher{anyOf(series.MetricName, s.namesOf(old)...), anyOf("job", old.Get("job"), jobOf(old)), unread}
		old.Range(func(l labels.Label) {
			if l.Name != series.MetricName {
				selector = append(selector, anyOf(l.Name, "", l.Value, usualValue(l)))
			}
			if name := translated(l.Name); !old.Has(name) {
				selector = append(selector, anyOf(name, "", l.Value))
			}
		})
		narrow = append(narrow, selectorText(selector))
	}
	for _, selectors := range [][]string{{selectorText([]*labels.Matcher{anyOf(series.MetricName, names...), unread})}, narrow} {
		form := url.Values{"match[]": selectors, "limit": {strconv.Itoa(listedMax)}}
		setTime(form, "start", max(start, 0))
		var found []labels.Labels
		err := s.to.ask(ctx, "series", form, &found)
		if all = append(all, found...); len(found) < listedMax && !errors.Is(err, io.ErrUnexpectedEOF) {
			return all, err
		}
	}
	return nil, fmt.Errorf("over %d stored series, or %d MiB of them, resemble the imported ones", listedMax, listBytesMax>>20)
}

// anyOf returns a matcher that serves only to be written.
func anyOf(name string, values ...string) *labels.Matcher {
	values = slices.Compact(slices.Sorted(slices.Values(values)))
	if len(values) == 1 {
		return &labels.Matcher{Name: name, Value: values[0]}
	}
	for i, value := range values {
		values[i] = regexp.QuoteMeta(value)
	}
	return &labels.Matcher{Type: labels.MatchRegexp, Name: name, Value: strings.Join(values, "|")}
}

func metricOf(ls labels.Labels) string { return ls.Get(series.MetricName) }

// Survey reads the source for Splits, and sends nothing.
func (r *Relabelled) Survey(ctx context.Context) (samples int, err error) {
	if r.stored == nil {
		return 0, errors.New("nothing was checked, because the server did not list its metrics: check its address, and the right to read")
	}
	r.dry = true
	parts, err := r.Parts(ctx)
	for i := 0; i < len(parts) && err == nil; i++ {
		err = r.Read(ctx, parts[i], batchSink(func(b *series.Batch) error {
			samples += len(b.Timestamps) + len(b.Histograms)
			return nil
		}))
	}
	return samples, err
}
