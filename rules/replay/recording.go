package replay

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/rules/status"
)

const (
	// recordedRoundsMax bounds the rounds of a recording that one query may read.
	recordedRoundsMax = 1_000_000
	// pointBytes includes the spare room of a growing slice.
	pointBytes  = 24
	seriesBytes = 256
)

// recording is a recording rule, with its results for the current window.
type recording struct {
	rule
	// series has the rounds from first to last, by labels. It is nil until a query needs them.
	series      map[string]*recorded
	first, last int64
	// written are the series of the last round that succeeded.
	written []*recorded
	// A rule is circular if it was asked for while it was being computed. Its stored results are read then.
	computing, circular bool
}

type recorded struct {
	promql.Series
	seen int64 // the last round that had it
}

// supply computes the recordings that a query reads, and lays them over the stored series.
func (r *run) supply(ctx context.Context, reader *rule, q *status.RangeQuery) error {
	var inputs []*recording
	for _, read := range r.history.Selections(*q) {
		stored := true
		for _, rec := range r.recordings {
			if !rec.selectedBy(read.Matchers) {
				continue
			}
			if err := rec.compute(ctx, r, read.Min, min(read.Max, r.Now.UnixMilli())); err != nil {
				return err
			}
			rec.warnReader(reader)
			if rec.circular {
				continue
			}
			stored = stored && !rec.answers(read.Matchers)
			if !slices.Contains(inputs, rec) {
				inputs = append(inputs, rec)
			}
		}
		if stored {
			q.Stored = append(q.Stored, read)
		}
	}
	if len(inputs) > 0 {
		q.Overlay = func(stored storage.Querier) storage.Querier { return overlay{stored, inputs} }
	}
	return nil
}

// selectedBy reports whether a selector may match the rule's results. A selector without a name is not meant for them.
func (rec *recording) selectedBy(selector []*labels.Matcher) (named bool) {
	for _, m := range selector {
		switch {
		case m.Name == model.MetricNameLabel:
			if !m.Matches(rec.name) {
				return false
			}
			named = true
		case rec.labels.Has(m.Name) && !m.Matches(rec.labels.Get(m.Name)):
			return false
		}
	}
	return named
}

// answers reports whether the rule replaces all that a selector matches.
func (rec *recording) answers(selector []*labels.Matcher) bool {
	fixed := labels.NewBuilder(labels.EmptyLabels())
	for _, m := range selector {
		if m.Type == labels.MatchEqual {
			fixed.Set(m.Name, m.Value)
		}
	}
	return rec.replaces(fixed.Labels())
}

// replaces reports whether a stored series has the rule's name and labels.
func (rec *recording) replaces(ls labels.Labels) bool {
	same := ls.Get(model.MetricNameLabel) == rec.name
	rec.labels.Range(func(l labels.Label) { same = same && ls.Get(l.Name) == l.Value })
	return same
}

func (rec *recording) warnReader(reader *rule) {
	if rec.circular {
		reader.warn(rec.name + " depends on its own results, so the replay reads the stored ones")
		return
	}
	if rec.group == reader.group && rec.index > reader.index {
		reader.warn(fmt.Sprintf("%s comes after %s in its group, so a running group reads it one round later", rec.name, reader.name))
	}
	if rec.failedRounds > 0 {
		reader.warn(fmt.Sprintf("%s has failed rounds, first at %s", rec.name, rec.firstFailure))
	}
	reader.warn(rec.warnings...)
}

// compute makes sure that series has the rounds between two times.
func (rec *recording) compute(ctx context.Context, r *run, from, to int64) error {
	rec.circular = rec.circular || rec.computing
	first, last := rec.rounds.From(max(from, 0)), rec.rounds.Until(to)
	if rec.circular || first > last || rec.series != nil && rec.first <= first && last <= rec.last {
		return nil
	}
	if rec.series != nil { // Another selector may rely on these rounds.
		first, last = min(first, rec.first), max(last, rec.last)
	}
	if (last-first)/rec.rounds.Every >= recordedRoundsMax {
		return fmt.Errorf("%w: a query reads more than %d rounds of %s", status.ErrOverLimit, recordedRoundsMax, rec.name)
	}
	rec.series = map[string]*recorded{}
	rec.first, rec.last = first, last
	rec.computing = true
	err := rec.evaluate(ctx, r, first, last, func(result promql.Matrix, first, last int64) error {
		return rec.consume(r, result, first, last)
	})
	rec.computing = false
	rec.written = nil
	if err != nil {
		rec.series = nil
	}
	return err
}

// consume copies a result under the rule's name and labels, with a stale marker wherever a series ends.
func (rec *recording) consume(r *run, result promql.Matrix, first, last int64) error {
	targets := make([]*recorded, len(result))
	for i, s := range result {
		builder := labels.NewBuilder(s.Metric).Set(model.MetricNameLabel, rec.name)
		rec.labels.Range(func(l labels.Label) { builder.Set(l.Name, l.Value) })
		ls := builder.Labels()
		key := ls.String()
		if err := r.holdRecorded(seriesBytes + int64(2*len(key)+result[i:i+1].TotalSamples()*pointBytes)); err != nil {
			return err
		}
		if rec.series[key] == nil {
			rec.series[key] = &recorded{promql.Series{Metric: ls, Floats: make([]promql.FPoint, 0, len(s.Floats)+1)}, never}
		}
		targets[i] = rec.series[key]
	}
	return eachRound(result, first, last, rec.rounds.Every, func(at int64, samples promql.Vector, origins []int) error {
		for _, origin := range origins {
			if targets[origin].seen == at {
				rec.fail(at, sameLabels)
				return nil
			}
			targets[origin].seen = at
		}
		if rec.overLimit(at, len(samples)) {
			return nil
		}
		for _, s := range rec.written {
			if s.seen != at {
				s.Floats = append(s.Floats, promql.FPoint{T: at, F: math.Float64frombits(value.StaleNaN)})
			}
		}
		rec.written = rec.written[:0]
		for i, sample := range samples {
			s := targets[origins[i]]
			if sample.H != nil {
				s.Histograms = append(s.Histograms, promql.HPoint{T: at, H: sample.H.Copy()})
			} else {
				s.Floats = append(s.Floats, promql.FPoint{T: at, F: sample.F})
			}
			rec.written = append(rec.written, s)
		}
		return nil
	})
}
