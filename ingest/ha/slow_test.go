package ha

import (
	"fmt"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

// scrapeSlowly has both replicas send the series m every 20 minutes, among others that they send every 20 s.
func (n *node) scrapeSlowly(from, to, offset, others int, skips func(replica string, second int) bool) {
	for s := from; s <= to; s += 20 {
		n.during(s, s, func(int) {
			for i, replica := range []string{"a", "b"} {
				if skips(replica, s) {
					continue
				}
				b := new(series.Batch)
				if s%1200 == i*offset && s >= i*1200 {
					b = one(replica, s)
				}
				for other := range others {
					add(b, fmt.Sprint("other", other), replica, s, 1)
				}
				n.accept(b)
			}
		})
	}
}

func TestOneSampleFillsAHoleOfASlowSeries(t *testing.T) {
	once := func(replica string, s int) bool { return replica == "a" && s == 2400 }
	for name, c := range map[string]struct {
		offset int
		skips  func(string, int) bool
		want   string
	}{
		"no hole":      {700, func(string, int) bool { return false }, "a2400 a3600"},
		"long before":  {700, once, "b1900 a3600"},
		"just before":  {1100, once, "b2300 a3600"},
		"after":        {400, once, "b2800 a3600"},
		"a switch":     {700, func(replica string, s int) bool { return replica == "a" && s > 2300 }, "b1900 b3100"},
		"both are off": {700, func(_ string, s int) bool { return s > 2300 }, "b1900"},
	} {
		for _, version := range []int{1, 2} {
			t.Run(fmt.Sprint(name, version), func(t *testing.T) {
				w := newWatched(t, 30*time.Second)
				w.version = version
				w.scrapeSlowly(0, 3700, c.offset, 1, c.skips)
				w.has("a0 a1200 " + c.want)
				w.expectProblems(0)
				if n := w.metric("unfilled_samples_total"); n != 0 {
					t.Errorf("%v samples are unfilled", n)
				}
			})
		}
	}
}

func TestASlowSampleWaitsWithoutItsRequest(t *testing.T) {
	w, never := newWatched(t, 30*time.Second), func(string, int) bool { return false }
	w.version = 2
	w.scrapeSlowly(0, 2300, 700, 200, never)
	waiting := w.metric("buffer_bytes")
	w.scrapeSlowly(2320, 2500, 700, 200, never)
	if more := waiting - w.metric("buffer_bytes"); more < heldBytes || more > 2*heldBytes || w.reads > 0 {
		t.Errorf("the sample held %v bytes, and caused %d reads", more, w.reads)
	}
}
