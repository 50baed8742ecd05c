package millis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

const baseMillis = 1_700_000_000_000

// spread sends points of one series, by their nanoseconds after the base. It returns their milliseconds after the base.
func spread(s *Spreader, seed uint64, exact ...int64) (got []int64, refused series.Refusals) {
	var b series.Batch
	var nanos []int32
	b.AddSeries(labels.FromStrings("__name__", "m"))
	for _, t := range exact {
		b.AddSample(baseMillis+t/1e6, 0, 1)
		nanos = append(nanos, int32(t%1e6))
	}
	s.Spread(&b, nanos, seed)
	for _, t := range b.Timestamps[:b.Rows[0].Samples.End] {
		got = append(got, t-baseMillis)
	}
	return got, b.Refused
}

func TestPointsGetTheNextFreeMillisecond(t *testing.T) {
	var s Spreader
	for _, c := range []struct {
		tenant uint64
		exact  []int64
		want   string
	}{
		{0, []int64{0}, "[0]"},
		{0, []int64{5, 7, 5, 1e6, 9e6}, "[1 2 1 3 9]"},
		{0, []int64{1e6, 7, 0}, "[3 2 0]"},
		{1, []int64{7}, "[0]"},
	} {
		if got, _ := spread(&s, c.tenant, c.exact...); fmt.Sprint(got) != c.want {
			t.Errorf("%v: %v, want %s", c.exact, got, c.want)
		}
	}
}

func TestEventsAllCountAndRetriesDoubleNone(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var requests [][]int64
	events := 0
	for second, at := int64(1), int64(0); second <= 600; second++ {
		var request []int64
		for ; at < second*1e9; at += 1 + int64(random.ExpFloat64()*2e6) {
			request = append(request, at)
		}
		requests = append(requests, request)
		events += len(request)
	}
	stored := map[int64]bool{}
	send := func(s *Spreader, what string, requests ...[]int64) {
		for _, request := range requests {
			got, _ := spread(s, 0, request...)
			for _, at := range got {
				stored[at] = true
			}
		}
		if len(stored) != events {
			t.Errorf("%s: %d samples of %d events", what, len(stored), events)
		}
	}
	var s Spreader
	send(&s, "at first", requests...)
	send(&s, "the last requests again", requests[590:]...)
	send(&s, "all again", requests...)
	for _, request := range requests[:50] {
		send(new(Spreader), "after a restart", request)
	}
	if n := len(s.young.all) + len(s.old.all); events < 2*slotsTaken || n > 4*slotsTaken {
		t.Errorf("%d slots for %d events", n, events)
	}
}

func TestNoPointMovesByMoreThanASecond(t *testing.T) {
	var s Spreader
	var exact []int64
	for i := range int64(1200) {
		exact = append(exact, i)
	}
	exact = append(exact, 5e9)
	for range 2 {
		got, refused := spread(&s, 0, exact...)
		if len(got) != 1002 || !slices.Equal(got[1000:], []int64{1000, 5000}) || refused.All()[0].Samples != 199 {
			t.Errorf("%d samples: %s", len(got), refused)
		}
	}
}
