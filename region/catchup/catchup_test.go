package catchup

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/read"
)

func TestSpansAreSetsOfTimes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	some := func() span { return span{random.Int64N(30), random.Int64N(30)} }
	has := func(spans []span, at int64) bool {
		return slices.ContainsFunc(spans, func(s span) bool { return s.Min <= at && at <= s.Max })
	}
	for range 1000 {
		spans := []span{some(), some(), some()}
		other := some()
		all := union(spans)
		count := int64(0)
		for at := range int64(30) {
			in := has(spans, at)
			hole := has([]span{other}, at)
			if has(all, at) != in || has(within(all, other), at) != (in && hole) || has(without(all, other), at) != (in && !hole) {
				t.Fatalf("%d in %#v and %#v", at, spans, other)
			}
			if in {
				count++
			}
		}
		if length(all) != count {
			t.Fatalf("%#v has %d times", all, count)
		}
	}
}

func TestTheLeastMarkCounts(t *testing.T) {
	first := &mark{Have: 50, Tenants: map[string]int64{"a": 50, "b": 20}, Shards: []placement.Number{2}}
	older := &mark{Have: 30, Tenants: map[string]int64{"a": 30}, Owed: map[string]int64{"a": 5}}
	least, _ := leastMark([]placement.Number{2, 3}, []Reply{{Mark: first}, {Mark: older}, {}})
	if least.Have != 30 || least.have("a") != 30 || least.have("b") != 20 || least.have("c") != 30 || least.Owed["a"] != 5 {
		t.Errorf("with a restored shard and a new one: %+v", least)
	}
	if least, _ := leastMark([]placement.Number{2}, []Reply{{Mark: first}, {}}); least.have("a") != beginning {
		t.Errorf("with a shard that has lost its mark: %+v", least)
	}
}

func TestADeletionWaitsForAdmittedBatches(t *testing.T) {
	tm := &term{
		Service: &Service{o: Options{Rows: memkv.New(memkv.Options{})}}, ctx: t.Context(), writing: make(chan struct{}, 1),
		changed: make(chan struct{}), deletions: map[string][]deletion{}, intake: intake{admitted: map[string]int{}},
	}
	done, err := tm.admit("us", "a", "")
	d := deletion{ID: 10, Tenant: "a", Regions: []string{"eu", "us"}}
	if err := errors.Join(err, tm.keep(d)); err != nil {
		t.Fatal(err)
	}
	if _, err := tm.admit("us", "a", "a"); !errors.Is(err, errUnderWay) {
		t.Errorf("during a deletion: %v", err)
	}
	left := make(chan int)
	go func() {
		_ = tm.awaitBatches("a")
		tm.mu.Lock()
		defer tm.mu.Unlock()
		left <- tm.intake.admitted["a"]
	}()
	time.Sleep(10 * time.Millisecond) // It only gives a wrong wait the time to end.
	done()
	if n := <-left; n != 0 {
		t.Errorf("the deletion began beside %d batches", n)
	}
	if err := tm.amend(&d, func(now *deletion) { now.State = stateDone }); err != nil {
		t.Fatal(err)
	}
	if _, err := tm.admit("us", "a", ""); err == nil {
		t.Error("a sender without the deletion is admitted")
	}
	if _, err := tm.admit("us", "a", "a"); err != nil {
		t.Error(err)
	}
}

// framesOf stores a batch, and returns the frames of a read.
func framesOf(t testing.TB, b *series.Batch, wrap func(storage.Queryable) storage.Queryable) (frames [][]byte, err error) {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Append(t.Context(), 0, b); err != nil {
		t.Fatal(err)
	}
	hides := func(ls labels.Labels) bool { return ls.Get("__name__") == "recorded" }
	p := packer{hides: hides, withholds: func(labels.Labels) []span { return nil }, send: func(frame []byte) error {
		frames = append(frames, frame)
		return nil
	}}
	err = p.read(t.Context(), wrap(read.NewQueryable(db, 0)), query.NewBudget(0, 0), span{1, 50_000}, allSeries())
	return frames, err
}

func asItIs(q storage.Queryable) storage.Queryable { return q }

func someSeries(floats int64) *series.Batch {
	b := new(series.Batch)
	b.AddSeries(labels.FromStrings("__name__", "floats"))
	for at := range floats {
		b.AddSample(at, 0, math.Float64frombits(0x7ff0000000000002+uint64(at)))
	}
	b.AddSeries(labels.FromStrings("__name__", "histograms"))
	b.AddHistogram(series.Histogram{Timestamp: 5, Start: 2, Int: tsdbutil.GenerateTestHistogram(1)})
	b.AddHistogram(series.Histogram{Timestamp: 6, Float: tsdbutil.GenerateTestFloatHistogram(2)})
	b.AddSeries(labels.FromStrings("__name__", "recorded"))
	b.AddSample(5, 0, 1)
	return b
}

func TestFramesCarryEachSampleExactly(t *testing.T) {
	frames, err := framesOf(t, someSeries(50_010), asItIs)
	if err != nil || len(frames) != 2 {
		t.Fatalf("%d frames, %v", len(frames), err)
	}
	var floats int64
	var histograms []series.Histogram
	for _, frame := range frames {
		var b series.Batch
		if err := unpack(&b, frame); err != nil {
			t.Fatal(err)
		}
		for i, at := range b.Timestamps {
			floats++
			if at != floats || math.Float64bits(b.Values[i]) != 0x7ff0000000000002+uint64(at) {
				t.Fatalf("sample %d is %x at %d", floats, math.Float64bits(b.Values[i]), at)
			}
		}
		histograms = append(histograms, b.Histograms...)
	}
	if floats != 50_000 || len(histograms) != 2 || histograms[0].Start != 2 ||
		!histograms[0].Int.Equals(tsdbutil.GenerateTestHistogram(1)) || !histograms[1].Float.Equals(tsdbutil.GenerateTestFloatHistogram(2)) {
		t.Errorf("%d floats, and the histograms %v", floats, histograms)
	}
}

type warningSet struct{ storage.SeriesSet }

func (warningSet) Warnings() annotations.Annotations {
	return annotations.New().Add(errors.New("damaged"))
}

func TestAReadWithAWarningFails(t *testing.T) {
	_, err := framesOf(t, someSeries(2), func(storage.Queryable) storage.Queryable {
		return &storage.MockQueryable{MockQuerier: &storage.MockQuerier{
			SelectMockFunction: func(bool, *storage.SelectHints, ...*labels.Matcher) storage.SeriesSet {
				return warningSet{storage.EmptySeriesSet()}
			},
		}}
	})
	if !errors.Is(err, errIncomplete) {
		t.Errorf("got %v", err)
	}
}

func FuzzUnpack(f *testing.F) {
	frames, err := framesOf(f, someSeries(3), asItIs)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(frames[0])
	f.Fuzz(func(_ *testing.T, frame []byte) {
		_ = unpack(new(series.Batch), frame)
	})
}

func TestARenamedRegionCountsNoDeletionsOfItsFormerName(t *testing.T) {
	rows := memkv.New(memkv.Options{})
	if err := writeRow(rows, rowKey(kindDeletion, "a"), deletion{ID: 10, Tenant: "a", Regions: []string{"eu", "us"}}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"eu": "a", "ap": ""} {
		link := region.New(region.Options{Name: name, Store: rows})
		tm := (&Service{o: Options{Link: link, Rows: rows, Now: time.Now}}).newTerm(t.Context())
		if err := tm.load(); err != nil || tm.digestLocked("us", "a").Sum != want {
			t.Errorf("%s has the digest %+v: %v", name, tm.digestLocked("us", "a"), err)
		}
	}
}
