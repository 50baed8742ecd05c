package forward

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

const protocol2 = "protobuf_message: io.prometheus.write.v2.Request"

// dice is a source of randomness for several goroutines.
type dice struct {
	mu sync.Mutex
	r  *rand.Rand
}

func (d *dice) below(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.r.IntN(n)
}

func (d *dice) pause(most time.Duration) { time.Sleep(time.Duration(d.below(int(most)))) }

// writer is a sender with series of its own. It repeats a tenth of its requests, also older ones.
type writer struct {
	number int
	last   int64
	sent   []func(*series.Batch)
	want   map[string][]forwardtest.Sample
}

func (w *writer) write(n *node, d *dice) {
	if len(w.sent) == 0 || d.below(10) > 0 {
		w.sent = append(w.sent, w.request(d))
		w.send(n, len(w.sent)-1)
		return
	}
	w.send(n, max(len(w.sent)-1-d.below(4), 0))
}

func (w *writer) send(n *node, i int) {
	var b series.Batch
	w.sent[i](&b)
	n.append(0, &b)
}

// request has two samples for each of some series: floats, stale markers and histograms.
func (w *writer) request(d *dice) func(*series.Batch) {
	w.last = max(w.last+2, time.Now().UnixMilli())
	var names []labels.Labels
	var samples [][2]forwardtest.Sample
	for i := range 3 + d.below(10) {
		ls := labels.FromStrings("__name__", "m", "writer", fmt.Sprint(w.number), "i", fmt.Sprint(i))
		var pair [2]forwardtest.Sample
		for j := range pair {
			pair[j] = forwardtest.Sample{Time: w.last + int64(j), Bits: math.Float64bits(float64(d.below(1000)) / 7), Histogram: i == 0}
			if d.below(8) == 0 {
				pair[j] = forwardtest.Sample{Time: pair[j].Time, Bits: value.StaleNaN}
			}
		}
		names = append(names, ls)
		samples = append(samples, pair)
		w.want[ls.String()] = append(w.want[ls.String()], pair[:]...)
	}
	return func(b *series.Batch) {
		for i, ls := range names {
			b.AddSeries(ls)
			for _, s := range samples[i] {
				if v := math.Float64frombits(s.Bits); s.Histogram {
					b.AddHistogram(series.Histogram{Timestamp: s.Time, Int: &histogram.Histogram{Count: 1, ZeroCount: 1, Sum: v}})
				} else {
					b.AddSample(s.Time, 0, v)
				}
			}
		}
	}
}

// TestSimulation runs concurrent writers with slow commits, flushes, crashes and a receiver that fails
// before and after it has stored a request. VARVE_FORWARD_SEEDS says how many seeds run.
func TestSimulation(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_FORWARD_SEEDS", 3, 1000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { withNode(t, func(n *node) { simulate(n, seed) }) })
	}
}

func simulate(n *node, seed uint64) {
	d := &dice{r: rand.New(rand.NewPCG(seed, 1))}
	n.disk.before = func(b *kv.Batch) {
		if op := b.Ops()[0]; op.Kind == kv.OpSet && op.Key[0] == keyspace.WriteAhead {
			d.pause(300 * time.Millisecond)
		}
	}
	got := map[string]*forwardtest.Receiver{}
	for _, path := range []string{"first", "second"} {
		r := new(forwardtest.Receiver)
		got[path] = r
		n.routes.HandleFunc("/"+path, func(w http.ResponseWriter, q *http.Request) {
			switch d.below(12) {
			case 0:
				r.ServeHTTP(httptest.NewRecorder(), q)
				fallthrough
			case 1:
				w.WriteHeader(http.StatusBadGateway)
			default:
				r.ServeHTTP(w, q)
			}
			d.pause(200 * time.Millisecond)
		})
	}
	const queue = "queue_config: {capacity: 60, max_samples_per_send: 40, max_shards: 5, batch_send_deadline: 1s, max_backoff: 200ms}"
	n.configure("first send_native_histograms: true, "+queue, "second "+protocol2+", "+queue)
	writers := make([]writer, 3)
	for i := range writers {
		writers[i] = writer{number: i, want: map[string][]forwardtest.Sample{}}
	}
	for range 10 {
		n.start()
		var all sync.WaitGroup
		for i := range writers {
			all.Go(func() {
				for range 2 + d.below(8) {
					writers[i].write(n, d)
				}
			})
		}
		for range d.below(3) {
			d.pause(time.Second)
			n.flush()
		}
		all.Wait()
		d.pause(300 * time.Millisecond)
		n.crash()
	}
	n.start()
	time.Sleep(3 * time.Minute)
	want := map[string][]forwardtest.Sample{}
	for _, w := range writers {
		for name, samples := range w.want {
			want[name] = samples
		}
	}
	for path, r := range got {
		n.expect(r, want)
		if s := n.status(path); len(s.Gaps) > 0 || s.State != StateOK || s.QueuedBytes > 0 {
			n.t.Errorf("%+v", s)
		}
	}
	n.flush()
	time.Sleep(2 * time.Second)
	n.must(n.db.Step(n.t.Context()))
	if rows := n.logRows(); rows > 0 {
		n.t.Errorf("the log keeps %d records that are flushed and sent", rows)
	}
}
