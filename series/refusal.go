package series

import (
	"fmt"
	"strconv"
	"strings"
)

// Reason says why something was refused. Reasons are few and fixed, so that
// they can label a metric.
type Reason string

// The reasons for which samples, exemplars or series are refused.
const (
	ReasonNoMetricName     Reason = "no_metric_name"
	ReasonEmptyLabelName   Reason = "empty_label_name"
	ReasonDuplicateLabel   Reason = "duplicate_label"
	ReasonMalformedLabels  Reason = "malformed_labels"
	ReasonTooManyLabels    Reason = "too_many_labels"
	ReasonLabelTooLong     Reason = "label_too_long"
	ReasonLabelsTooLong    Reason = "labels_too_long"
	ReasonInvalidUTF8      Reason = "invalid_utf8"
	ReasonInvalidHistogram Reason = "invalid_histogram"
	ReasonInvalidExemplar  Reason = "invalid_exemplar"
	ReasonNoSamples        Reason = "no_samples"
	ReasonDuplicate        Reason = "duplicate"
	ReasonTooOld           Reason = "too_old"
	ReasonDownsampled      Reason = "downsampled"
	ReasonTooFarAhead      Reason = "too_far_ahead"
	ReasonTooManySeries    Reason = "too_many_series"
	ReasonTooManyOfMetric  Reason = "too_many_series_of_metric"
)

// ReasonUndecided is a quota's word for a series about which it has to ask other nodes. No refusal has it.
const ReasonUndecided Reason = "undecided"

// Refusal is the account of one reason: how much it cost, and the first series
// it struck.
type Refusal struct {
	Reason     Reason
	Series     string // the first offending series, in PromQL's notation
	Detail     string // what is wrong with it, naming the limit
	Samples    int    // float samples refused
	Histograms int    // native histogram samples refused
	Exemplars  int    // exemplars refused
	// In1970 says that the first offending time lies in that year, as a timestamp in too coarse a unit does.
	In1970 bool `json:",omitempty"`
}

// Refusals collects refusals, one entry a reason. The zero value is empty.
type Refusals struct{ list []Refusal }

// Add counts a refusal of samples, histograms and exemplars. The functions
// describe the offence and are called only for the first of its reason.
func (r *Refusals) Add(reason Reason, samples, histograms, exemplars int, describe func() (series, detail string)) {
	if first := r.Put(Refusal{Reason: reason, Samples: samples, Histograms: histograms, Exemplars: exemplars}); first != nil {
		first.Series, first.Detail = describe()
	}
}

// Put counts a refusal. If that is the first of its reason, Put returns the new entry for the caller to complete.
func (r *Refusals) Put(one Refusal) (first *Refusal) {
	for i := range r.list {
		if e := &r.list[i]; e.Reason == one.Reason {
			e.Samples += one.Samples
			e.Histograms += one.Histograms
			e.Exemplars += one.Exemplars
			return nil
		}
	}
	r.list = append(r.list, one)
	return &r.list[len(r.list)-1]
}

// Merge adds all of other to r.
func (r *Refusals) Merge(other Refusals) {
	for _, e := range other.list {
		r.Put(e)
	}
}

// Empty reports whether nothing was refused.
func (r Refusals) Empty() bool { return len(r.list) == 0 }

// All returns the entries in the order in which the reasons first occurred.
func (r Refusals) All() []Refusal { return r.list }

// String describes the refusals in words for the sender: how many samples,
// why, and the first series of each reason.
func (r Refusals) String() string {
	var s strings.Builder
	for i, e := range r.list {
		if i > 0 {
			s.WriteString("; ")
		}
		fmt.Fprintf(&s, "refused %s (%s): %s", e.amount(), e.Reason, e.Detail)
		if e.Series != "" {
			fmt.Fprintf(&s, ", first in series %s", e.Series)
		}
	}
	return s.String()
}

func (r Refusal) amount() string {
	var parts []string
	add := func(n int, one string) {
		switch {
		case n == 1:
			parts = append(parts, "1 "+one)
		case n > 1:
			parts = append(parts, strconv.Itoa(n)+" "+one+"s")
		}
	}
	add(r.Samples, "sample")
	add(r.Histograms, "histogram")
	add(r.Exemplars, "exemplar")
	if parts == nil {
		return "a series"
	}
	return strings.Join(parts, ", ")
}

// Outcome is the exact account of one batch.
type Outcome struct {
	Samples    int // float samples stored, duplicates included
	Histograms int // native histogram samples stored
	Exemplars  int // exemplars stored
	Refused    Refusals
}

// Merge adds other to o.
func (o *Outcome) Merge(other Outcome) {
	o.Samples += other.Samples
	o.Histograms += other.Histograms
	o.Exemplars += other.Exemplars
	o.Refused.Merge(other.Refused)
}

func countDetail(what string, got, limit int) string {
	return fmt.Sprintf("%d %s, the limit is %d", got, what, limit)
}

const clipBytes = 128

func clip(b []byte) string {
	if len(b) > clipBytes {
		return string(b[:clipBytes]) + "..."
	}
	return string(b)
}

func quote(b []byte) string { return strconv.Quote(clip(b)) }
