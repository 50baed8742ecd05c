package lifetest

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
)

// model is what the manual promises. It never drops a sample for its age. It notes in which
// resolutions the sample has been promised without a break. So at any time a sample is one of:
//
//   - kept: a read has to show it, or name its time as missing;
//   - expired in every resolution that it may have: no read shows it;
//   - neither, as after a policy was made longer: a read may show it, once.
type model struct {
	now      int64
	grace    int64
	settings settings
	replaced []replaced
	series   []*series
	used     resolutions // all that settings ever named
	// doubted says that the nodes may distrust their clock. Then samples expire later.
	doubted bool
}

// replaced are settings whose data stays until their grace ends.
type replaced struct {
	settings
	until int64
}

type series struct {
	tenant  string
	id      string // the label s
	labels  labels.Labels
	samples []sample // ascending
	// whole is, for each resolution, the time after which nothing was ever given up.
	whole [len(widths)]int64
}

type sample struct {
	t        int64
	promised resolutions
	stored   resolutions // promised windows that have been made; they outlive their width's setting
}

// slack is the time that a step or its checks may take.
const slack = 30 * second

// native is the series of native histograms.
const native = "e"

// histogramOf and valueOf let a number stand for a histogram: its count plus its sum.
func histogramOf(v float64) *histogram.FloatHistogram {
	return &histogram.FloatHistogram{Count: v / 4, Sum: 3 * v / 4, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []float64{v / 4}}
}

func valueOf(f float64, h *histogram.FloatHistogram) float64 {
	if h == nil {
		return f
	}
	return h.Count + h.Sum
}

func newModel(tenants []string, histograms bool) *model {
	m := &model{}
	all := [][3]string{{"a", "g", "prod"}, {"b", "g", "dev"}, {"c", "c_total", "dev"}, {"d", "billing_x", "prod"}}
	if histograms {
		all = append(all, [3]string{native, "h_seconds", "dev"})
	}
	for _, tenant := range tenants {
		for _, s := range all {
			m.series = append(m.series, &series{tenant: tenant, id: s[0], labels: labels.FromStrings("__name__", s[1], "env", s[2], "s", s[0])})
		}
	}
	return m
}

// value is a function of series and time, so a repeated sample is the same sample. It is
// positive, or a stale marker.
func (s *series) value(t int64) float64 {
	mixed := (uint64(t) + uint64(s.id[0])) * 0x9e3779b97f4a7c15 >> 40
	switch {
	case s.id == "c" || s.id == native: // a counter with resets
		return float64(1 + t%(17*hour)/second)
	case s.id == "b" && mixed%16 == 0:
		return math.Float64frombits(value.StaleNaN)
	}
	return float64(1+mixed%1000) / 10
}

func (s *series) find(t int64) (int, bool) {
	return slices.BinarySearchFunc(s.samples, t, func(p sample, t int64) int { return cmp.Compare(p.t, t) })
}

// between returns the samples from one time to another, both included.
func (s *series) between(from, to int64) []sample {
	i, _ := s.find(from)
	j, _ := s.find(to + 1)
	return s.samples[i:max(i, j)]
}

func floor(t, width int64) int64 { return t - t%width }

// windowEnd returns the end of the window that holds t. A window includes its end.
func windowEnd(t, width int64) int64 {
	if width == 0 {
		return t
	}
	return floor(t+width-1, width)
}

func (m *model) clone() *model {
	c := *m
	c.replaced = slices.Clone(m.replaced)
	c.series = nil
	for _, s := range m.series {
		copied := *s
		copied.samples = slices.Clone(s.samples)
		c.series = append(c.series, &copied)
	}
	return &c
}

func (m *model) selected(tenant string, by selector) (list []*series) {
	for _, s := range m.series {
		if s.tenant == tenant && by.selects(s.id) {
			list = append(list, s)
		}
	}
	return list
}

// cutoff returns the time before which reads leave a resolution out.
func (m *model) cutoff(s *series, r int) int64 { return m.now - m.settings.keep(s, r) }

func (m *model) expired(s *series, r int, t int64) bool { return !m.doubted && t < m.cutoff(s, r) }

// storedFrom returns the time from which a resolution has to stay stored.
func (m *model) storedFrom(s *series, r int) int64 {
	keep := m.settings.keep(s, r)
	for _, old := range m.replaced {
		if m.now+slack < old.until {
			keep = max(keep, old.keep(s, r))
		}
	}
	return m.now + slack - keep
}

// change puts other settings in force.
func (m *model) change(to settings, now int64) {
	m.replaced = append(m.replaced, replaced{m.settings, now + m.grace})
	m.settings = to
	m.age(now)
}

// age moves the clock of a running database. First windows are promised of all that they can
// be made of. Then the promises end that have expired.
func (m *model) age(now int64) {
	m.now = now
	m.used |= only(raw) | m.settings.widths | m.settings.named()
	for _, s := range m.series {
		wanted := m.settings.wanted(s)
		var from [len(widths)]int64
		for r := range widths {
			from[r] = m.storedFrom(s, r)
		}
		for i := range s.samples {
			p := &s.samples[i]
			p.promised |= wanted & madeOf(p.promised)
			p.promised &= only(raw) | wanted | p.stored
			for r := range widths {
				if p.t <= from[r] {
					p.promised &^= only(r)
				}
			}
			p.stored &= p.promised
		}
		before := s.whole
		for r := range widths {
			if r != raw && !wanted.has(r) {
				s.whole[r] = math.MaxInt64
				continue
			}
			for source := range r {
				if madeOf(only(source)).has(r) {
					s.whole[r] = min(s.whole[r], before[source])
				}
			}
			s.whole[r] = max(s.whole[r], from[r])
		}
	}
}

// madeOf returns the windows that can be made of some resolutions.
func madeOf(sources resolutions) (set resolutions) {
	for r := raw + 1; r < len(widths); r++ {
		for source := range r {
			if sources.has(source) && (source == raw || widths[r]%widths[source] == 0) {
				set |= only(r)
			}
		}
	}
	return set
}

// downsampled notes that the days that are over have their windows.
func (m *model) downsampled() {
	for _, s := range m.series {
		over := s.between(0, floor(m.now-6*hour, day)-1)
		for i := range over {
			over[i].stored |= over[i].promised & m.settings.widths
		}
	}
}

// mustAccept reports whether a write has no reason to be refused.
func (m *model) mustAccept(s *series, t int64) bool {
	return t > m.cutoff(s, raw)+slack && t > s.whole[raw]
}

// write adds a sample. It is promised if it was acknowledged.
func (m *model) write(s *series, t int64, acknowledged bool) {
	i, found := s.find(t)
	if !found {
		s.samples = slices.Insert(s.samples, i, sample{t: t})
	}
	if acknowledged {
		s.samples[i].promised |= only(raw)
	}
}

// remove deletes samples. Windows cannot be cut, so those on the borders go too.
func (m *model) remove(tenant string, by selector, from, to int64) {
	for _, s := range m.selected(tenant, by) {
		s.samples = slices.DeleteFunc(s.samples, func(p sample) bool { return from <= p.t && p.t <= to })
		for i := range s.samples {
			p := &s.samples[i]
			for r, width := range widths {
				end := windowEnd(p.t, width)
				if r != raw && m.used.has(r) && end >= from && end-width < to {
					p.promised &= only(raw)
					p.stored = 0
				}
			}
		}
	}
}

// keptIn reports whether a sample is promised and readable in a resolution.
func (m *model) keptIn(s *series, p sample, r int) bool {
	return p.promised.has(r) && p.t > m.cutoff(s, r)+slack
}

// kept reports whether reads have to show a sample, or name its time.
func (m *model) kept(s *series, p sample) bool {
	for r := range widths {
		if m.keptIn(s, p, r) {
			return true
		}
	}
	return false
}

// possible reports whether reads may show a sample. A window that straddles its cutoff may
// show expired samples.
func (m *model) possible(s *series, p sample) bool {
	for r, width := range widths {
		if m.used.has(r) && !m.expired(s, r, windowEnd(p.t, width)) {
			return true
		}
	}
	return false
}

// uncertain reports whether reads are free to show or leave out a sample of a time.
func (m *model) uncertain(s *series, from, to int64) bool {
	return slices.ContainsFunc(s.between(from, to), func(p sample) bool { return m.possible(s, p) && !m.kept(s, p) })
}

// whole reports whether each day of a time was promised all along, in one resolution that
// suits a read. Then the read has no excuse.
func (m *model) whole(list []*series, from, to int64, suits resolutions) bool {
	for ; from <= to; from = floor(from, day) + day {
		found := false
		for r := range widths {
			judged, start := list, from
			if r == raw && !m.hasSamples(list[0].tenant, floor(from, day)) {
				// The server judges a day without samples as one, whatever is asked of it.
				judged, start = m.selected(list[0].tenant, everything), floor(from, day)
			}
			found = found || suits.has(r) && !slices.ContainsFunc(judged, func(s *series) bool { return !m.wholeFrom(s, r, start) })
		}
		if !found {
			return false
		}
	}
	return true
}

// hasSamples reports whether a tenant's day keeps any sample as it was written.
func (m *model) hasSamples(tenant string, start int64) bool {
	return slices.ContainsFunc(m.selected(tenant, everything), func(s *series) bool {
		return slices.ContainsFunc(s.between(start, start+day-1), func(p sample) bool { return m.keptIn(s, p, raw) })
	})
}

// wholeFrom reports whether the rest of a day was promised all along. The server knows the
// present cutoff of samples to the millisecond, and all other losses by the day.
func (m *model) wholeFrom(s *series, r int, from int64) bool {
	cutoff := m.cutoff(s, r) + slack
	if r == raw && s.whole[r] <= cutoff {
		return from > cutoff
	}
	return floor(from, day) > max(s.whole[r], cutoff)
}
