package archive

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// node is a database with a mover. The nodes of a story share the bucket, the catalog and the retention.
// A story names a day by how many days before its start the day began. Days are due after 35, and expire after 100.
type node struct {
	*audited
	db    *tsdb.DB
	mover *Mover
	leads bool
	today time.Time
}

// tell runs each story on a new leader.
func tell(t *testing.T, stories map[string]func(*node)) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			withAudited(t, func(a *audited) {
				n := a.follower()
				n.leads = true
				story(n)
			})
		})
	}
}

func (a *audited) follower() *node {
	db, err := tsdb.Open(a.t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: time.Now, BacklogMax: 100})
	a.must(err)
	a.t.Cleanup(func() { a.must(db.Close()) })
	n := &node{audited: a, db: db, today: time.Now().Truncate(lifecycleDay)}
	n.mover = NewMover(MoverOptions{
		Uploader: &Uploader{
			Bucket: a.o.Bucket, Folder: a.t.TempDir(), Retention: a.history,
			Room: func(int64) error { return nil }, Store: func() string { return a.name },
		},
		Days: tsdb.NewOutgoing(db), Catalog: a.o.Catalog, Publish: a.o.Publish, Log: a.o.Log,
		After: a.o.After, Quiet: time.Hour, Believed: time.Now, Leads: func() bool { return n.leads },
		Begin:      func(context.Context, int64, int64) (Publish, error) { return n.mover.o.Publish, nil },
		Awaited:    func(string, int64, int64) error { return nil },
		TenantName: func(series.TenantID) string { return "default" },
	})
	return n
}

func (n *node) start(day int) int64 { return n.today.UnixMilli() - int64(day)*n.o.Width }

// write appends a sample a minute.
func (n *node) write(day int, metric string, values ...float64) {
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", metric))
	for i, v := range values {
		b.AddSample(n.start(day)+int64(i+1)*60_000, 0, v)
	}
	_, err := n.db.Append(n.t.Context(), 0, &b)
	n.must(err)
}

func (n *node) seal(day int, metric string, values ...float64) {
	n.write(day, metric, values...)
	_, err := n.db.Seal(n.t.Context())
	n.must(err)
}

func (n *node) downsample() {
	n.must(n.db.SetDownsampling([]time.Duration{time.Hour}))
	_, err := n.db.Downsample(n.t.Context())
	n.must(err)
}

// thin leaves only the windows of a day.
func (n *node) thin(day int) {
	n.downsample()
	n.must(n.db.Drop(n.t.Context(), []tsdb.Partition{{Start: n.start(day)}}))
}

// during has something happen at the first request to a folder of the bucket.
func (n *node) during(folder string, event func()) {
	var once sync.Once
	n.s3.Set(s3test.Faults{Before: func(r *http.Request) {
		if strings.Contains(r.URL.Path, "/"+folder+"/") {
			once.Do(event)
		}
	}})
}

// step compares what the disk and the catalog hold afterwards. "40:3 40:1h" is day 40 with 3 samples and hourly windows.
func (n *node) step(disk, archived string) {
	n.t.Helper()
	n.must(n.mover.step(n.t.Context()))
	describe := func(start int64, resolution uint8, samples uint64) string {
		day := (n.start(0) - start) / n.o.Width
		if resolution == block.Raw {
			return fmt.Sprint(day, ":", samples)
		}
		return fmt.Sprint(day, ":", piece.Folder(resolution))
	}
	parts, err := n.db.Partitions()
	n.must(err)
	var stored, listed []string
	for _, p := range parts {
		stored = append(stored, describe(p.Start, p.Resolution, p.Samples))
	}
	for _, p := range n.rows() {
		for _, o := range p.Objects {
			listed = append(listed, describe(p.Start, o.Resolution, o.Summary.Samples))
		}
	}
	n.waiting = n.mover.Waiting()
	if strings.Join(stored, " ") != disk || strings.Join(listed, " ") != archived {
		n.t.Fatalf("the disk has %s and the catalog %s, want [%s] and [%s]; waiting: %v", stored, listed, disk, archived, n.waiting)
	}
}

func (n *node) waitsFor(reason string) {
	n.t.Helper()
	if len(n.waiting) == 0 || !strings.Contains(n.waiting[0].Reason.Error(), reason) {
		n.t.Fatalf("want %q: %v", reason, n.waiting)
	}
}

// prune compares the fingerprints of the rows that are left.
func (n *node) prune(want string) {
	n.t.Helper()
	n.must(n.mover.prune(n.t.Context()))
	got := ""
	for _, p := range n.rows() {
		got += p.Fingerprint
	}
	if got != want {
		n.t.Fatalf("the rows are %q, want %q", got, want)
	}
}

func (a *audited) emptyBucket() {
	for _, key := range a.s3.Keys() {
		a.s3.Remove(key)
	}
}
