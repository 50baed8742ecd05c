package forward

import (
	"bytes"
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/series"
)

// otherRegion implements Regions for one peer.
type otherRegion struct {
	forwardtest.Receiver
	mu      sync.Mutex
	answers answers
	digests []string // of the requests that were taken
}

type answers struct {
	shares  map[string]error // by tenant
	down    bool
	digest  string
	deleted []Deletion // in the epochs below before
	before  uint64
	refusal Refusal
}

func (r *otherRegion) answer(a answers) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers = a
}

func (*otherRegion) Hides(string, func(string) string) bool { return false }

func (r *otherRegion) Shares(_, tenant string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.answers.shares[tenant]
}

func (r *otherRegion) Deletions(_ context.Context, _, _ string, epoch uint64) (string, []Deletion, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch < r.answers.before {
		return r.answers.digest, r.answers.deleted, nil
	}
	return r.answers.digest, nil, nil
}

func (r *otherRegion) Write(ctx context.Context, _ string, b Batch) (Refusal, error) {
	tenant, digest, body := b.Tenant, b.Digest, b.Body
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answers.down {
		return Refusal{}, errors.New("the link is cut")
	}
	r.digests = append(r.digests, digest)
	q := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", bytes.NewReader(body))
	q.Header.Set("Content-Type", "v2")
	q.Header.Set("X-Scope-OrgID", strings.TrimPrefix(tenant, tenantNames[0]))
	r.ServeHTTP(httptest.NewRecorder(), q)
	return r.answers.refusal, nil
}

// withPeer starts the node with the region us beside the destinations that it has.
func (n *node) withPeer() *otherRegion {
	r := new(otherRegion)
	n.regions = r
	n.settings.Destinations = append(n.settings.Destinations, Region("us"))
	n.start()
	return r
}

type wanted = map[string][]forwardtest.Sample

// put appends one sample of a series from a source, and adds it to some expectations.
func (n *node) put(tenant series.TenantID, from series.Source, metric string, at int64, to ...wanted) {
	b := series.Batch{Source: from}
	ls := labels.FromStrings("__name__", metric)
	b.AddSeries(ls)
	b.AddSample(at, 0, 1)
	n.append(tenant, &b)
	name := strings.TrimPrefix(tenantNames[tenant], tenantNames[0]) + ls.String()
	for _, w := range to {
		w[name] = append(w[name], forwardtest.Sample{Time: at, Bits: math.Float64bits(1)})
	}
}

func nowMillis() int64 { return time.Now().UnixMilli() }

// The record of a peer registers the series, and the later ones of the epoch only refer to it.
func TestSourcesDecideWhoGetsARecord(t *testing.T) {
	withNode(t, func(n *node) {
		outside := n.receive("a", nil)
		n.configure("a")
		us := n.withPeer()
		toUS, toOutside := wanted{}, wanted{}
		for round := range 2 {
			n.put(0, series.FromPeer, "both", nowMillis())
			n.put(0, series.FromLocal, "recorded", nowMillis(), toOutside)
			time.Sleep(10 * time.Second)
			if round == 1 { // The sender reads the registrations again.
				n.stop()
				n.start()
			}
			n.put(0, series.FromClient, "both", nowMillis(), toUS, toOutside)
			n.put(0, series.FromClient, "recorded", nowMillis(), toUS, toOutside)
			time.Sleep(10 * time.Second)
			n.flush()
		}
		n.expect(&us.Receiver, toUS)
		n.expect(outside, toOutside)
		if s := n.status("region://us"); s.Sent != 2 || s.Dropped != 0 || len(s.Gaps) != 0 {
			t.Errorf("status %+v", s)
		}
	})
}

// Samples of more old days than an epoch takes are stored in several records.
func TestSourceOutlastsTheCutOfABatch(t *testing.T) {
	withNode(t, func(n *node) {
		us := n.withPeer()
		b := series.Batch{Source: series.FromPeer}
		b.AddSeries(labels.FromStrings("__name__", "years"))
		for day := range int64(410) {
			b.AddSample(nowMillis()-day*24*time.Hour.Milliseconds(), 0, 1)
		}
		first := n.db.OwnLog().End().Epoch
		n.append(0, &b)
		if n.db.OwnLog().End().Epoch == first {
			t.Fatal("the batch was not cut")
		}
		time.Sleep(time.Second)
		n.expect(&us.Receiver, wanted{})
	})
}

func TestRegionGetsSamplesAsTheyAreStored(t *testing.T) {
	withNode(t, func(n *node) {
		n.start()
		n.put(0, series.FromClient, "history", nowMillis())
		n.stop()
		time.Sleep(time.Second)
		n.settings.ExternalLabels = map[string]string{"site": "a"}
		us := n.withPeer()
		want := wanted{}
		n.put(1, series.FromClient, "imported", nowMillis()-72*time.Hour.Milliseconds(), want)
		var b series.Batch
		ls := labels.FromStrings("__name__", "mixed")
		b.AddSeries(ls)
		b.AddHistogram(series.Histogram{Timestamp: 5, Int: &histogram.Histogram{Sum: 3}})
		b.AddSample(6, 2, math.Float64frombits(value.StaleNaN))
		b.AddEncodedExemplar(6, 7, series.AppendLabels(nil, labels.FromStrings("trace", "x")))
		n.append(0, &b)
		want[ls.String()] = []forwardtest.Sample{{Time: 5, Bits: math.Float64bits(3), Histogram: true}, {Time: 6, Bits: value.StaleNaN}}
		time.Sleep(400 * time.Millisecond)
		n.expect(&us.Receiver, want)

		_, err := n.db.Append(t.Context(), 0, &series.Batch{Metadata: []series.Metadata{{Metric: "mixed", Type: "gauge", Help: "Late."}}})
		n.must(err)
		time.Sleep(redescribeEvery + time.Second)
		n.put(0, series.FromClient, "mixed", nowMillis())
		time.Sleep(time.Second)
		n.contains(us.Notes(), `exemplar {trace="x"} 7`, "started 4", "described gauge Late.")
	})
}

func TestRegionGetsOnlySharedTenants(t *testing.T) {
	withNode(t, func(n *node) {
		us := n.withPeer()
		want := wanted{}
		us.answer(answers{shares: map[string]error{"team-a": errors.New("not heard yet"), "team-b": ErrNotShared}})
		n.put(1, series.FromClient, "waits", nowMillis(), want)
		n.put(2, series.FromClient, "later", nowMillis())
		time.Sleep(time.Minute)
		n.expect(&us.Receiver, wanted{})
		us.answer(answers{})
		n.put(2, series.FromClient, "later", nowMillis(), want)
		time.Sleep(3 * time.Second)

		us.answer(answers{down: true})
		n.put(1, series.FromClient, "withdrawn", nowMillis())
		n.put(0, series.FromClient, "other", nowMillis(), want)
		time.Sleep(3 * time.Second)
		us.answer(answers{shares: map[string]error{"team-a": ErrNotShared}})
		time.Sleep(3 * time.Second)
		n.expect(&us.Receiver, want)
	})
}

func TestQueueOfARegionHonoursLaterDeletions(t *testing.T) {
	for _, crash := range []bool{false, true} {
		withNode(t, func(n *node) {
			us := n.withPeer()
			us.answer(answers{down: true})
			want := wanted{}
			var b series.Batch
			b.AddSeries(labels.FromStrings("__name__", "gone"))
			b.AddSample(20, 0, 1)
			b.AddEncodedExemplar(9, 9, nil)
			b.AddEncodedExemplar(15, 15, nil)
			n.append(0, &b)
			n.put(0, series.FromClient, "gone", 9, want)
			n.put(0, series.FromClient, "stays", 10, want)
			time.Sleep(3 * time.Second) // The round is encoded.
			n.flush()
			d := Deletion{Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, "__name__", "go.*")}}, Min: 10, Max: 20}
			a := answers{down: true, digest: "d", deleted: []Deletion{d}, before: n.db.OwnLog().End().Epoch}
			us.answer(a)
			n.put(0, series.FromClient, "gone", 12, want)
			if crash {
				n.crash()
				n.start()
			}
			a.down = false
			us.answer(a)
			time.Sleep(3 * time.Second)
			n.stop()
			n.expect(&us.Receiver, want)
			if notes := us.Notes(); notes != "exemplar {} 9" || strings.Join(us.digests, "") != "dd" {
				t.Errorf("exemplars %q, digests %q", notes, us.digests)
			}
		})
	}
}

func TestProgressOfARegion(t *testing.T) {
	withNode(t, func(n *node) {
		began := nowMillis()
		us := n.withPeer()
		expect := func(since, least, most int64) {
			t.Helper()
			if p, ok := n.forwarder.Progress("us"); !ok || p.Since != since || p.Through < least || p.Through > most {
				t.Fatalf("progress %+v, %v: want since %d, through %d to %d", p, ok, since, least, most)
			}
		}
		time.Sleep(time.Minute)
		expect(began, nowMillis()-200, nowMillis())

		us.answer(answers{down: true})
		cut := nowMillis()
		n.write("m", 1000, nil)
		time.Sleep(time.Minute)
		expect(began, cut-200, cut)

		n.settings.QueueBytesMax = 1000
		n.forwarder.Apply(n.settings)
		time.Sleep(2 * sparedFor)
		n.put(0, series.FromClient, "after", nowMillis())
		n.flush()
		time.Sleep(10 * time.Second)
		us.answer(answers{refusal: Refusal{Samples: 1, Reason: "too many series"}})
		n.put(0, series.FromClient, "refused", nowMillis())
		time.Sleep(10 * time.Second)
		s := n.status("region://us")
		if len(s.Gaps) != 1 || s.Gaps[0].To <= cut || s.Refused == 0 {
			t.Fatalf("status %+v", s)
		}
		expect(s.Gaps[0].To, nowMillis()-200, nowMillis())
		n.contains(s.Problems, "too many series")
	})
}

func TestRegionAndDestinationInheritNothing(t *testing.T) {
	withNode(t, func(n *node) {
		outside := n.receive("a", nil)
		n.withPeer().answer(answers{down: true})
		n.write("for_us", 1, nil)
		time.Sleep(time.Minute)
		n.configure("a")
		time.Sleep(time.Minute)
		n.expect(outside, wanted{})
	})
}
