package exec

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/series/writers"
)

// Agents with equal labels scrape a target at nearly the same time, so its series has bursts of samples with pauses
// between them. Within a burst the later sample may have the smaller value. That is a false reset, for which
// rate adds the counter's whole value.
const (
	burstGapMax     = 1000 // milliseconds between the two samples of a false reset
	burstSamplesMax = 4    // on each side of it
	pauseMin        = 500  // milliseconds
	pauseFactor     = 5    // A pause is also so many times as long as that gap.
	keptShareMin    = 0.9  // of the value before the reset
)

// Witness hears of a series' last false reset. Several goroutines may call it.
type Witness interface {
	// Burst tells of a slight fall within a burst, with its time in milliseconds.
	Burst(metric string, at int64)
	// Writers tells of start timestamps that keep going back.
	Writers(writers.Sighting)
}

type witnessKey struct{}

// WithWitness returns a context whose evaluations call w.
func WithWitness(ctx context.Context, w Witness) context.Context {
	return context.WithValue(ctx, witnessKey{}, w)
}

func witnessOf(ctx context.Context) (w Witness, ok bool) {
	w, ok = ctx.Value(witnessKey{}).(Witness)
	return w, ok
}

// counterValues are the values of a counter, or the counts of a histogram.
type counterValues struct {
	n  int
	at func(k int) (time int64, value float64)
}

// isFalseReset reports whether sample k falls slightly within a burst, while the counter does not fall from burst to burst.
func (c counterValues) isFalseReset(k int) bool {
	earlier, high := c.at(k - 1)
	later, low := c.at(k)
	if slight := low < high && low >= high*keptShareMin; !slight || later-earlier >= burstGapMax {
		return false
	}
	pause := max(pauseMin, pauseFactor*(later-earlier))
	before, hasBefore := c.beyondPause(k-1, -1, pause)
	after, hasAfter := c.beyondPause(k, 1, pause)
	// The samples that were read may begin or end with the burst.
	beginsWithBurst := !hasBefore && k <= burstSamplesMax
	endsWithBurst := !hasAfter && c.n-k <= burstSamplesMax
	fitsBefore := hasBefore && before <= low || beginsWithBurst
	fitsAfter := hasAfter && after >= high || endsWithBurst
	paused := hasBefore || hasAfter
	return fitsBefore && fitsAfter && paused
}

// beyondPause returns the nearest value of the burst before (-1) or after (1) that of sample k.
func (c counterValues) beyondPause(k, direction int, pause int64) (value float64, found bool) {
	for range burstSamplesMax {
		own, _ := c.at(k)
		if k += direction; k < 0 || k >= c.n {
			break
		}
		if other, value := c.at(k); max(other-own, own-other) >= pause {
			return value, true
		}
	}
	return 0, false
}

// noteResets judges the resets of series i. fast says that the fast function has just evaluated it.
func (f *rangeFunction) noteResets(sc *rangeScratch, i int, s *samples, fast bool) {
	if !f.addsResets {
		return
	}
	if !fast || f.call.Func.Name == "irate" {
		sc.scratch.FindResets(s.Samples, &sc.bounds)
	}
	if resets := sc.scratch.Resets(); len(resets) > 0 || len(s.starts) > 0 {
		floats := counterValues{len(s.Times), func(k int) (int64, float64) { return s.Time(k), s.Values[k] }}
		f.judgeResets(sc, i, floats, s.starts, resets)
	}
	var resets []int32
	hs := s.histograms
	for k := 1; k < len(hs); k++ {
		if hs[k].H.Count < hs[k-1].H.Count {
			resets = append(resets, int32(k))
		}
	}
	if len(hs) > 0 {
		counts := counterValues{len(hs), func(k int) (int64, float64) { return hs[k].T, hs[k].H.Count }}
		f.judgeResets(sc, i, counts, s.histStarts, resets)
	}
}

// judgeResets prefers the evidence of start timestamps: replicas that export in bursts are no HA pair.
func (f *rangeFunction) judgeResets(sc *rangeScratch, i int, c counterValues, starts []int64, resets []int32) {
	if several := f.noteWriters(sc, i, c, starts, resets); !several {
		f.noteFalseResets(sc, i, c, resets)
	}
}

// noteFalseResets warns if some of the resets of series i are false.
func (f *rangeFunction) noteFalseResets(sc *rangeScratch, i int, c counterValues, resets []int32) {
	found, last := 0, int64(0)
	for _, k := range resets {
		if c.isFalseReset(int(k)) {
			found++
			last, _ = c.at(int(k))
		}
	}
	if found == 0 {
		return
	}
	name := cmp.Or(f.vs.Name, f.series[i].Labels.Get(model.MetricNameLabel))
	// A gauge may have such a fall by chance, but then it has other falls too.
	if isPattern := found >= 3 && found*4 >= len(resets)*3; !isPattern && !namesCounter(name) {
		return
	}
	if witness, ok := witnessOf(f.ctx); ok {
		witness.Burst(name, last)
	}
	if name != sc.falselyReset {
		sc.falselyReset = name
		f.query.noteError(placed(fmt.Errorf("%w: several senders seem to write the same series of %q, so its rate can be far too high: "+
			"it falls slightly between samples less than a second apart. Give each sender a replica label, "+
			"and set ha.replica-label and ha.pair-labels", annotations.PromQLWarning, name), f.argument))
	}
}

// keepsRising reports whether the values before several resets in a row ascend, as those before false resets do.
func keepsRising(peaks []float64) bool {
	const runMin = 8
	run := 1
	for k := 1; k < len(peaks) && run < runMin; k++ {
		if run++; peaks[k] <= peaks[k-1] {
			run = 1
		}
	}
	return run == runMin
}

func namesCounter(name string) bool {
	ofHistogram := strings.HasSuffix(name, "_sum") || strings.HasSuffix(name, "_count") || strings.HasSuffix(name, "_bucket")
	return ofHistogram || strings.HasSuffix(name, "_total")
}
