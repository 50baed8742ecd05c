package scrape

import (
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/series"
)

// familyIdleMax is for how many scrapes a family stays after its comments left the page.
const familyIdleMax = 10

// families is the metadata of a target. It implements scrape.MetricMetadataStore.
type families struct {
	mu   sync.Mutex // for writes, and for reads by others than the loop
	list []family
}

type family struct {
	*series.Metadata       // shared, and never changed
	idle             int32 // scrapes since it was listed
	listed           bool  // on this scrape's page
	owned            bool  // its cache is charged for the Metadata
}

// unlist begins a scrape whose page may differ from the last one.
func (f *families) unlist() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.list {
		f.list[i].listed = false
	}
}

// set lists the family at an index with this metadata. The index behind the last adds one.
func (f *families) set(i int, m *series.Metadata, owned bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i == len(f.list) {
		f.list = append(f.list, family{})
	}
	f.list[i] = family{Metadata: m, listed: true, owned: owned}
}

// drop forgets all families.
func (f *families) drop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = nil
}

// advance ends a scrape.
func (f *families) advance(forget bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.list {
		if one := &f.list[i]; !one.listed && one.idle <= familyIdleMax {
			one.idle++
		}
	}
	if forget {
		f.list = slices.DeleteFunc(f.list, func(one family) bool { return one.idle > familyIdleMax })
	}
}

// ListMetadata implements scrape.MetricMetadataStore.
func (f *families) ListMetadata() []scrape.MetricMetadata {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make([]scrape.MetricMetadata, len(f.list))
	for i, one := range f.list {
		all[i] = one.exported()
	}
	return all
}

// GetMetadata implements scrape.MetricMetadataStore.
func (f *families) GetMetadata(name string) (scrape.MetricMetadata, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, one := range f.list {
		if one.Metric == name {
			return one.exported(), true
		}
	}
	return scrape.MetricMetadata{}, false
}

// SizeMetadata implements scrape.MetricMetadataStore.
func (f *families) SizeMetadata() (bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, one := range f.list {
		bytes += len(one.Type) + len(one.Help) + len(one.Unit)
	}
	return bytes
}

// LengthMetadata implements scrape.MetricMetadataStore.
func (f *families) LengthMetadata() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.list)
}

func (f family) exported() scrape.MetricMetadata {
	return scrape.MetricMetadata{MetricFamily: f.Metric, Type: f.Type, Help: f.Help, Unit: f.Unit}
}

// belongs reports whether a metric is one of a family's.
func belongs(metric string, m *series.Metadata) bool {
	if !strings.HasPrefix(metric, m.Metric) {
		return false
	}
	var suffixes []string
	switch m.Type {
	case model.MetricTypeCounter:
		return strings.TrimSuffix(metric, "_total") == strings.TrimSuffix(m.Metric, "_total")
	case model.MetricTypeInfo:
		return strings.TrimSuffix(metric, "_info") == strings.TrimSuffix(m.Metric, "_info")
	case model.MetricTypeHistogram:
		suffixes = []string{"_bucket", "_sum", "_count"}
	case model.MetricTypeGaugeHistogram:
		suffixes = []string{"_bucket", "_gsum", "_gcount"}
	case model.MetricTypeSummary:
		suffixes = []string{"_sum", "_count"}
	}
	for _, suffix := range suffixes {
		if stem, ok := strings.CutSuffix(metric, suffix); ok {
			return stem == m.Metric
		}
	}
	return metric == m.Metric
}
