package catchup

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
)

// Extras are exemplars and metadata. They follow the samples of a slice in the same stream.
const (
	// lookupSamples bounds a lookup of exemplars, which does not stream. It covers about so many samples, or sliceMin of one metric.
	lookupSamples = 1 << 17
	// frameDescriptions bounds a frame of metadata.
	frameDescriptions = 128
)

// volume is what a read has sent of one metric.
type volume struct {
	samples int64
	times   span
}

// lookup selects the exemplars of some metrics, or of all others.
type lookup struct {
	match   labels.MatchType
	metrics []string // as patterns
	times   span
}

// lookups divides all metrics and times of a slice, also those without samples.
func lookups(sent map[string]*volume, slice span) (all []lookup) {
	var done, group []string
	var samples int64
	for _, metric := range slices.Sorted(maps.Keys(sent)) {
		v := sent[metric]
		pattern := []string{regexp.QuoteMeta(metric)}
		if v.samples > lookupSamples {
			width := max((v.times.Max-v.times.Min)/(v.samples/lookupSamples+1), sliceMin)
			from := slice.Min
			for to := v.times.Min + width; to < v.times.Max; to += width {
				all = append(all, lookup{labels.MatchRegexp, pattern, span{from, to}})
				from = to + 1
			}
			all = append(all, lookup{labels.MatchRegexp, pattern, span{from, slice.Max}})
			done = append(done, pattern...)
			continue
		}
		if samples += v.samples; samples > lookupSamples {
			all = append(all, lookup{labels.MatchRegexp, group, slice})
			done = append(done, group...)
			group = nil
			samples = v.samples
		}
		group = append(group, pattern...)
	}
	return append(all, lookup{labels.MatchNotRegexp, done, slice})
}

// extras follows read.
func (p *packer) extras(ctx context.Context, from api.Source, slice span, selector []*labels.Matcher) error {
	querier, err := from.Exemplars.ExemplarQuerier(ctx)
	if err != nil {
		return err
	}
	for _, l := range lookups(p.sent, slice) {
		if err := p.exemplars(querier, l, selector); err != nil {
			return err
		}
	}
	wanted := families{}
	for metric := range p.sent {
		wanted.add(metric)
	}
	var described []series.Metadata
	for family, list := range from.Metadata("", -1, -1) {
		if wanted[family] {
			described = append(described, list...)
		}
	}
	for some := range slices.Chunk(described, frameDescriptions) {
		text, _ := json.Marshal(some) // No field can fail.
		if err := p.send(append([]byte{frameMetadata}, text...)); err != nil {
			return err
		}
	}
	return nil
}

func (p *packer) exemplars(from storage.ExemplarQuerier, l lookup, selector []*labels.Matcher) error {
	named, err := labels.NewMatcher(l.match, series.MetricName, strings.Join(l.metrics, "|"))
	if err != nil {
		return err
	}
	found, err := from.Select(l.times.Min, l.times.Max, append(slices.Clip(selector), named))
	if err != nil {
		return err
	}
	var own series.Labels
	for _, r := range found {
		if p.hides(r.SeriesLabels) {
			continue
		}
		p.labels = series.AppendLabels(p.labels[:0], r.SeriesLabels)
		p.open = false
		for _, x := range r.Exemplars {
			p.openRow()
			own = series.AppendLabels(own[:0], x.Labels)
			p.batch.AddEncodedExemplar(x.Ts, x.Value, own)
			if p.bytes += sampleBytes + len(own); p.bytes < frameBytes {
				continue
			}
			if err := p.flush(); err != nil {
				return err
			}
		}
	}
	return p.flush()
}

// families has the names under which some metrics may be described.
type families map[string]bool

func (f families) add(metric string) {
	f[metric] = true
	f[metric[:max(strings.LastIndexByte(metric, '_'), 0)]] = true // without _bucket or _total
}

// describe stores the metadata of the metrics that the slice has brought. A description of this region stays.
func (f *fetcher) describe(text []byte) error {
	var b series.Batch
	if err := json.Unmarshal(text, &b.Metadata); err != nil {
		return err
	}
	if f.described == nil {
		err := f.term.o.Samples.Extras(f.term.ctx, f.job.Tenant, func(from api.Source) error {
			f.described = from.Metadata("", -1, -1)
			return nil
		})
		if err != nil {
			return err
		}
	}
	b.Metadata = slices.DeleteFunc(b.Metadata, func(m series.Metadata) bool { return !f.brought[m.Metric] || f.described[m.Metric] != nil })
	if len(b.Metadata) == 0 {
		return nil
	}
	_, err := f.term.o.Samples.Append(f.term.ctx, f.job.Tenant, &b)
	return err
}

// compareExemplars is compare for a frame of exemplars. The store itself shows equal ones of one series once.
func (m *merger) compareExemplars(ctx context.Context, from api.Source, selector []*labels.Matcher, byBase map[string][]*arriving) error {
	querier, err := from.Exemplars.ExemplarQuerier(ctx)
	if err != nil || len(m.known) == 0 {
		return err
	}
	times := never
	for _, rows := range byBase {
		for _, a := range rows {
			for _, at := range a.times {
				times = span{min(times.Min, at), max(times.Max, at)}
			}
		}
	}
	found, err := querier.Select(times.Min, times.Max, selector)
	var own series.Labels
	for _, r := range found {
		base, added := m.split(r.SeriesLabels)
		for _, a := range byBase[base.String()] {
			if both := added & a.added; both != added && both != a.added {
				continue
			}
			for _, x := range r.Exemplars {
				own = series.AppendLabels(own[:0], x.Labels)
				if a.values[x.Ts] == exemplarBits(x.Value, own) {
					m.markTwin(a, r.SeriesLabels, added, x.Ts)
				}
			}
		}
	}
	return err
}

func exemplarBits(value float64, own series.Labels) uint64 {
	return math.Float64bits(value) ^ xxh3.Hash(own)
}
