package otlp

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// seriesStore gives series their numbers, as a database does.
type seriesStore struct {
	table   *index.Table
	writers *Writers
	epoch   uint32
	reused  series.Batch
	walk    walk
	refs    []index.Ref
}

type walk struct{ index.Walk }

func (w *walk) Close() { w.Rest() }

func newSeriesStore() *seriesStore {
	return &seriesStore{table: index.New(index.Options{}), writers: new(Writers), epoch: 1}
}

// batch returns an empty batch, which is valid until the next call.
func (s *seriesStore) batch(tenant series.TenantID) *series.Batch {
	s.reused.Reset()
	s.walk = walk{s.table.Walk(tenant, s.epoch)}
	s.reused.Recognize(&s.walk)
	return &s.reused
}

func (s *seriesStore) add(tenant series.TenantID, b *series.Batch) {
	s.refs, _ = s.table.Resolve(tenant, b, s.epoch, s.refs[:0])
}

// sweep removes the series that had no sample since the last sweep.
func (s *seriesStore) sweep() {
	s.table.Sweep(s.epoch, func([]index.Ref) {})
	s.epoch++
}

func numberedRows(b *series.Batch) (n int) {
	for row := range b.Rows {
		if b.KnownSeries(row) != 0 {
			n++
		}
	}
	return n
}

// sendPods sends a gauge for each pod, checks the series that they reach, and returns how many were recognized.
func (s *seriesStore) sendPods(t *testing.T, d *Decoder, tenant series.TenantID, pods []string) (recognized int) {
	t.Helper()
	var points []string
	for _, pod := range pods {
		points = append(points, fmt.Sprintf(`{"asInt":1,"attributes":[{"key":"pod","value":{"stringValue":%q}}]}`, pod))
	}
	b := s.batch(tenant)
	if err := d.DecodeJSON(b, request(`{"name":"g","gauge":{"dataPoints":[`+strings.Join(points, ",")+`]}}`)); err != nil {
		t.Error(err)
		return 0
	}
	recognized = numberedRows(b)
	s.add(tenant, b)
	for i, pod := range pods {
		ls := s.table.AppendLabels(nil, s.refs[i])
		if string(ls.Get("pod")) != pod || s.table.Find(tenant, ls) != s.refs[i] {
			t.Errorf("the point of %s in tenant %d went to series %d, %s", pod, tenant, s.refs[i], ls)
			break
		}
	}
	return recognized
}

func podNames(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

func TestSeriesAreRecognizedFromTheirThirdPoint(t *testing.T) {
	s, d := newSeriesStore(), NewDecoder(Options{})
	thrice := func(story string, tenant series.TenantID, pods []string) {
		t.Helper()
		for i, want := range []int{0, 0, len(pods)} {
			slices.Reverse(pods) // Go's SDK keeps no order.
			if got := s.sendPods(t, d, tenant, pods); got != want {
				t.Errorf("%s, request %d: %d points were recognized, want %d", story, i+1, got, want)
			}
		}
	}
	many, one := podNames(strings.Repeat("long", 40), 1000), podNames("one", 1)
	thrice("new series", 0, many)
	thrice("one more", 0, one)

	s.sweep()
	s.sendPods(t, d, 0, many)
	s.sweep()
	thrice("a removed series returns", 0, one)
	thrice("another tenant", 1, many)

	s.sweep()
	s.sweep()
	if s.table.Freed() == 0 {
		t.Fatal("no number was freed")
	}
	s.sendPods(t, NewDecoder(Options{}), 0, podNames("heir", 2002))
	thrice("other series have taken the numbers", 0, many)
}

func TestAFullSeriesCacheKeepsWhatItHas(t *testing.T) {
	const limit = 1 << 20
	resources := NewResources(memory.New(limit, memory.Options{}).Use("test"))
	s, d := newSeriesStore(), NewDecoder(Options{Resources: resources})
	var recognized [4]int
	for round := range recognized {
		for pods := range slices.Chunk(podNames("p", 3000), 100) {
			recognized[round] += s.sendPods(t, d, 0, pods)
		}
		if bytes := resources.series.bytes; bytes > limit/seriesCacheShare || round == 0 && bytes > 0 {
			t.Errorf("round %d: the cache has %d bytes", round, bytes)
		}
	}
	if n := recognized[2]; n == 0 || n == 3000 || recognized[3] != n {
		t.Errorf("the rounds recognized %v of 3000 points", recognized)
	}
	if missed := s.reused.General; missed != 100 {
		t.Errorf("the last request counts %d of its 100 samples as missed", missed)
	}
}

func TestDecodersShareTheSeriesCache(t *testing.T) {
	o, table := Options{Resources: NewResources(nil)}, index.New(index.Options{})
	var senders sync.WaitGroup
	for range 4 {
		senders.Go(func() {
			s, d, recognized := &seriesStore{table: table, epoch: 1}, NewDecoder(o), 0
			for n := range 100 {
				recognized = s.sendPods(t, d, 0, podNames("p", n+1))
			}
			if recognized < 98 {
				t.Errorf("%d of 100 points were recognized", recognized)
			}
		})
	}
	senders.Wait()
}

func TestRecognizedSeriesAreNotIdle(t *testing.T) {
	s, d, pods := newSeriesStore(), NewDecoder(Options{}), podNames("p", 3)
	for range 2 {
		s.sendPods(t, d, 0, pods)
	}
	for epoch := range 3 {
		s.sweep()
		if n := s.sendPods(t, d, 0, pods); n != len(pods) {
			t.Errorf("after %d sweeps, %d of %d points were recognized", epoch+1, n, len(pods))
		}
	}
}

func TestAUnitDoesNotRunIntoTheName(t *testing.T) {
	n := newNames(Options{}.withDefaults())
	for range 3 { // The later rounds follow the order of the first.
		first := n.metric(kindGauge, false, []byte("c"), []byte("a\x00b"), nil)
		second := n.metric(kindGauge, false, []byte("b\x00c"), []byte("a"), nil)
		if string(first.name) == string(second.name) {
			t.Fatalf("both metrics are called %s", first.name)
		}
	}
}
