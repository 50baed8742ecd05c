package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// group is three replicas with a log that the test hands out by itself. The first one leads.
type group struct {
	t       *testing.T
	a, b, c *replica
	entries []func(r *replica, index uint64) error
}

// replica is a database with its queue. Its repairs run only during mend.
type replica struct {
	*group
	name, folder string
	store        *pebblekv.Store
	db           *tsdb.DB
	queue        *Queue
	partitions   *Partitions
	applied      int
	// lags keeps entries from it, down keeps it from answering, and givesUp makes its deletions fail.
	lags, down, givesUp bool
	listener            *pipes
	stop                func()
}

// firstIndex is the place of the first entry.
const firstIndex = 10

// inGroup runs a test on virtual time.
func inGroup(t *testing.T, test func(t *testing.T, g *group)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		g := &group{t: t}
		g.a = &replica{group: g, name: "a", folder: t.TempDir()}
		g.b = &replica{group: g, name: "b", folder: t.TempDir()}
		g.c = &replica{group: g, name: "c", folder: t.TempDir()}
		for _, r := range g.all() {
			r.start()
			defer func() { r.stop() }()
		}
		g.turn()
		test(t, g)
	})
}

func (g *group) all() []*replica { return []*replica{g.a, g.b, g.c} }

func (g *group) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func newQueue(t *testing.T, folder string) *Queue {
	t.Helper()
	q := New(Options{Folder: folder, Store: filepath.Join(folder, "store"), Now: time.Now, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err := errors.Join(os.MkdirAll(q.o.Store, 0o750), q.Load()); err != nil {
		t.Fatal(err)
	}
	return q
}

func (r *replica) start() {
	var err error
	r.queue = newQueue(r.t, r.folder)
	r.store, err = pebblekv.Open(r.queue.o.Store, pebblekv.Options{Reserve: -1})
	r.must(err)
	r.store.Watch(r.queue.NoteFlaw)
	r.db, err = tsdb.Open(r.t.Context(), r.store, tsdb.Options{Shared: r, BacklogMax: 100})
	r.must(err)
	r.must(r.db.SetDownsampling([]time.Duration{time.Hour}))
	r.partitions = NewPartitions(r.queue, PartitionOptions{DB: r.db, Store: r.store, Peers: r.peers, Dial: r.dial, Unfit: func() error { return nil }})
	r.must(r.queue.Watch(r.db, true))
	r.listener = &pipes{conns: make(chan net.Conn), closed: make(chan struct{})}
	ctx, cancel := context.WithCancel(r.t.Context())
	served := make(chan error)
	go func() { served <- r.partitions.Serve(ctx, r.listener) }()
	r.stop = sync.OnceFunc(func() {
		cancel()
		if err := errors.Join(<-served, r.db.Close(), r.store.Close()); err != nil {
			r.t.Error(err)
		}
	})
	r.applied = 0
	r.catchUp()
}

func (r *replica) restart() {
	r.stop()
	r.start()
}

// peers puts c first, which the tests make the unsound source.
func (r *replica) peers() (up []Peer, all bool) {
	for _, other := range []*replica{r.c, r.b, r.a} {
		if other != r && !other.down {
			up = append(up, Peer{other.name, other.name})
		}
	}
	return up, len(up) == 2
}

func (r *replica) dial(_ context.Context, address string) (net.Conn, error) {
	here, there := net.Pipe()
	r.all()[address[0]-'a'].listener.conns <- there
	return here, nil
}

type pipes struct {
	net.Listener
	conns  chan net.Conn
	closed chan struct{}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	close(p.closed)
	return nil
}

func (r *replica) catchUp() {
	for ; r.applied < len(r.entries) && !r.lags; r.applied++ {
		r.must(r.entries[r.applied](r, uint64(firstIndex+r.applied)))
	}
}

func (g *group) propose(entry func(r *replica, index uint64) error) {
	g.entries = append(g.entries, entry)
	for _, r := range g.all() {
		r.catchUp()
	}
}

// Commit implements tsdb.SharedLog.
func (r *replica) Commit(_ context.Context, epoch uint64, record []byte, own *tsdb.Own) error {
	record = append([]byte(nil), record...)
	r.propose(func(to *replica, index uint64) error {
		if to == r {
			return to.db.Follow(epoch, index, record, own)
		}
		return to.db.Follow(epoch, index, record, nil)
	})
	own = nil // a later start has only the record
	return nil
}

// Turn implements tsdb.SharedLog: only the test ends epochs.
func (r *replica) Turn(context.Context, uint64) error { return tsdb.ErrFollowing }

func (g *group) turn() {
	leader := g.a
	g.propose(func(r *replica, index uint64) error { return r.db.Turn(g.t.Context(), index, r == leader) })
	leader = nil // a later start follows
}

// remove deletes a metric.
func (g *group) remove(metric string) {
	d := tsdb.Deletion{Min: math.MinInt64, Max: math.MaxInt64, Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, series.MetricName, metric)}}}
	g.propose(func(r *replica, index uint64) error {
		ctx := g.t.Context()
		if done, err := r.db.Deleted(); err != nil || index <= done {
			return errors.Join(err, r.db.Turn(ctx, index, false))
		}
		r.db.Hold(index)
		if err := r.db.Turn(ctx, index, r == g.a); err != nil {
			return err
		}
		if r.givesUp {
			return r.db.PassDeletion(ctx, index, d, errors.New("the disk fails"))
		}
		_, err := r.db.DeleteBefore(ctx, index, d)
		return err
	})
}

// daysAgo returns a partition. Virtual time begins at midnight.
func daysAgo(days int) tsdb.PartitionKey {
	return tsdb.PartitionKey{Start: time.Now().Truncate(24*time.Hour).AddDate(0, 0, -days).UnixMilli()}
}

// metricSamples is what write adds: enough for several blocks.
const metricSamples = 40 * 300

// write adds a metric to a day, and ends the epoch.
func (g *group) write(metric string, days int) {
	g.t.Helper()
	random := rand.New(rand.NewPCG(1, uint64(days)))
	b := new(series.Batch)
	for s := range 40 {
		b.AddSeries(labels.FromStrings(series.MetricName, metric, "s", fmt.Sprint(s)))
		for i := range int64(300) {
			b.AddSample(daysAgo(days).Start+i*60_000, 0, random.Float64())
		}
	}
	outcome, err := g.a.db.Append(g.t.Context(), 0, b)
	if err != nil || outcome.Samples != metricSamples {
		g.t.Fatalf("appended %d samples: %v", outcome.Samples, err)
	}
	g.turn()
}

// seal has all replicas seal and downsample what they have.
func (g *group) seal() {
	g.t.Helper()
	for _, r := range g.all() {
		_, err := r.db.Seal(g.t.Context())
		g.must(err)
		_, err = r.db.Downsample(g.t.Context())
		g.must(err)
	}
}

// count returns the samples of a metric, and whether the answer says that it lacks some.
func (r *replica) count(metric string) (samples int, warned bool) {
	r.t.Helper()
	q, err := r.db.Queryable(0).Querier(0, time.Now().UnixMilli())
	r.must(err)
	defer q.Close()
	set := q.Select(r.t.Context(), true, nil, labels.MustNewMatcher(labels.MatchEqual, series.MetricName, metric))
	for set.Next() {
		it := set.At().Iterator(nil)
		for it.Next() != chunkenc.ValNone {
			samples++
		}
		r.must(it.Err())
	}
	r.must(set.Err())
	return samples, len(set.Warnings()) > 0
}

// has expects a whole answer.
func (r *replica) has(metric string, want int) {
	r.t.Helper()
	if got, warned := r.count(metric); got != want || warned {
		r.t.Errorf("%s has %d samples of %s (with a warning: %t), want %d", r.name, got, metric, warned, want)
	}
}

// largestTable returns the file with most rows of partitions.
func (r *replica) largestTable() (path string, size int64) {
	files, err := r.store.TableFiles()
	r.must(err)
	for _, f := range files {
		rows, err := r.store.RowsIn(f.Name)
		r.must(err)
		if len(rows) > 0 && rows[0].Lower[0] == keyspace.Partitions && f.Bytes > size {
			path, size = filepath.Join(r.queue.o.Store, f.Name), f.Bytes
		}
	}
	return path, size
}

// flip changes a bit of a file; a negative offset counts from its end.
func flip(t *testing.T, path string, offset int64) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && offset < 0 {
		offset += info.Size()
	}
	var b [1]byte
	_, readErr := file.ReadAt(b[:], offset)
	b[0] ^= 4
	if _, err := file.WriteAt(b[:], offset); err != nil || readErr != nil {
		t.Fatal(readErr, err)
	}
}

// spoil flips a bit in the samples of a replica, and starts it with an empty cache.
func (r *replica) spoil() (path string) {
	path, size := r.largestTable()
	r.stop()
	flip(r.t, path, size/2)
	r.start()
	return path
}

// during runs a job for some virtual time.
func during(t *testing.T, d time.Duration, job func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := job(ctx); err != nil {
		t.Fatal(err)
	}
}

// mend lets the replica repair for a minute.
func (r *replica) mend() {
	r.t.Helper()
	during(r.t, time.Minute, func(ctx context.Context) error { return r.queue.Run(ctx, r.store) })
}

func (r *replica) scrubbing() ScrubOptions {
	return ScrubOptions{Files: r.store, Rows: func(ctx context.Context, from []byte, pace func(int) error) ([]byte, error) {
		return r.db.Scrub(ctx, from, tsdb.ScrubOptions{Pace: pace, Damaged: func(key []byte, err error) { r.t.Errorf("row %q: %v", key, err) }})
	}}
}

// scrub runs one pass.
func (r *replica) scrub() {
	r.t.Helper()
	r.queue.Scrub()
	during(r.t, time.Second, func(ctx context.Context) error { return r.queue.RunScrubber(ctx, r.scrubbing()) })
	if s := r.queue.Status().Scrub; s.Running {
		r.t.Fatalf("the pass has not ended: %+v", s)
	}
}

// sound expects that the replica neither knows of damage nor has any, also after a start.
func (r *replica) sound() {
	r.t.Helper()
	r.must(r.queue.Err())
	r.restart()
	r.scrub()
	r.must(r.queue.Err())
	report, err := tsdb.Check(r.t.Context(), r.store, tsdb.CheckOptions{})
	if err != nil || report.Damaged > 0 {
		r.t.Fatalf("check %s: %v %+v", r.name, err, report.Damage)
	}
}
