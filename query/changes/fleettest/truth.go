package fleettest

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// Cause is a planted fault.
type Cause struct {
	// Each of Metrics shows the cause, in the series that have Labels. A classic histogram is named without its suffixes.
	// Metrics that show only a symptom are not listed.
	Metrics []string
	Labels  map[string]string
	// The fault begins at Onset, has its whole strength at Full, and lasts until Until.
	Onset, Full, Until time.Time
}

// Rollout replaces all pods of a service. The first new pod starts at Start, and the last old pod stops at End.
type Rollout struct {
	Service    string
	From, To   string // versions
	Start, End time.Time
	// Asked means that the incident is about this service.
	Asked bool
}

// Scaling changes the number of a service's pods.
type Scaling struct {
	Service  string
	From, To int
	At       time.Time
}

// Shows reports whether a selector picks out a cause. It must select one of the cause's metrics in exactly the
// targets, pods, routes and databases that have the fault, by whichever labels. A wider or narrower selector fails.
func (f *Fleet) Shows(c Cause, selector []*labels.Matcher) bool {
	return slices.ContainsFunc(c.Metrics, func(metric string) bool {
		selected, faulty := map[string]bool{}, map[string]bool{}
		overlap := false
		for _, s := range f.Series {
			if family(s.Labels.Get("__name__")) != family(metric) || !f.exists(s, c.Until.Unix()) {
				continue
			}
			place := s.Labels.MatchLabels(true, "instance", "pod", "route", "datname", "peer").String()
			if s.Matches(selector) {
				selected[place] = true
			}
			if has(s.Labels, c.Labels) {
				faulty[place] = true
				overlap = overlap || s.Matches(selector)
			}
		}
		return overlap && maps.Equal(selected, faulty)
	})
}

// Matches reports whether a selector selects the series.
func (s Series) Matches(selector []*labels.Matcher) bool {
	return !slices.ContainsFunc(selector, func(m *labels.Matcher) bool { return !m.Matches(s.Labels.Get(m.Name)) })
}

func (f *Fleet) exists(s Series, at int64) bool {
	return f.times[s.first] <= at && at <= f.times[s.first+len(s.values)-1]
}

func family(name string) string {
	for _, suffix := range []string{"_bucket", "_sum", "_count"} {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

func has(ls labels.Labels, wanted where) bool {
	for name, value := range wanted {
		if ls.Get(name) != value {
			return false
		}
	}
	return true
}
