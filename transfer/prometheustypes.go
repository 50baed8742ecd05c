package transfer

import (
	"context"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
)

// metricType says how the downsampled windows of a metric become samples. Blocks do not record it.
type metricType int

const (
	gaugeType metricType = iota
	// guessedCounter may be a gauge that seldom falls, so no sample leaves the minimum and maximum of its window.
	guessedCounter
	// knownCounter keeps its increase, even if that needs a value that it never had.
	knownCounter
)

// typeOf decides a metric's type from the whole block, so that neither a filter nor a resumed import changes it.
func (r *coarseReader) typeOf(ctx context.Context, b *block, name string) metricType {
	kind, decided := b.types[name]
	if decided {
		return kind
	}
	name = strings.Clone(name)
	switch o := r.from.options; {
	case o.Gauges != nil && o.Gauges.Matches(name):
	case o.Counters != nil && o.Counters.Matches(name):
		kind = knownCounter
	default:
		var surprise string
		kind, surprise = r.weigh(ctx, b, name).decide(name, r.hasCounterName(ctx, b, name))
		r.from.noteSurprise(name, surprise)
	}
	b.types[name] = kind
	return kind
}

// hasCounterName reports whether a metric ends in _total, or is part of a histogram or summary. A lone queue_count is neither.
func (r *coarseReader) hasCounterName(ctx context.Context, b *block, name string) bool {
	exists := func(metric string, more ...*labels.Matcher) bool {
		hints := &storage.SelectHints{Start: b.from, End: b.to, DisableTrimming: true}
		return r.queriers[b].Select(ctx, false, hints, append(more, &labels.Matcher{Name: model.MetricNameLabel, Value: metric})...).Next()
	}
	withBound := &labels.Matcher{Type: labels.MatchNotEqual, Name: model.BucketLabel}
	cut := max(strings.LastIndexByte(name, '_'), 0)
	switch family, suffix := name[:cut], name[cut:]; suffix {
	case "_bucket":
		return exists(name, withBound)
	case "_count":
		return exists(family+"_sum") || exists(family+"_bucket", withBound)
	case "_sum":
		return exists(family+"_count") || exists(family+"_bucket", withBound)
	default:
		return suffix == "_total"
	}
}

// decide returns a metric's type, and the line of the report that lists it, if any.
func (e evidence) decide(name string, hasCounterName bool) (_ metricType, surprise string) {
	counter, fallsOften := e.isCounter(name), 2*e.resets > e.rises
	switch {
	case counter && hasCounterName && fallsOften:
		return knownCounter, "counters by their names, although their values often fall (--gauge overrides it)"
	case counter && hasCounterName:
		return knownCounter, ""
	case counter && !fallsOften && e.rises == 0: // A constant is the same as either type.
		return guessedCounter, ""
	case counter && !fallsOften:
		return guessedCounter, "counters by a guess, because their values rise. Their samples stay within each window's minimum and " +
			"maximum, so the increase may be off where resets follow closely: --counter makes it exact, and --gauge stores means"
	case namedLikeCounter(name):
		return gaugeType, "means, because their values fall (--counter overrides it)"
	default:
		return gaugeType, ""
	}
}
