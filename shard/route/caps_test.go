package route

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// cappedFleet limits the default tenant to 1,000 series.
type cappedFleet struct {
	*fleet
	cut      atomic.Int32 // the shard whose claims do not arrive; with the first one, none do
	slow     atomic.Bool  // grants take a second to arrive
	claimed  atomic.Int64 // tenants in all claims
	capCalls atomic.Int64
}

func withCaps(t *testing.T, m *placement.Map, test func(f *cappedFleet)) {
	bubble.Test(t, func(t *testing.T) {
		f := &cappedFleet{fleet: newFleet(t, m, len(m.Shards), ingest.Options{})}
		f.limit(tenant.Limits{SeriesMax: 1000})
		f.intercept = f.serveCaps
		for _, n := range f.nodes {
			n.UseCaps(n)
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for _, n := range f.nodes {
			time.Sleep(53 * time.Millisecond)
			running.Go(func() { _ = n.ShareLimits(t.Context()) })
		}
		time.Sleep(reportLate)
		test(f)
	})
}

func (f *cappedFleet) serveCaps(_ placement.Number, r call.Request) ([]byte, error) {
	if r.Method != methodCaps.Name {
		return nil, nil
	}
	from, err := call.JSON[claims](r.Body, nil)
	f.capCalls.Add(1)
	f.claimed.Add(int64(len(from.Tenants)))
	if cut := placement.Number(f.cut.Load()); err != nil || cut == from.Shard || cut == placement.First {
		return nil, errors.Join(err, lead.ErrNoLeader)
	}
	reply, err := f.nodes[0].serveCaps(f.t.Context(), from)
	if err != nil {
		return nil, err
	}
	if f.slow.Load() && from.Shard != placement.First {
		time.Sleep(time.Second)
	}
	return json.Marshal(reply)
}

// on returns so many series of a shard.
func (f *cappedFleet) on(shard placement.Number, metric string, count int) *series.Batch {
	m := f.nodes[0].Logged()
	hasher := m.Hasher(tenant.Default)
	b := new(series.Batch)
	for i := 0; len(b.Rows) < count; i++ {
		if ls := labels.FromStrings(series.MetricName, metric, "i", fmt.Sprint(i)); m.Owners()[hasher.Labels(ls)] == shard {
			b.AddSeries(ls)
			b.AddSample(testNow.UnixMilli(), 0, 1)
		}
	}
	return b
}

// expect writes a batch, of which so many samples have to be stored. The refusal has to have the words.
func (f *cappedFleet) expect(b *series.Batch, stored int, words string) {
	f.t.Helper()
	outcome, err := f.nodes[1].Append(f.t.Context(), 0, b)
	if refused := outcome.Refused.String(); err != nil || outcome.Samples != stored || !strings.Contains(refused, words) || words == "" && refused != "" {
		f.t.Fatalf("stored %d, want %d and %q: %s, %v", outcome.Samples, stored, words, refused, err)
	}
}

func (f *cappedFleet) switchTo(m *placement.Map) {
	for _, n := range f.nodes {
		n.follow(m)
	}
}

//test:unraced
func TestFloodOn33ShardsEndsAtTheLimit(t *testing.T) {
	withCaps(t, evenMap(1, 33, 33), func(f *cappedFleet) {
		f.expect(numbered("m", 0, 100), 100, "")
		time.Sleep(reportLate)
		f.expect(numbered("m", 0, 5000), 1000, "refused 4000 samples (too_many_series): tenant anonymous has 1000 series in memory")
		time.Sleep(reportLate)
		books := &f.nodes[0].limits.books
		books.mu.Lock()
		books.term++ // The first shard gets a new leader.
		books.mu.Unlock()
		for range 6 {
			began := time.Now()
			f.expect(numbered("more", 0, 200), 0, "too_many_series")
			f.expect(numbered("m", 0, 100), 100, "")
			if time.Since(began) > claimAgain {
				f.t.Errorf("writes of a full tenant waited for %s", time.Since(began))
			}
			time.Sleep(time.Second)
		}
		if n := len(f.stored(nil)); n != 1000 {
			f.t.Errorf("%d series are stored", n)
		}
	})
}

//test:unraced
func TestLoweredCapsStayBookedUntilTheyAreConfirmed(t *testing.T) {
	withCaps(t, evenMap(1, 33, 33), func(f *cappedFleet) {
		f.expect(numbered("m", 0, 200), 200, "")
		time.Sleep(reportLate)
		f.slow.Store(true)
		var floods sync.WaitGroup
		for _, b := range []*series.Batch{f.on(1, "first", 900), numbered("second", 0, 1500)} {
			floods.Go(func() {
				if _, err := f.nodes[0].Append(f.t.Context(), 0, b); err != nil && !errors.Is(err, ErrRetry) {
					f.t.Error(err)
				}
			})
			time.Sleep(1200 * time.Millisecond)
		}
		floods.Wait()
		total := 0
		for _, n := range f.nodes {
			total += n.db.Counts().ByTenant()[0]
		}
		if total != 1000 {
			f.t.Errorf("the floods have ended at %d series", total)
		}
	})
}

//test:unraced
func TestDetourRefusesNoSeries(t *testing.T) {
	withCaps(t, evenMap(1, 33, 33), func(f *cappedFleet) {
		f.expect(numbered("m", 0, 1000), 1000, "")
		f.cut.Store(33)
		time.Sleep(2 * reportLate)
		detour := evenMap(2, 33, 33)
		detour.Shards[31].Slots = placement.Range(31*placement.Slots/33, placement.Slots)
		detour.Shards[32].Slots = placement.Set{}
		for _, m := range []*placement.Map{detour, evenMap(3, 33, 33), evenMap(4, 33, 20)} {
			f.switchTo(m)
			f.expect(numbered("m", 0, 1000), 1000, "")
			time.Sleep(reportLate)
			f.expect(numbered("m", 0, 1100), 1000, "which is its limit")
			f.cut.Store(0)
		}
	})
}

func TestOneShardCanTakeAllRoomInOneWrite(t *testing.T) {
	withCaps(t, evenMap(1, 3, 3), func(f *cappedFleet) {
		f.expect(numbered("m", 0, 30), 30, "")
		time.Sleep(reportLate)
		b := f.on(3, "skewed", 970)
		b.AddSample(testNow.Add(-100*time.Hour).UnixMilli(), 0, 1)
		f.expect(b, 970, "refused 1 sample (too_old)")
		f.expect(numbered("more", 0, 30), 0, "which is its limit")
		f.limit(tenant.Limits{SeriesMax: 2000})
		f.expect(numbered("more", 0, 30), 30, "")
		f.limit(tenant.Limits{SeriesMax: 1000})
		f.expect(numbered("more", 0, 60), 30, "which is its limit")
	})
}

func TestWithoutTheFirstShardEachShardHasItsShare(t *testing.T) {
	withCaps(t, evenMap(1, 4, 4), func(f *cappedFleet) {
		f.cut.Store(1)
		f.expect(f.on(2, "m", 250), 250, "")
		if _, err := f.nodes[0].Append(f.t.Context(), 0, f.on(2, "m", 260)); !errors.Is(err, ErrRetry) || !strings.Contains(err.Error(), "needs 10 more series") {
			f.t.Fatalf("got %v", err)
		}
		f.expect(f.on(2, "m", 260), 250, "shard 1, which divides the limit among the shards, does not respond")
		f.cut.Store(0)
		time.Sleep(reportLate)
		f.expect(f.on(2, "m", 260), 260, "")
	})
}

func TestSilentShardKeepsItsCap(t *testing.T) {
	withCaps(t, evenMap(1, 4, 4), func(f *cappedFleet) {
		f.expect(f.on(4, "m", 200), 200, "")
		time.Sleep(reportLate)
		f.cut.Store(4)
		time.Sleep(2 * reportLate)
		f.expect(f.on(2, "m", 900), 700, "shard 4 does not respond")
	})
}

// Shards use a cap until its successor arrives. Calls and replies get lost or come late, and the books change hands.
//
//test:unraced
func TestBooksNeverGrantMoreThanTheLimit(t *testing.T) {
	const shards, limit = 5, 1000
	m := evenMap(1, shards, shards)
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var b books
		var held [shards]claim
		var replies [shards]grants
		var sent []claims
		term := uint64(1)
		for step := range uint64(300) {
			i := random.IntN(shards)
			one := &held[i]
			one.Series = random.IntN(max(one.Cap, one.Series) + 1)
			if next, changed := replies[i].Tenants["t"]; changed && random.IntN(5) > 0 {
				one.grant = next
			}
			one.Limit = limit
			one.Wanted = random.IntN(2) * random.IntN(limit)
			if random.IntN(50) == 0 {
				term++
				sent = nil
			}
			from := claims{Shard: placement.Number(i + 1), Sequence: step, Tenants: map[string]claim{"t": *one}}
			sent = append(sent, from)
			replies[i], _ = b.exchange(&from, m, term, testNow)
			if _, err := b.exchange(&sent[random.IntN(len(sent))], m, term, testNow); err == nil {
				t.Fatalf("seed %d: a late call was booked", seed)
			}
			sum := 0
			for _, c := range held {
				sum += max(c.Cap, c.Series)
			}
			if sum > limit {
				t.Fatalf("seed %d, step %d: the shards can have %d series", seed, step, sum)
			}
		}
	}
}

//test:unraced
func TestOnlyChangedClaimsTravel(t *testing.T) {
	const shards, tenants = 33, 1000
	m := evenMap(1, shards, shards)
	var b books
	var held, booked [shards]map[string]claim
	for round := range 6 {
		size := 0
		for i := range shards {
			all := map[string]claim{}
			for n := range tenants {
				name := fmt.Sprint("tenant-", n)
				one := claim{grant: held[i][name].grant, Limit: 1_000_000, Series: 5000}
				if n < 10 {
					one.Series += round
				}
				all[name] = one
			}
			from := claims{Shard: placement.Number(i + 1), Sequence: uint64(round), Changes: round > 0, Tenants: changedClaims(booked[i], all)}
			reply, err := b.exchange(&from, m, 1, testNow)
			if err != nil || reply.Again {
				t.Fatal(reply.Again, err)
			}
			booked[i] = all
			c := caps{held: changedClaims(nil, all)}
			c.accept(reply, 0)
			held[i] = c.held
			text, _ := json.Marshal([]any{from, reply})
			size += len(text)
		}
		t.Logf("round %d: %d bytes a shard", round, size/shards)
		if round > 2 && size/shards > 1000 {
			t.Errorf("round %d takes %d bytes a shard, although only 10 tenants have changed", round, size/shards)
		}
	}
}

func TestWholeTenantHasItsFullLimits(t *testing.T) {
	m := evenMap(1, 4, 4)
	m.Layouts.New.Whole = true
	withCaps(t, m, func(f *cappedFleet) {
		f.limit(tenant.Limits{SeriesMax: 1000, SeriesPerMetricMax: 600})
		f.cut.Store(1)
		time.Sleep(2 * reportLate)
		f.expect(numbered("m", 0, 700), 600, "series-per-metric")
		f.expect(numbered("n", 0, 500), 400, "which is its limit (active-series)")
		if f.claimed.Load() > 0 {
			f.t.Error("a whole tenant has claims")
		}
		f.cut.Store(0)
		f.switchTo(evenMap(2, 4, 4)) // It is split.
		time.Sleep(reportLate)
		f.expect(numbered("m", 0, 600), 600, "")
		f.expect(numbered("n", 0, 400), 400, "")
		f.expect(numbered("o", 0, 100), 0, "which is its limit (active-series)")
	})
}

//test:unraced
func TestWholeTenantHasItsFullRateAtAnyNode(t *testing.T) {
	m := evenMap(1, 4, 4)
	m.Layouts.New.Whole = true
	withCaps(t, m, func(f *cappedFleet) {
		f.limit(tenant.Limits{SamplesPerSecond: 1000})
		for _, n := range f.nodes {
			for second := range 60 {
				if err := n.tenants.ByID(0).Throttle(950, time.Now(), false); err != nil && second >= 40 {
					f.t.Fatalf("shard %d, second %d: %v", n.shard, second, err)
				}
				time.Sleep(time.Second)
			}
		}
	})
}

func TestMovedSeriesThatLeaveTheMemoryFreeNoRoom(t *testing.T) {
	withCaps(t, evenMap(1, 2, 1), func(f *cappedFleet) {
		f.expect(numbered("m", 0, 1000), 1000, "")
		f.switchTo(evenMap(2, 2, 2))
		f.expect(numbered("m", 0, 1000), 1000, "")
		time.Sleep(reportLate)
		first := f.nodes[0].db
		stayed := 1000 - f.nodes[1].db.Counts().ByTenant()[0]
		for i := range 3 {
			b := f.on(1, "m", stayed)
			for at := range b.Timestamps {
				b.Timestamps[at] += int64(i + 1)
			}
			f.expect(b, stayed, "")
			f.must(first.Flush(f.t.Context()))
		}
		if have := first.Counts().ByTenant()[0]; have != stayed {
			f.t.Fatalf("shard 1 has %d series in memory, want %d", have, stayed)
		}
		f.expect(f.on(1, "more", 100), 0, "which is its limit") // before the next count
	})
}
