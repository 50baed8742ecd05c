package ha

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

var staleNaN = math.Float64frombits(value.StaleNaN)

// watched is a node whose log, metrics and reads of stored samples a test can see.
type watched struct {
	*node
	log      bytes.Buffer
	registry *prometheus.Registry
	reads    int
	failure  error // of reads
}

func newWatched(t *testing.T, failover time.Duration) *watched {
	w := new(watched)
	w.node = newNode(t, func(o *Options) {
		w.registry = prometheus.NewRegistry()
		o.Registerer = w.registry
		o.Failover = failover
		o.Log = slog.New(slog.NewTextHandler(&w.log, nil))
		read := o.Storage.Read
		o.Storage.Read = func(ctx context.Context, id series.TenantID, f func(storage.Queryable) error) error {
			w.reads++
			return errors.Join(w.failure, read(ctx, id, f))
		}
	})
	return w
}

func (w *watched) metric(name string) float64 {
	all, err := w.registry.Gather()
	w.must(err)
	for _, family := range all {
		if m := family.GetMetric()[0]; family.GetName() == "varve_ha_"+name {
			return m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	w.t.Fatalf("there is no metric %s", name)
	return 0
}

// during calls each for some seconds, and lets the node fill after each call.
func (n *node) during(from, to int, each func(second int)) {
	for second := from; second <= to; second++ {
		n.at(second)
		each(second)
		n.fill(n.t.Context())
	}
}

func (n *node) accept(b *series.Batch) {
	n.t.Helper()
	if r := n.post(n.encode(b)); r.StatusCode()/100 != 2 {
		n.t.Fatal(r)
	}
}

func (n *node) pairList() []Pair {
	pairs, _ := n.Pairs(n.t.Context(), n.tenant)
	return pairs
}

// add adds a sample of a series of the pair p.
func add(b *series.Batch, name, replica string, second int, v float64) *series.Batch {
	b.AddSeries(labels.FromStrings(series.MetricName, name, "prometheus", "p", "replica", replica))
	b.AddSample(start.UnixMilli()+int64(second)*1000, 0, v)
	return b
}

// seconds returns the times of a series of add. A stale marker has an x.
func (n *node) seconds(name string) string {
	var all []string
	for _, p := range n.stored()[fmt.Sprintf(`{__name__=%q, prometheus="p"}`, name)] {
		all = append(all, fmt.Sprint(p.at/1000, map[bool]string{true: "x"}[value.IsStaleNaN(p.value)]))
	}
	return "[" + strings.Join(all, " ") + "]"
}

// scrapes has a scrape every 15 s and b 9 s later. A skips from one second to another.
func (n *node) scrapes(skipFrom, skipTo int) func(int) {
	return func(s int) {
		if s%15 == 0 && (s < skipFrom || s > skipTo) {
			n.accept(one("a", s))
		} else if s%15 == 9 {
			n.accept(one("b", s))
		}
	}
}

func TestTheStandbyFillsAShortStop(t *testing.T) {
	for _, version := range []int{1, 2} {
		w := newWatched(t, 30*time.Second)
		w.version = version
		w.during(0, 60, func(s int) {
			if s%5 == 0 && (s <= 20 || s >= 40) {
				w.expect(add(new(series.Batch), "c", "a", s, float64(s)), 204)
			} else if s%5 == 2 {
				w.expect(add(new(series.Batch), "c", "b", s, float64(s)), 202)
			}
		})
		w.contains(w.seconds("c"), "[0 5 10 15 20 27 32 37 40 45 50 55 60]")
		w.contains(w.pairList(), "Elected:a", "Switches:0")
		w.contains(w.metric("filled_samples_total"), "3")
	}
}

func TestAHealthyPairIsNeitherReadNorDoubled(t *testing.T) {
	w := newWatched(t, 30*time.Second)
	w.during(0, 600, func(s int) {
		for replica, offset := range map[string]int{"a": 0, "b": 9} {
			if s%15 != offset || s == 0 && replica == "b" {
				continue
			}
			b := add(new(series.Batch), "always", replica, s, 1)
			if s > 200 && s < 300 { // A target comes and goes.
				add(b, "passing", replica, s, 1)
			} else if s >= 300 && s < 315 {
				add(b, "passing", replica, s, staleNaN)
			}
			w.accept(b)
		}
	})
	w.contains(w.seconds("passing"), "[210 225 240 255 270 285 300x]")
	if n := strings.Count(w.seconds("always"), " ") + 1; n != 41 || w.reads > 0 || len(w.pairList()[0].Problems) > 0 {
		t.Errorf("%d samples, %d reads, %+v", n, w.reads, w.pairList())
	}
}

func TestAFillMakesNoFalseReset(t *testing.T) {
	n := newNode(t, nil)
	n.during(0, 40, func(s int) {
		if s <= 10 || s >= 25 {
			n.accept(add(new(series.Batch), "c", "a", s, float64(s)))
		}
		n.accept(add(new(series.Batch), "c", "b", s, float64(s)-3.5)) // Its clock is ahead.
	})
	n.contains(n.seconds("c"), " 9 10 14 15 16 17 18 19 20 21 22 23 24 25 26 ")
}

func TestAHoleBeforeASwitchIsFilled(t *testing.T) {
	n := newNode(t, func(o *Options) { o.Failover = 40 * time.Second })
	for s := range 101 { // No fill runs before the switch.
		if n.at(s); s <= 45 || s%15 != 0 {
			n.scrapes(30, 30)(s)
		}
	}
	n.during(101, 110, func(int) {})
	n.has("a0 a15 b24 a45 b54 b69 b84 b99")
}

func TestAFailedFillIsRepeated(t *testing.T) {
	w := newWatched(t, 40*time.Second)
	w.failure = errors.New("a shard is away")
	w.during(0, 200, w.scrapes(45, 45))
	w.contains(w.log.String(), "filling an HA pair failed", "a shard is away")
	w.failure = nil
	w.during(201, 210, w.scrapes(0, 0))
	w.contains(w.seconds("m"), " 30 39 60 75 ")
}

// One queue of a is stuck, and the node restarts before that queue's backlog comes.
func TestABacklogStaysOffFilledSamples(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := newNode(t, nil)
		n.during(0, 120, func(s int) {
			n.scrapes(45, 120)(s)
			n.accept(add(new(series.Batch), "other", "a", s, 1))
		})
		n.has("a0 a15 a30 b39 b54 b69 b84")
		if restart {
			n.restart()
		}
		n.expect(one("a", 45, 60, 75, 90, 105, 120), 204)
		n.during(121, 160, n.scrapes(0, 0))
		n.has("a0 a15 a30 b39 b54 b69 b84 a90 a105 a120 a135 a150")
	}
}

func TestTheBufferIsStoredWhenBothReplicasAreGone(t *testing.T) {
	n := newNode(t, nil)
	n.during(0, 55, n.scrapes(45, 45))
	n.during(56, 130, func(int) {})
	n.has("a0 a15 a30 b39 b54")
}

func TestAFillTakesHistogramsAndFollowsRelabelling(t *testing.T) {
	stored := series.AppendLabels(nil, labels.FromStrings(series.MetricName, "renamed", "prometheus", "p"))
	n := newNode(t, func(o *Options) {
		o.Failover = 40 * time.Second
		o.Storage.Label = labels.Label{Name: "region", Value: "eu"}
		o.Storage.Stored = func(series.Labels) (series.Labels, bool) { return stored, true }
	})
	n.storing = func(b *series.Batch) error {
		b.Relabel(0, stored)
		return nil
	}
	n.during(0, 80, func(s int) {
		if replica := map[int]string{0: "a", 9: "b"}[s%15]; replica != "" && s != 45 {
			b := new(series.Batch)
			b.AddSeries(labels.FromStrings(series.MetricName, "h", "prometheus", "p", "replica", replica))
			b.AddHistogram(series.Histogram{Timestamp: n.now().UnixMilli(), Int: &histogram.Histogram{Sum: 1}})
			n.accept(b)
		}
	})
	n.contains(n.seconds("renamed"), "[0 15 30 39 60 75]")
}

func TestTracksAreBoundedAndFreed(t *testing.T) {
	account := memory.New(1<<30, memory.Options{}).Use("test").Lasting()
	w := newWatched(t, 30*time.Second)
	w.options.Memory = account
	w.options.Holder = memory.NewPool(1 << 30).Pinned("test")
	w.options.BufferBytesMax = 100 * trackBytes
	for _, replica := range []string{"a", "b"} {
		b := new(series.Batch)
		for i := range 120 {
			add(b, fmt.Sprint("m", i), replica, 0, staleNaN)
		}
		w.accept(b)
	}
	if w.metric("series_bytes") > float64(100*trackBytes) || w.metric("overflow_samples_total") < 120-100 {
		t.Errorf("%v bytes, and %v samples are not compared", w.metric("series_bytes"), w.metric("overflow_samples_total"))
	}
	w.send("a", 1000, 204)
	if w.fill(t.Context()); w.metric("series_bytes") != 0 {
		t.Errorf("ended series hold %v bytes", w.metric("series_bytes"))
	}
	w.send("a", 1001, 204)
	w.at(2000)
	if w.sweep(); account.Held() != 0 || w.options.Holder.Bytes() != 0 {
		t.Errorf("a silent pair holds %d and %d bytes", account.Held(), w.options.Holder.Bytes())
	}
}

func TestAReplicaThatLagsLosesTheElection(t *testing.T) {
	w := newWatched(t, 3*time.Second)
	w.during(600, 620, func(s int) {
		w.accept(one("a", s-600))
		w.accept(one("b", s))
	})
	w.contains(w.pairList(), "Elected:b", "Switches:1", "LagSeconds:599", "the samples of a are 9m59s behind")
	w.contains(w.metric("lag_seconds"), "599")
	w.contains(w.log.String(), "HA replica lags", "cause=lag")
	w.contains(w.seconds("m"), "[0 1 2 3 4 5 6 7 8 9 10 ", " 600 601 602 603 604 605 ", " 619 620]")
	w.send("a", 621, 202)
	if len(w.pairList()[0].Problems) > 0 || w.metric("lag_seconds") != 0 {
		t.Errorf("after the lag: %+v", w.pairList())
	}
}

func TestAClockThatIsAheadWinsNoElection(t *testing.T) {
	w := newWatched(t, 3*time.Second)
	w.during(0, 20, func(s int) {
		w.expect(one("a", s), 204)
		w.expect(one("b", s+600), 202)
	})
}

func TestSendersThatAreNoReplicasAreAProblem(t *testing.T) {
	w := newWatched(t, 30*time.Second)
	w.during(0, 150, func(s int) {
		if replica := map[int]string{0: "k8s-0", 4: "k8s-1", 2: "k8s-shard-1-0", 10: "k8s-shard-1-1"}[s%15]; replica != "" {
			w.accept(add(new(series.Batch), map[bool]string{false: "x", true: "y"}[strings.Contains(replica, "shard")], replica, s, 1))
		}
	})
	problems := w.pairList()[0].Problems
	w.contains(problems, `k8s-shard-1-0 sends series that the elected replica k8s-0 does not send, such as`, `"y"`, "k8s-shard-1-1 sends")
	w.contains(w.log.String(), "HA senders are not replicas")
	w.contains(w.seconds("y"), "[2 17 32 47 62 77 92 107]")
	if len(problems) != 2 || w.metric("foreign_senders") != 2 {
		t.Errorf("%v senders: %q", w.metric("foreign_senders"), problems)
	}
	w.during(151, 600, func(s int) { w.accept(add(new(series.Batch), "x", "k8s-0", s, 1)) })
	if problems := w.pairList()[0].Problems; len(problems) > 0 {
		t.Errorf("after the senders have left: %q", problems)
	}
}

func TestAStaleMarkerSurvivesASwitch(t *testing.T) {
	n := newNode(t, func(o *Options) { o.Failover = 5 * time.Second })
	marker := func(replica string, second int, sum float64) *series.Batch {
		b := add(new(series.Batch), "down", replica, second, sum)
		b.AddSeries(labels.FromStrings(series.MetricName, "h", "prometheus", "p", "replica", replica))
		b.AddHistogram(series.Histogram{Timestamp: n.now().UnixMilli(), Int: &histogram.Histogram{Sum: sum}})
		return b
	}
	n.expect(marker("a", 0, 1), 204)
	n.at(3)
	n.expect(marker("b", 3, staleNaN), 202)
	n.send("b", 6, 204)
	n.contains(n.seconds("down")+n.seconds("h"), "[0 3x][0 3x]")
}

// A restarted Prometheus writes no marker for a series that has ended meanwhile.
func TestAStaleMarkerSurvivesAShortStop(t *testing.T) {
	n := newNode(t, nil)
	n.during(0, 120, func(s int) {
		if replica := map[int]string{0: "a", 3: "b"}[s%15]; replica != "" {
			b := one(replica, s)
			if s <= 30 {
				add(b, "down", replica, s, 1)
			} else if s == 33 {
				add(b, "down", replica, s, staleNaN)
			}
			n.accept(b)
		}
	})
	n.contains(n.seconds("down"), "[0 15 30 33x]")
}

func TestOnlyFillsAreMarked(t *testing.T) {
	n := newNode(t, nil)
	var marked []int64
	n.storing = func(b *series.Batch) error {
		if b.Source == series.Filled {
			marked = append(marked, b.Timestamps[0]/1000-start.Unix())
		}
		return nil
	}
	n.during(0, 120, n.scrapes(60, 60))
	n.contains(marked, "[54]")
}
