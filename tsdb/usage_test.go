package tsdb

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// pairSums is a read.UsageCounter. The empty pair has the total.
type pairSums struct {
	sums   map[labels.Label]block.PairWeight
	singly int
	room   int64
}

func (p *pairSums) Room() int64 { return p.room }

func (p *pairSums) AddTotal(count, samples int64, bytes float64) {
	if count > 0 {
		_ = p.AddPair(nil, nil, count, samples, bytes)
	}
}

func (p *pairSums) AddPair(name, value []byte, count, samples int64, bytes float64) error {
	l := labels.Label{Name: string(name), Value: string(value)}
	s := p.sums[l]
	p.sums[l] = block.PairWeight{Series: s.Series + count, Weight: block.Weight{Samples: s.Samples + samples, Bytes: s.Bytes + bytes}}
	return nil
}

func (p *pairSums) AddSeries(ls labels.Labels, u series.Usage) error {
	p.singly++
	p.AddTotal(1, u.Samples, u.DiskBytes)
	return ls.Validate(func(l labels.Label) error {
		return p.AddPair([]byte(l.Name), []byte(l.Value), 1, u.Samples, u.DiskBytes)
	})
}

// compareUsage expects CountUsage to sum what Usage visits. It returns how many series it has counted by postings.
func compareUsage(t *testing.T, db *DB, within [2]int64, room int64, ms []*labels.Matcher) int {
	t.Helper()
	q, err := db.Querier(series.DefaultTenant, within[0], within[1])
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	got := &pairSums{sums: map[labels.Label]block.PairWeight{}, room: room}
	want := &pairSums{sums: map[labels.Label]block.PairWeight{}}
	selectors, memory := [][]*labels.Matcher{ms}, new(series.Lease)
	err = errors.Join(q.CountUsage(series.WithMemory(t.Context(), memory), selectors, nil, got), q.Usage(t.Context(), selectors, nil, want.AddSeries))
	equal := maps.EqualFunc(got.sums, want.sums, func(a, b block.PairWeight) bool {
		return a.Series == b.Series && a.Samples == b.Samples && math.Abs(a.Bytes-b.Bytes) < 1e-3
	})
	if err != nil || !equal || memory.Held() != 0 || len(q.Warnings()) > 0 {
		t.Fatalf("%v in %v with room %d: %d pairs of %v, want %d of %v; %d bytes held: %v, %v", ms, within, room,
			len(got.sums), got.sums[labels.Label{}], len(want.sums), want.sums[labels.Label{}], memory.Held(), err, q.Warnings())
	}
	return want.singly - got.singly
}

//test:unraced
func TestCountUsageModel(t *testing.T) {
	first := seeds.Of(t)
	for i := range uint64(10) {
		m := newModel(first + i)
		for range 60 {
			if err := m.step(); err != nil {
				t.Fatal(err)
			}
			a, b := m.randomTime(), m.randomTime()
			compareUsage(t, m.db, [2]int64{min(a, b), max(a, b)}, math.MaxInt64, randomMatchers(m.r))
			compareUsage(t, m.db, [2]int64{m.db.window(a), m.db.window(a) + dayMillis - 1}, math.MaxInt64, nil)
		}
		m.db.Close()
	}
}

//test:unraced
func TestCountUsageReadsNoSealedLabels(t *testing.T) {
	db, r := openDB(t, memkv.New(memkv.Options{}), testOptions()), rand.New(rand.NewPCG(5, 6))
	pods := appendPods(t, db, r, 3000, 2)
	appendOddSets(t, db, r, pods[0].first) // these have no histograms
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	sealed, always := len(readAll(t, db, series.DefaultTenant)), [2]int64{0, math.MaxInt64}
	expect := func(state string, room int64, want int) {
		if got := compareUsage(t, db, always, room, nil); got != want {
			t.Errorf("%s, with room %d: %d series were counted by postings, want %d", state, room, got, want)
		}
		compareUsage(t, db, always, room, []*labels.Matcher{matcher(t, labels.MatchEqual, "job", "")})
	}
	expect("sealed", 1<<30, sealed)
	expect("sealed", 0, sealed)
	for i := range int64(2) {
		mustFlush(t, db)
		db.letFlushedGo()
		appendOddSets(t, db, r, pods[0].first+i)
	}
	expect("mixed", 1<<30, len(readAll(t, db, series.DefaultTenant)))
	expect("mixed", 0, 0)
}

// appendCadvisor appends samples from a time on, 100 ms apart, to 125 series of each pod. The labels are like cAdvisor's.
func appendCadvisor(t testing.TB, db *DB, pods int, from, samples int64) {
	for pod := range pods {
		app, node := fmt.Sprintf("checkout-api-%04d", pod/800*40+pod%40), fmt.Sprintf("ip-10-128-0-%d.eu-west-1.compute.internal", pod/40)
		id := fmt.Sprintf("%064x", uint64(pod)*0x9e3779b97f4a7c15)
		ls := labels.NewBuilder(labels.FromStrings(
			"cluster", "production-eu-west-1", "container", "server", "endpoint", "https-metrics", "id", "/kubepods.slice/"+id+id,
			"image", "registry.example.com/"+app, "instance", node+":10250", "job", "kubelet", "metrics_path", "/metrics/cadvisor",
			"name", id, "namespace", app[:16], "node", node, "pod", app+id[55:], "prometheus", "monitoring/k8s", "service", "kubelet"))
		var batch series.Batch
		for i := range 125 {
			batch.AddSeries(ls.Set("__name__", fmt.Sprint("container_metric_", i/2)).Set("device", fmt.Sprint(i%2)).Labels())
			for k := range samples {
				batch.AddSample(from+100*k+int64(pod%100), 0, float64(int64(pod*(i%3))*k*k))
			}
		}
		mustAppend(t, db, series.DefaultTenant, &batch)
	}
}

//test:unraced
func TestCountUsageOfALiveDay(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	start := testNow.UnixMilli() - 600_000
	// The second round repeats some samples of the first. Each round brings new series.
	for round, from := range []int64{start, start + 90_000, start + 200_000} {
		pods := round + 2
		appendCadvisor(t, db, pods, from, 1000)
		for _, within := range [][2]int64{{0, math.MaxInt64}, {from + 70_000, math.MaxInt64}, {0, from + 70_000}} {
			if got := compareUsage(t, db, within, 1<<30, nil); got != 125*pods {
				t.Errorf("round %d in %v: %d series were counted in sums, want %d", round, within, got, 125*pods)
			}
		}
		compareUsage(t, db, [2]int64{0, math.MaxInt64}, 0, nil)

		var want int64
		for _, samples := range readAll(t, db, series.DefaultTenant) {
			want += int64(len(samples))
		}
		q, err := db.Querier(series.DefaultTenant, 0, math.MaxInt64)
		if err != nil {
			t.Fatal(err)
		}
		mustFlush(t, db) // The store gets postings that the querier must pass over.
		got := &pairSums{sums: map[labels.Label]block.PairWeight{}, room: 1 << 30}
		err = q.CountUsage(t.Context(), nil, nil, got)
		if sum := got.sums[labels.Label{Name: "service", Value: "kubelet"}]; err != nil || sum.Samples != want || len(q.Warnings()) > 0 {
			t.Errorf("round %d: %v, want %d samples: %v, %v", round, sum, want, err, q.Warnings())
		}
		q.Close()
		db.letFlushedGo()
	}
}
