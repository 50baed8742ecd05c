package forward

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// service is a receiver that can be away, and counts the requests that it gets otherwise.
type service struct {
	forwardtest.Receiver
	down     atomic.Bool
	failure  int          // the status while it is down; 0: 503
	loses    atomic.Int32 // so many responses
	requests atomic.Int32
}

func (n *node) serve(latency time.Duration) *service {
	s := new(service)
	n.routes.HandleFunc("/to", func(w http.ResponseWriter, q *http.Request) {
		if s.down.Load() {
			w.WriteHeader(cmp.Or(s.failure, http.StatusServiceUnavailable))
			return
		}
		s.requests.Add(1)
		time.Sleep(latency)
		if s.loses.Load() > 0 && s.loses.Add(-1) >= 0 {
			s.ServeHTTP(httptest.NewRecorder(), q)
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		s.ServeHTTP(w, q)
	})
	return s
}

func refusesOlder(limit time.Duration, text string) func(string, forwardtest.Sample) string {
	return func(_ string, s forwardtest.Sample) string {
		if nowMillis()-s.Time > limit.Milliseconds() {
			return text
		}
		return ""
	}
}

func refusesBad(name string, _ forwardtest.Sample) string {
	if strings.Contains(name, `"bad"`) {
		return "out of order sample"
	}
	return ""
}

// limitsRate is a bucket of tokens, one for each sample.
func limitsRate(burst, perSecond float64) func(http.ResponseWriter, []string) bool {
	var mu sync.Mutex
	tokens := burst
	last := time.Now()
	return func(w http.ResponseWriter, names []string) bool {
		mu.Lock()
		defer mu.Unlock()
		tokens = min(tokens+time.Since(last).Seconds()*perSecond, burst)
		last = time.Now()
		if tokens >= float64(len(names)) {
			tokens -= float64(len(names))
			return false
		}
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return true
	}
}

// writeEach writes 20 series a number of times.
func (n *node) writeEach(every time.Duration, times int, want samples) {
	for range times {
		n.write("m", 20, want)
		time.Sleep(every)
	}
}

// accounted expects each sample at the receiver or in a gap, and returns how many are not at the receiver.
func (n *node) accounted(r *forwardtest.Receiver, want samples) (missing uint64) {
	n.t.Helper()
	s := n.status("to")
	got := r.Samples()
	for name, list := range want {
		for _, sample := range list {
			at, found := slices.BinarySearchFunc(got[name], sample.Time, func(x forwardtest.Sample, t int64) int { return cmp.Compare(x.Time, t) })
			if found && got[name][at] == sample {
				continue
			}
			missing++
			if !slices.ContainsFunc(s.Gaps, func(g Gap) bool { return g.Oldest <= sample.Time && sample.Time <= g.Newest }) {
				n.t.Fatalf("%s at %d is neither at the receiver nor in a gap: %+v", name, sample.Time, s)
			}
		}
	}
	if inGaps(s) < missing || s.QueuedBytes > 0 || s.State != StateOK {
		n.t.Fatalf("%d samples are missing: %+v", missing, s)
	}
	if missing > 0 {
		n.contains(s.Problems, "lacks samples")
		if lastGap(&s, nil) == 0 {
			n.t.Errorf("the metric of the alert is 0: %+v", s)
		}
	}
	return missing
}

func inGaps(s Status) (count uint64) {
	for _, g := range s.Gaps {
		count += g.Samples
	}
	return count
}

// Prometheus needs a request for each 5 s, and one more for each 2,000 samples of the backlog.
func TestTheQueueCatchesUpWithAnAgeLimit(t *testing.T) {
	for _, text := range []string{"timestamp is too old", "too old sample"} {
		for _, keeps := range []bool{true, false} {
			withNode(t, func(n *node) {
				r := n.serve(100 * time.Millisecond)
				r.Keeps = keeps
				r.Refuses = refusesOlder(10*time.Second, text)
				r.down.Store(true)
				n.configure("to")
				n.start()
				want := samples{}
				n.writeEach(100*time.Millisecond, 200, want)
				r.down.Store(false)
				n.writeEach(100*time.Millisecond, 300, want)
				if s := n.status("to"); s.Delay > 6 || r.requests.Load() > 3*8 {
					t.Errorf("%d requests: %+v", r.requests.Load(), s)
				}
				time.Sleep(settled)
				if missing := n.accounted(&r.Receiver, want); missing == 0 || missing > 4200 {
					t.Errorf("%q, keeps %v: %d samples are missing", text, keeps, missing)
				}
				n.contains(n.status("to").Problems, "refused samples as too old")
			})
		}
	}
}

// A wide round would have the oldest samples in each of its requests.
func TestARollbackForAgeCostsOneRequestOfValidSamples(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(10 * time.Millisecond)
		r.Refuses = refusesOlder(10*time.Minute, "out of bounds")
		r.down.Store(true)
		n.configure("to queue_config: {max_samples_per_send: 100}")
		n.start()
		want := samples{}
		n.writeEach(10*time.Second, 120, want)
		r.down.Store(false)
		time.Sleep(time.Minute)
		if missing := n.accounted(&r.Receiver, want); missing > 61*20+100 || r.requests.Load() > 3*24 {
			t.Errorf("%d samples are missing after %d requests", missing, r.requests.Load())
		}
	})
}

// Prometheus needs 6 requests. Varve knows a late sample of a series, but not one that only the receiver finds bad.
func TestFiveBadSamples(t *testing.T) {
	for _, c := range []struct {
		metric string
		keeps  bool
	}{{"bad", true}, {"bad", false}, {"m", true}, {"m", false}} {
		withNode(t, func(n *node) {
			r := n.serve(50 * time.Millisecond)
			r.Keeps = c.keeps
			r.Refuses = refusesBad
			r.down.Store(true)
			n.configure("to")
			n.start()
			want := samples{}
			for i := range 500 {
				n.writeEach(2*time.Millisecond, 1, want)
				if i%100 == 50 {
					ls := labels.FromStrings("__name__", c.metric, "i", "0")
					var b series.Batch
					b.AddSeries(ls)
					b.AddSample(nowMillis()-5, 0, 0)
					n.append(0, &b)
					want[ls.String()] = append(want[ls.String()], forwardtest.Sample{Time: nowMillis() - 5})
				}
			}
			time.Sleep(settled)
			r.down.Store(false)
			time.Sleep(time.Minute)
			missing := n.accounted(&r.Receiver, want)
			s := n.status("to")
			exact := c.metric == "m"
			if r.requests.Load() > 3*6 || s.Refused > missing || s.Sent+s.Refused+s.Uncertain.Unconfirmed != 10_005 ||
				(c.keeps || exact) && missing != 5 || exact && (s.Sent != 10_000 || s.Refused != 5 || inGaps(s) != 5) {
				t.Errorf("%+v: %d requests, %d samples are missing: %+v", c, r.requests.Load(), missing, s)
			}
		})
	}
}

// Requests that were saved in good times rescue all but one write from a receiver that rolls back.
func TestHalvingFindsOneBadWrite(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(10 * time.Millisecond)
		r.Refuses = refusesBad
		n.configure("to")
		n.start()
		want := samples{}
		n.writeEach(5*time.Second, 20, want)
		n.writeEach(100*time.Millisecond, 20, want)
		n.write("bad", 1, want)
		n.writeEach(100*time.Millisecond, 20, want)
		time.Sleep(settled)
		if missing := n.accounted(&r.Receiver, want); missing != 1 || inGaps(n.status("to")) != 1 {
			t.Errorf("%d samples are missing: %+v", missing, n.status("to"))
		}
	})
}

func TestARequestHasOneReplica(t *testing.T) {
	for _, protocol := range []string{"", protocol2} {
		withNode(t, func(n *node) {
			r := n.serve(0)
			r.Intercepts = func(w http.ResponseWriter, names []string) bool {
				standby := strings.Contains(names[0], `__replica__="b", cluster="x"`) || strings.Contains(names[0], `__replica__="a", cluster="y"`)
				if standby {
					w.Header().Set(writtenHeaders[kindFloat], "0")
					w.WriteHeader(http.StatusAccepted)
				}
				return standby
			}
			n.configure("to " + protocol)
			n.start()
			want := samples{}
			for range 10 {
				for _, sender := range []string{"b x", "a x", "a y", "b y", " x"} {
					replica, cluster, _ := strings.Cut(sender, " ")
					ls := labels.FromStrings("__name__", "m", "__replica__", replica, "cluster", cluster).WithoutEmpty()
					var b series.Batch
					b.AddSeries(ls)
					b.AddSample(nowMillis(), 0, 0)
					n.append(0, &b)
					if sender != "b x" && sender != "a y" {
						want[ls.String()] = append(want[ls.String()], forwardtest.Sample{Time: nowMillis()})
					}
				}
				time.Sleep(time.Second)
			}
			time.Sleep(settled)
			n.expect(&r.Receiver, want)
			// In the first round, the standby may get its response before the elected replica.
			if s := n.status("to"); s.Sent != 30 || s.Dropped+s.Uncertain.Undecided != 20 || s.Dropped < 8 ||
				len(s.Problems) > 0 || r.requests.Load() != 10 {
				t.Errorf("%d requests: %+v", r.requests.Load(), s)
			}
		})
	}
}

func TestOnlyWrittenSamplesCountAsSent(t *testing.T) {
	for _, written := range []uint64{0, 15} {
		withNode(t, func(n *node) {
			r := n.serve(0)
			r.Intercepts = func(w http.ResponseWriter, _ []string) bool {
				w.Header().Set(writtenHeaders[kindFloat], fmt.Sprint(written))
				w.WriteHeader(http.StatusNoContent)
				return true
			}
			n.configure("to " + protocol2)
			n.start()
			n.write("m", 20, nil)
			time.Sleep(settled)
			s := n.status("to")
			if s.Sent != written || s.Refused != 20-written || inGaps(s) != 20-written || r.requests.Load() != 1 {
				t.Errorf("%d requests: %+v", r.requests.Load(), s)
			}
			n.contains(s.Problems, "responded 204, but did not write them", fmt.Sprintf("wrote only %d of 20 samples", written))
		})
	}
}

func TestABacklogWaitsForARateLimit(t *testing.T) {
	for _, c := range []struct {
		writes int
		more   string
	}{{100, ""}, {100, ", retry_on_http_429: true"}, {800, ""}} {
		withNode(t, func(n *node) {
			r := n.serve(10 * time.Millisecond)
			r.Intercepts = limitsRate(200, 50)
			r.down.Store(true)
			n.configure("to queue_config: {max_samples_per_send: 100" + c.more + "}")
			n.start()
			want := samples{}
			n.writeEach(time.Millisecond, c.writes, want)
			time.Sleep(settled)
			r.down.Store(false)
			time.Sleep(settled + time.Duration(c.writes)*20*time.Second/50*3/2)
			if missing := n.accounted(&r.Receiver, want); missing > 0 || int(r.requests.Load()) > 3*c.writes/5 {
				t.Errorf("%+v: %d samples are missing after %d requests", c, missing, r.requests.Load())
			}
		})
	}
}

func TestAShortRateLimitLosesNothing(t *testing.T) {
	withNode(t, func(n *node) {
		var limited atomic.Bool
		r := n.receive("to", func(w http.ResponseWriter, _ *http.Request) bool {
			if !limited.Load() {
				return false
			}
			http.Error(w, "slow down", http.StatusTooManyRequests)
			return true
		})
		n.configure("to")
		n.start()
		want := samples{}
		for _, seconds := range []int{15, 15, 60, 15, 100} {
			limited.Store(true)
			n.writeEach(time.Second, seconds, want)
			limited.Store(false)
			n.writeEach(time.Second, 60, want)
		}
		time.Sleep(settled)
		n.expect(r, want)
	})
}

// The limit is below the inflow, or admits nothing. Waiting would only make all samples late.
func TestARateLimitThatIsTooLowLeavesGaps(t *testing.T) {
	for _, burst := range []float64{100, 0} {
		withNode(t, func(n *node) {
			r := n.serve(10 * time.Millisecond)
			r.Intercepts = limitsRate(burst, 4)
			r.down.Store(true)
			n.configure("to queue_config: {max_samples_per_send: 40}")
			n.start()
			want := samples{}
			n.writeEach(2*time.Second, 10, want)
			r.down.Store(false)
			n.writeEach(2*time.Second, 170, want)
			if s := n.status("to"); s.Delay > 6 || r.requests.Load() > 3*90 {
				t.Errorf("%d requests: %+v", r.requests.Load(), s)
			}
			time.Sleep(time.Minute)
			n.accounted(&r.Receiver, want)
			n.contains(n.status("to").Problems, "responded 429 Too Many Requests")
		})
	}
}

// Samples that wait for the rate limit would all grow too old.
func TestARateLimitBesideAnAgeLimit(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(10 * time.Millisecond)
		r.Intercepts = limitsRate(100, 12)
		r.Refuses = refusesOlder(15*time.Second, "timestamp is too old")
		r.down.Store(true)
		n.configure("to queue_config: {max_samples_per_send: 100}")
		n.start()
		n.writeEach(2*time.Second, 60, nil)
		r.down.Store(false)
		n.writeEach(2*time.Second, 20, nil)
		before := n.status("to").Sent
		n.writeEach(2*time.Second, 20, nil)
		if s := n.status("to"); s.Sent-before < 300 {
			t.Errorf("%+v", s)
		}
	})
}

func TestNothingFitsTheReceiver(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(0)
		r.Intercepts = func(w http.ResponseWriter, _ []string) bool {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return true
		}
		n.configure("to")
		n.start()
		want := samples{}
		n.write("m", 1000, want)
		time.Sleep(settled)
		if n.accounted(&r.Receiver, want); r.requests.Load() > 25 {
			t.Errorf("%d requests", r.requests.Load())
		}
	})
}

func TestABacklogFromBeforeTheFirstConfiguration(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(0)
		n.start()
		n.put(0, series.FromClient, "earlier", nowMillis()-1000)
		time.Sleep(time.Second)
		n.configure("to")
		want := samples{}
		n.put(0, series.FromClient, "backlog", nowMillis()-10*time.Minute.Milliseconds(), want)
		time.Sleep(settled)
		n.expect(&r.Receiver, want)
		if s := n.status("to"); len(s.Problems) > 0 {
			t.Errorf("%+v", s)
		}

		old := nowMillis() - 3*time.Hour.Milliseconds()
		n.put(0, series.FromClient, "old", old, want)
		time.Sleep(settled)
		n.stop()
		n.start()
		time.Sleep(time.Second)
		if n.accounted(&r.Receiver, want) != 1 {
			t.Error("the old sample was sent")
		}
		n.contains(n.status("to").Problems, "(up to 1, with timestamps from "+timeText(old), causeBacklog)
	})
}

func TestExemplarsAndMetadataThatComeAlone(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(0)
		n.configure("to send_exemplars: true, " + protocol2)
		n.start()
		lone := func(metric string, value float64) {
			b := series.Batch{Metadata: []series.Metadata{{Metric: "hits", Type: model.MetricTypeCounter, Help: "Late."}}}
			b.AddSeries(labels.FromStrings("__name__", metric))
			b.AddEncodedExemplar(nowMillis(), value, nil)
			_, err := n.db.Append(t.Context(), 0, &b)
			n.must(err)
		}
		n.put(0, series.FromClient, "hits_total", nowMillis())
		n.put(0, series.FromClient, "ends", nowMillis())
		time.Sleep(time.Second)
		lone("hits_total", 1) // Its sample is in the round.
		time.Sleep(settled)
		n.contains(r.Notes(), "exemplar {} 1")
		lone("hits_total", 2)
		lone("ends", 9)
		time.Sleep(settled)
		n.put(0, series.FromClient, "hits_total", nowMillis())
		time.Sleep(settled)
		n.contains(r.Notes(), "exemplar {} 2", "described counter Late.")
		lone("hits_total", 3)
		n.flush()
		time.Sleep(waitingFor)
		n.put(0, series.FromClient, "hits_total", nowMillis())
		time.Sleep(settled)
		n.contains(r.Notes(), "exemplar {} 3")
		families, err := n.registry.Gather()
		n.must(err)
		n.contains(families, "no_sample")
		if s := n.status("to"); len(s.Problems) > 0 || strings.Count(r.Notes(), "exemplar") != 3 {
			t.Errorf("%+v\n%s", s, r.Notes())
		}
	})
}

// A request is repeated after a failure or a restart, and refused. It is no gap only if the receiver has it.
func TestARefusedRepetition(t *testing.T) {
	for _, why := range []string{"stored", "too old", "overtaken", "partly overtaken"} {
		for _, variant := range []string{"", "keeps", "restart", "keeps restart"} {
			withNode(t, func(n *node) {
				r := n.serve(0)
				r.Keeps = strings.Contains(variant, "keeps")
				r.down.Store(true)
				r.failure = http.StatusBadGateway
				began := nowMillis()
				foreign := map[string]int64{"overtaken": began + 5000, "partly overtaken": began + 1500}[why]
				r.Refuses = func(name string, s forwardtest.Sample) string {
					if why == "too old" {
						return "out of bounds"
					} else if s.Time < foreign {
						return "out of order sample for series prometheus_tsdb_too_old_samples_total" + name
					}
					return ""
				}
				r.Intercepts = func(_ http.ResponseWriter, _ []string) bool {
					if why == "stored" && r.requests.Load() == 1 { // The response to the witness arrives, and the next one does not.
						r.loses.Store(1)
					}
					return false
				}
				n.configure("to")
				n.start()
				want := samples{}
				n.writeEach(time.Second, 4, want)
				time.Sleep(settled)
				if strings.Contains(variant, "restart") {
					n.crash()
					n.start()
				}
				r.down.Store(false)
				time.Sleep(2 * settled)
				missing := n.accounted(&r.Receiver, want)
				s := n.status("to")
				if stored := why == "stored"; stored != (len(s.Gaps) == 0) || stored != (s.Uncertain.Inferred > 0) ||
					s.Sent > 80-missing || s.Sent+s.Uncertain.Inferred+inGaps(s) != 80 {
					t.Errorf("%s, %s: %d samples are missing: %+v", why, variant, missing, s)
				}
			})
		}
	}
}

// A sender repeats a write of the epoch before a restart. The receiver refuses it, and lacks nothing.
func TestARepeatedWriteIsNoLoss(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.serve(0)
		n.configure("to")
		n.start()
		want := samples{}
		first := nowMillis()
		n.put(0, series.FromClient, "m", first, want)
		n.put(0, series.FromClient, "m", first+1, want)
		time.Sleep(settled)
		n.flush()
		time.Sleep(settled)
		n.stop()
		n.start()
		n.put(0, series.FromClient, "m", first)
		n.put(0, series.FromClient, "m", nowMillis(), want)
		time.Sleep(settled)
		n.expect(&r.Receiver, want)
		if s := n.status("to"); len(s.Problems) > 0 || s.Dropped != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestGapsOfOneCauseAreJoined(t *testing.T) {
	var r row
	for i := range int64(100) {
		r.addLoss(Gap{From: i * 5000, To: i*5000 + 10, Found: i, Cause: fmt.Sprint(i % 2), Samples: 2, Oldest: i, Newest: i})
	}
	if want := (Gap{From: 5000, To: 495_010, Found: 99, Cause: "1", Samples: 100, Oldest: 1, Newest: 99}); len(r.Gaps) != 2 || r.Gaps[1] != want {
		t.Errorf("%+v", r.Gaps)
	}
	for i := range int64(20) {
		r.addLoss(Gap{From: (i + 1) * 1e6, To: (i + 1) * 1e6, Cause: "0", Samples: 1})
	}
	if len(r.Gaps) != gapsMax || inGaps(Status{Gaps: r.Gaps}) != 220 || r.Gaps[0].From != 0 {
		t.Errorf("%+v", r.Gaps)
	}
}

// TestRandomReceivers checks that accepted = confirmed + inferred + queued + in gaps, and that the queue drains.
// VARVE_FORWARD_SEEDS says how many seeds run.
func TestRandomReceivers(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_FORWARD_SEEDS", 6, 1000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { withNode(t, func(n *node) { meetRandomReceiver(n, seed) }) })
	}
}

func meetRandomReceiver(n *node, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 2))
	one := func(in int) bool { return random.IntN(in) == 0 }
	r := n.serve(time.Duration(random.IntN(100)) * time.Millisecond)
	r.Keeps = one(2)
	r.failure = http.StatusBadGateway + random.IntN(2)
	tooOld := refusesOlder(time.Duration(10+random.IntN(90))*time.Second, []string{"out of bounds", "timestamp is too old"}[random.IntN(2)])
	r.Refuses = func(name string, s forwardtest.Sample) string { return cmp.Or(tooOld(name, s), refusesBad(name, s)) }
	perSend := 20 << random.IntN(4)
	limited, crashes, loses := one(3), one(3), one(3)
	if limited {
		r.Intercepts = limitsRate(float64(perSend*(1+random.IntN(3))), float64(5+random.IntN(60)))
	}
	n.configure(fmt.Sprintf("to queue_config: {max_samples_per_send: %d, max_shards: %d}, %s",
		perSend, 1+random.IntN(8), []string{"", protocol2}[random.IntN(2)]))
	n.start()
	want := samples{}
	accepted := uint64(0)
	for range 150 {
		count := 1 + random.IntN(30)
		n.write("m", count, want)
		accepted += uint64(count)
		if one(20) {
			n.write("bad", 1, want)
			accepted++
		}
		if name := `{__name__="m", i="0"}`; one(20) { // a late sample
			var b series.Batch
			b.AddSeries(labels.FromStrings("__name__", "m", "i", "0"))
			b.AddSample(nowMillis()-1, 0, 7)
			n.append(0, &b)
			want[name] = append(want[name], forwardtest.Sample{Time: nowMillis() - 1, Bits: math.Float64bits(7)})
			accepted++
		}
		time.Sleep(time.Duration(2+random.IntN(1500)) * time.Millisecond)
		switch {
		case one(30):
			r.down.Store(!r.down.Load())
		case one(50):
			n.flush()
		case loses && one(10):
			r.loses.Store(1)
		case crashes && one(25):
			n.crash()
			n.start()
		}
	}
	r.down.Store(false)
	time.Sleep(6 * time.Minute)
	missing := n.accounted(&r.Receiver, want)
	s := n.status("to")
	if !crashes && (s.Sent+s.Uncertain.Inferred+inGaps(s) != accepted || s.Sent > accepted-missing ||
		s.Refused+s.Uncertain.Unconfirmed != inGaps(s)) {
		n.t.Errorf("%d samples were accepted, and %d are missing: %+v", accepted, missing, s)
	}
	// Prometheus needs at least so many requests.
	if least := int32(accepted) / int32(perSend); !crashes && !loses && perSend <= 80 && r.requests.Load() > 3*max(least, 25)+debtMax {
		n.t.Errorf("%d requests for %d samples, %d in each", r.requests.Load(), accepted, perSend)
	}
}

func TestARefusedFillIsOnlyCounted(t *testing.T) {
	for _, source := range []series.Source{series.Filled, series.FromClient} {
		for _, newEpoch := range []bool{false, true} { // In a new epoch the sender does not know that the sample is late.
			withNode(t, func(n *node) {
				to := n.serve(0)
				n.configure("to")
				n.start()
				want := map[string][]forwardtest.Sample{}
				for range 2 {
					time.Sleep(30 * time.Second)
					n.write("m", 9, want)
				}
				if time.Sleep(10 * time.Second); newEpoch {
					n.flush()
				}
				b := series.Batch{Source: source}
				b.AddSeries(labels.FromStrings("__name__", "m", "i", "0"))
				b.AddSample(nowMillis()-25_000, 0, 1)
				n.append(0, &b)
				n.write("m", 9, want)
				time.Sleep(time.Minute)
				n.expect(&to.Receiver, want)
				s := n.status("to")
				if source == series.Filled && (len(s.Gaps)+len(s.Problems) > 0 || s.Counts != Counts{Sent: 27, Dropped: 1}) {
					t.Errorf("after a fill: %+v", s)
				}
				if source != series.Filled && inGaps(s) != 1 {
					t.Errorf("after another late sample: %+v", s)
				}
			})
		}
	}
}
