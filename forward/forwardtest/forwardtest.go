// Package forwardtest has a receiver of remote write for tests. It is as strict as a Prometheus without
// a window for late samples.
//
// Above: tests. Below: Prometheus's messages, which decode independently of package forward.
// Concurrency: all methods may be called together.
package forwardtest

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
)

// Sample is a float, or a histogram by its sum.
type Sample struct {
	Time      int64
	Bits      uint64
	Histogram bool
}

// Receiver stores samples by tenant and labels, as in `team-a{__name__="up"}`. One sample that is out of
// order rolls back a request of 1.0, and is left out of one of 2.0.
type Receiver struct {
	// These are set before the first request. With Keeps, a request of 1.0 is not rolled back either.
	Keeps bool
	// Refuses returns why a sample is refused, or "". It may be nil.
	Refuses func(name string, s Sample) string
	// Intercepts gets the series of each sample of a request, and reports whether it has responded. It may be nil.
	Intercepts func(w http.ResponseWriter, names []string) bool

	mu      sync.Mutex
	samples map[string][]Sample
	notes   []string
}

// sent is one series of a request.
type sent struct {
	name    string
	samples []Sample
}

// ServeHTTP implements http.Handler.
func (r *Receiver) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	body, err := io.ReadAll(q.Body)
	if err == nil {
		body, err = snappy.Decode(nil, body)
	}
	second := strings.Contains(q.Header.Get("Content-Type"), "v2")
	decode := decodeFirst
	if second {
		decode = decodeSecond
	}
	var all []sent
	var notes []string
	if err == nil {
		all, notes, err = decode(body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if r.Intercepts != nil {
		var names []string
		for _, s := range all {
			names = append(names, slices.Repeat([]string{s.name}, len(s.samples))...)
		}
		if r.Intercepts(w, names) {
			return
		}
	}
	written, refusal := r.store(q.Header.Get("X-Scope-OrgID"), all, notes, second || r.Keeps)
	if second && slices.ContainsFunc(all, func(s sent) bool { return len(s.samples) == 0 }) {
		refusal = cmp.Or(refusal, "TimeSeries must contain at least one sample or histogram")
	}
	if second {
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", strconv.Itoa(written))
	}
	if refusal != "" {
		http.Error(w, refusal, http.StatusBadRequest)
	}
}

func (r *Receiver) store(tenant string, all []sent, notes []string, partly bool) (written int, refusal string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := map[string][]Sample{}
	for _, s := range all {
		name := tenant + s.name
		before := r.samples[name]
		have, touched := next[name]
		if !touched {
			have = slices.Clip(before)
		}
		for _, sample := range s.samples {
			if r.Refuses != nil {
				if why := r.Refuses(name, sample); why != "" {
					refusal = cmp.Or(refusal, why)
					continue
				}
			}
			if n := len(before); n > 0 && sample.Time <= before[n-1].Time && sample != before[n-1] {
				refusal = cmp.Or(refusal, "out of order sample")
				continue
			}
			written++
			if n := len(have); n == 0 || sample.Time > have[n-1].Time { // Prometheus's commit drops the others in silence.
				have = append(have, sample)
			}
		}
		next[name] = have
	}
	if refusal != "" && !partly {
		return 0, refusal
	}
	if r.samples == nil {
		r.samples = map[string][]Sample{}
	}
	maps.Copy(r.samples, next)
	r.notes = append(r.notes, notes...)
	return written, refusal
}

// Samples returns what is stored.
func (r *Receiver) Samples() map[string][]Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.samples)
}

// Notes returns a line for each exemplar, start timestamp and description that has come.
func (r *Receiver) Notes() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.notes, "\n")
}

// Differs describes the first difference between what is stored and want, or returns "".
func (r *Receiver) Differs(want map[string][]Sample) string {
	got := r.Samples()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if !slices.Equal(got[name], want[name]) {
			return fmt.Sprintf("%s has %d samples, want %d:\n got %v\nwant %v",
				name, len(got[name]), len(want[name]), got[name], want[name])
		}
		delete(got, name)
	}
	for name := range got {
		return name + " was not to be sent"
	}
	return ""
}

func decodeFirst(body []byte) (all []sent, notes []string, err error) {
	var request prompb.WriteRequest
	if err := request.Unmarshal(body); err != nil {
		return nil, nil, err
	}
	var b labels.ScratchBuilder
	for _, ts := range request.Timeseries {
		s := sent{name: ts.ToLabels(&b, nil).String()}
		for _, x := range ts.Samples {
			s.samples = append(s.samples, Sample{Time: x.Timestamp, Bits: math.Float64bits(x.Value)})
		}
		for _, h := range ts.Histograms {
			s.samples = append(s.samples, Sample{h.Timestamp, math.Float64bits(h.Sum), true})
		}
		for _, x := range ts.Exemplars {
			notes = append(notes, fmt.Sprint("exemplar ", x.ToExemplar(&b, nil).Labels, " ", x.Value))
		}
		all = append(all, s)
	}
	for _, m := range request.Metadata {
		notes = append(notes, fmt.Sprint("described ", strings.ToLower(m.Type.String()), " ", m.Help))
	}
	return all, notes, nil
}

func decodeSecond(body []byte) (all []sent, notes []string, err error) {
	var request writev2.Request
	if err := request.Unmarshal(body); err != nil {
		return nil, nil, err
	}
	var b labels.ScratchBuilder
	for _, ts := range request.Timeseries {
		ls, err := ts.ToLabels(&b, request.Symbols)
		if err != nil {
			return nil, nil, err
		}
		s := sent{name: ls.String()}
		for _, x := range ts.Samples {
			s.samples = append(s.samples, Sample{Time: x.Timestamp, Bits: math.Float64bits(x.Value)})
			if x.StartTimestamp != 0 {
				notes = append(notes, fmt.Sprint("started ", x.Timestamp-x.StartTimestamp))
			}
		}
		for _, h := range ts.Histograms {
			s.samples = append(s.samples, Sample{h.Timestamp, math.Float64bits(h.Sum), true})
		}
		for _, x := range ts.Exemplars {
			e, err := x.ToExemplar(&b, request.Symbols)
			if err != nil {
				return nil, nil, err
			}
			notes = append(notes, fmt.Sprint("exemplar ", e.Labels, " ", e.Value))
		}
		m, err := ts.ToMetadata(request.Symbols)
		if err != nil {
			return nil, nil, err
		}
		if m.Help != "" {
			notes = append(notes, fmt.Sprint("described ", m.Type, " ", m.Help))
		}
		all = append(all, s)
	}
	return all, notes, nil
}
