package scrape

import (
	"context"
	"errors"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/varve-db/varve/series"
)

func TestCountsInOpenMetrics(t *testing.T) {
	for text, want := range map[string]lineValue{
		" 12\n": {v: 12}, " 999999999999999\n": {v: 1e15 - 1}, " 100000000000000000000\n": {v: 1e20}, " 12.5\n": {v: 12.5},
		" 12 3\n": {v: 12, at: 3000, hasAt: true}, " 012 # {t=\"1\"} 2\n": {v: 12, exemplar: 8},
	} {
		if got, rest, ok := cutValue([]byte(text+"m"), true); !ok || got != want || string(rest) != "m" {
			t.Errorf("%q: got %v, %q, %t", text, got, rest, ok)
		}
	}
	for _, text := range []string{"", " ", " \n", " 12", "112\n", " 12 \n", " 12 # {\n", " 12 # {t=\"1\"} 2"} {
		if got, _, ok := cutValue([]byte(text), true); ok {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

// exemplarCounter is storage that counts the exemplars of the last batch.
type exemplarCounter struct {
	count   int
	refuses bool
	err     error
}

func (c *exemplarCounter) Append(_ context.Context, _ series.TenantID, b *series.Batch) (outcome series.Outcome, _ error) {
	c.count = len(b.Exemplars)
	if c.refuses {
		outcome.Refused.Put(series.Refusal{Reason: series.ReasonTooFarAhead, Exemplars: c.count})
	}
	return outcome, c.err
}

func TestAnExemplarIsSentUntilItIsStored(t *testing.T) {
	for _, kind := range []string{kindOpenMetrics, kindProtobuf} {
		f, to := newFeeder(t, 1), &exemplarCounter{}
		f.kind = kind
		f.loops[0].scraper.to = to
		for i, step := range []struct {
			seconds int64 // 0: It has no timestamp.
			refuses bool
			err     error
			sent    int
		}{
			{seconds: 1, sent: 1}, {seconds: 2, sent: 1}, {seconds: 3, sent: 1}, {seconds: 3},
			{seconds: 4, sent: 1, refuses: true}, {seconds: 4, sent: 1}, {seconds: 4},
			{sent: 1}, {sent: 1},
			{seconds: 5, sent: 1, err: errors.New("the disk is full")}, {seconds: 5, sent: 1},
		} {
			x := &dto.Exemplar{Label: []*dto.LabelPair{{Name: new("t"), Value: new("1")}}}
			if step.seconds != 0 {
				x.Timestamp = &timestamppb.Timestamp{Seconds: step.seconds}
			}
			family := &dto.MetricFamily{Name: new("a_total"), Metric: []*dto.Metric{{Counter: &dto.Counter{Exemplar: x}}}}
			*to = exemplarCounter{refuses: step.refuses, err: step.err}
			if f.feed([]byte(encodeFamilies([]*dto.MetricFamily{family}, kind))); to.count != step.sent {
				t.Errorf("%s, scrape %d: %d exemplars, want %d", kind, i, to.count, step.sent)
			}
		}
	}
}
