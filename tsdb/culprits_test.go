package tsdb

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/blame"
)

// explosion sends a metric whose path is always new, on a clock of its own.
type explosion struct {
	passed atomic.Int64
	source series.Source
	sent   int
}

func (x *explosion) now() time.Time { return testNow.Add(time.Duration(x.passed.Load())) }

func (x *explosion) options(freeBytes int64) Options {
	o := testOptions()
	o.Now = x.now
	o.Memory.Pool = memory.NewPool(64 << 20)
	o.Memory.Blame.FreeBytes = func() (int64, bool) { return freeBytes - 100*int64(x.sent), true }
	return o
}

// run sends a request every ten seconds, and returns the last outcome. Each has new paths, the first path and a new pod.
func (x *explosion) run(t *testing.T, db *DB, requests, paths int) (outcome series.Outcome) {
	t.Helper()
	for range requests {
		x.passed.Add(int64(10 * time.Second))
		b := &series.Batch{Source: x.source}
		add := func(pod, path int) {
			b.AddSeries(labels.FromStrings("__name__", "requests_total", "job", "api", "pod", fmt.Sprint(pod), "path", fmt.Sprintf("/%097d", path)))
			b.AddSample(x.now().UnixMilli(), 0, 1)
		}
		for range paths {
			x.sent++
			add(0, x.sent)
		}
		add(0, 0)
		add(x.sent, 0)
		var err error
		if outcome, err = db.Append(t.Context(), 3, b); err != nil {
			t.Fatal(err)
		}
	}
	return outcome
}

func TestOnlyTheCulpritLosesOnASmallDisk(t *testing.T) {
	var x explosion
	db := openDB(t, memkv.New(memkv.Options{}), x.options(1.3e6))
	got := x.run(t, db, 29, 400)
	culprits := db.Culprits()
	if len(culprits) != 1 || culprits[0].Tenant != 3 || culprits[0].Harm != blame.HarmDisk || !culprits[0].Refused() {
		t.Fatalf("culprits are %#v", culprits)
	}
	want := `refused 400 samples (too_many_series_of_metric): label "path" of metric "requests_total" of job "api" explodes`
	if text := got.Refused.String(); got.Samples != 2 || !strings.HasPrefix(text, want) || !strings.Contains(text, culprits[0].Rule()) {
		t.Fatalf("stored %d samples, want those of the known series and the new pod: %s", got.Samples, text)
	}
	x.source = series.History
	if got = x.run(t, db, 1, 400); !got.Refused.Empty() {
		t.Errorf("an import: %s", got.Refused)
	}
	x.passed.Add(int64(11 * time.Minute))
	if culprits = db.Culprits(); culprits != nil {
		t.Errorf("after the flood the culprits are %v", culprits)
	}
}

func TestAnImportIsNoCulprit(t *testing.T) {
	x := explosion{source: series.History}
	db := openDB(t, memkv.New(memkv.Options{}), x.options(1.3e6))
	if got := x.run(t, db, 29, 400); !got.Refused.Empty() || db.Culprits() != nil {
		t.Fatalf("culprits are %v: %s", db.Culprits(), got.Refused)
	}
}

func TestAFollowerKnowsTheCulprit(t *testing.T) {
	var x explosion
	open := func(shared SharedLog, freeBytes int64) *DB {
		o := x.options(freeBytes)
		o.Shared = shared
		return openDB(t, memkv.New(memkv.Options{}), o)
	}
	l := &testLog{}
	l.leader = open(l, 1e12)
	follower := open(following{}, 1.3e6)
	l.replicas = []*DB{l.leader, follower}
	if err := l.Turn(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	x.run(t, l.leader, 29, 400)
	if got := follower.Culprits(); len(got) != 1 || got[0].Harm != blame.HarmDisk || got[0].Refused() {
		t.Fatalf("the follower's culprits are %#v", got)
	}

	x.passed.Add(int64(time.Second))
	restarted := open(following{}, 1.3e6)
	again := &testLog{replicas: []*DB{restarted}}
	for _, entry := range l.entries {
		x.passed.Add(int64(10 * time.Second))
		if err := again.add(entry, nil); err != nil {
			t.Fatal(err)
		}
	}
	if got := restarted.Culprits(); got != nil {
		t.Errorf("a replay has the culprits %v", got)
	}
	for _, db := range []*DB{l.leader, follower, restarted} {
		if got, want := db.table.Len(), 29*401+1; got != want {
			t.Errorf("a replica has %d series, want %d", got, want)
		}
	}
}

//test:unraced
func TestACulpritIsRefusedOnlyOnceWritesWait(t *testing.T) {
	var x explosion
	o := x.options(1e12)
	o.Memory.Pool = memory.NewPool(32 << 20)
	db := openDB(t, memkv.New(memkv.Options{}), o)
	for range 70 {
		if got := x.run(t, db, 1, 1000); !got.Refused.Empty() {
			t.Fatalf("without harm: %s", got.Refused)
		}
		if err := db.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got := db.Culprits(); len(got) != 1 || got[0].Label != "path" || got[0].Harm != "" {
		t.Fatalf("culprits are %#v", got)
	}
	wait := func(metric string) {
		var b series.Batch
		b.AddSeries(labels.FromStrings("__name__", metric, "job", "api"))
		for range 10 * time.Second / waitTick {
			x.passed.Add(int64(waitTick))
			db.room.strain.noteWait(x.now(), db.appends.blame.hasBystander(3, &b))
		}
	}
	wait("requests_total")
	if got := x.run(t, db, 1, 1000); !got.Refused.Empty() {
		t.Fatalf("after its own waits: %s", got.Refused)
	}
	wait("up")
	if got := x.run(t, db, 1, 1000); got.Samples != 2 || !strings.Contains(got.Refused.String(), blame.HarmWaits.Reason()) {
		t.Fatalf("stored %d samples, want those of the known series and the new pod: %s", got.Samples, got.Refused)
	}
}
