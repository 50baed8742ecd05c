package merge

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/query/exec"
)

// List is series in label order.
type List interface {
	Len() int
	Labels(i int) labels.Labels
}

// Part is one of the selections that are merged.
type Part[S List] struct {
	Selection S
	// Keep says which of its series count; nil: all.
	Keep func(labels.Labels) bool
}

// place is the number that a series has in a part.
type place struct{ part, series int32 }

// Union is the series of several parts, each once. It implements List.
type Union struct {
	labels []labels.Labels
	places []place
	ends   []int32 // of each series' places
}

// Unite merges the labels of parts.
func Unite[S List](parts []Part[S]) *Union {
	type head struct {
		place
		labels labels.Labels
	}
	var heads []head // the next series of each part, the least one last
	advance := func(at place) {
		for p := &parts[at.part]; int(at.series) < p.Selection.Len(); at.series++ {
			if ls := p.Selection.Labels(int(at.series)); p.Keep == nil || p.Keep(ls) {
				i, _ := slices.BinarySearchFunc(heads, ls, func(h head, ls labels.Labels) int { return labels.Compare(ls, h.labels) })
				heads = slices.Insert(heads, i, head{at, ls})
				return
			}
		}
	}
	most := 0
	for k := range parts {
		most += parts[k].Selection.Len()
		advance(place{part: int32(k)})
	}
	u := &Union{labels: make([]labels.Labels, 0, most), places: make([]place, 0, most), ends: make([]int32, 0, most)}
	for len(heads) > 0 {
		least := heads[len(heads)-1]
		heads = heads[:len(heads)-1]
		if n := len(u.labels); n == 0 || !labels.Equal(u.labels[n-1], least.labels) {
			u.labels = append(u.labels, least.labels)
			u.ends = append(u.ends, 0)
		}
		u.places = append(u.places, least.place)
		u.ends[len(u.ends)-1] = int32(len(u.places))
		advance(place{least.part, least.series + 1})
	}
	return u
}

// Len implements List.
func (u *Union) Len() int { return len(u.labels) }

// Labels implements List.
func (u *Union) Labels(i int) labels.Labels { return u.labels[i] }

func (u *Union) placesOf(i int) []place {
	if i == 0 {
		return u.places[:u.ends[0]]
	}
	return u.places[u.ends[i-1]:u.ends[i]]
}

// Find returns the number of a series in a list.
func Find(in List, ls labels.Labels) (i int, found bool) {
	for end := in.Len(); i < end; {
		if middle := i + (end-i)/2; labels.Compare(in.Labels(middle), ls) < 0 {
			i = middle + 1
		} else {
			end = middle
		}
	}
	return i, i < in.Len() && labels.Equal(in.Labels(i), ls)
}

// Samples returns the series of all parts, with their samples joined.
func Samples(parts []Part[exec.Selection]) exec.Selection {
	if len(parts) == 1 && parts[0].Keep == nil {
		return parts[0].Selection
	}
	return &selection{Union: Unite(parts), parts: parts}
}

type selection struct {
	*Union
	parts []Part[exec.Selection]
}

// Reader implements exec.Selection.
func (s *selection) Reader() exec.Reader {
	return &reader{set: s, alone: make([]exec.Reader, len(s.parts)), joining: make([]exec.Reader, len(s.parts))}
}

// reader opens the readers of the parts when it needs them.
type reader struct {
	set *selection
	// The readers in alone read series that one part has, and may take the shortcuts that the caller
	// allows. Those in joining give every sample.
	alone, joining []exec.Reader

	pick                 func(times *chunks.Columns) column.Sieve
	counters, totalsOnly bool

	versions []*chunks.Columns
	joiner   joiner
}

// Sieve implements exec.SievingReader.
func (r *reader) Sieve(pick func(times *chunks.Columns) column.Sieve) {
	r.pick = pick
	r.allow(r.alone...)
}

// AcceptCounters implements exec.CounterReader.
func (r *reader) AcceptCounters(totalsOnly bool) {
	r.counters = true
	r.totalsOnly = totalsOnly
	r.allow(r.alone...)
}

func (r *reader) allow(readers ...exec.Reader) {
	for _, part := range readers {
		if sieving, ok := part.(exec.SievingReader); ok && r.pick != nil {
			sieving.Sieve(r.pick)
		}
		if counting, ok := part.(exec.CounterReader); ok && r.counters {
			counting.AcceptCounters(r.totalsOnly)
		}
	}
}

func (r *reader) aloneIn(part int32) exec.Reader {
	if r.alone[part] == nil {
		r.alone[part] = r.set.parts[part].Selection.Reader()
		r.allow(r.alone[part])
	}
	return r.alone[part]
}

// Read implements exec.Reader.
func (r *reader) Read(ctx context.Context, i int) (*chunks.Columns, error) {
	places := r.set.placesOf(i)
	if len(places) == 1 {
		return r.aloneIn(places[0].part).Read(ctx, int(places[0].series))
	}
	r.versions = r.versions[:0]
	for _, at := range places {
		if r.joining[at.part] == nil {
			r.joining[at.part] = r.set.parts[at.part].Selection.Reader()
		}
		c, err := r.joining[at.part].Read(ctx, int(at.series))
		if err != nil {
			return nil, err
		}
		if c.Len() > 0 || len(r.versions) == 0 && at == places[len(places)-1] {
			r.versions = append(r.versions, c)
		}
	}
	return r.joiner.join(r.versions)
}

// Last implements exec.LastReader.
func (r *reader) Last(ctx context.Context, i int, from, to int64) (t int64, v float64, h []byte, ok bool, err error) {
	if places := r.set.placesOf(i); len(places) == 1 {
		if last, can := r.aloneIn(places[0].part).(exec.LastReader); can {
			return last.Last(ctx, int(places[0].series), from, to)
		}
	}
	c, err := r.Read(ctx, i)
	if err != nil {
		return 0, 0, nil, false, err
	}
	if first, end := c.Within(from+1, to); first < end {
		t, v, ok = c.Times[end-1], c.Values[end-1], true
	}
	for _, s := range slices.Backward(c.Histograms) {
		if s.Time <= from || ok && s.Time < t {
			break
		}
		if s.Time <= to {
			return s.Time, 0, s.Histogram, true, nil
		}
	}
	return t, v, nil, ok, nil
}

// Summarize implements exec.SummaryReader for the series that one part has.
func (r *reader) Summarize(ctx context.Context, i int, kind chunks.SummaryKind) (summary *chunks.Summary, decoded int, err error) {
	if places := r.set.placesOf(i); len(places) == 1 {
		if part, can := r.aloneIn(places[0].part).(exec.SummaryReader); can {
			return part.Summarize(ctx, int(places[0].series), kind)
		}
	}
	return nil, 0, nil
}

// Close implements exec.Reader.
func (r *reader) Close() {
	for _, readers := range [...][]exec.Reader{r.alone, r.joining} {
		for _, part := range readers {
			if part != nil {
				part.Close()
			}
		}
		clear(readers)
	}
}
