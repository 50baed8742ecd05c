package tsdb

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// testLog is a shared log without a network: each entry is applied on all replicas at once.
type testLog struct {
	mu       sync.Mutex
	entries  []testEntry
	replicas []*DB
	leader   *DB
	epoch    uint64 // the open one
	before   func() // called before each record gets its place
}

// testEntry is a record; without one it opens an epoch.
type testEntry struct {
	epoch  uint64
	record []byte
}

func (l *testLog) add(e testEntry, own *Own) (err error) {
	l.entries = append(l.entries, e)
	index := uint64(len(l.entries)) + testBase
	for _, db := range l.replicas {
		if e.record == nil {
			l.epoch = index
			err = errors.Join(err, db.Turn(context.Background(), index, db == l.leader))
			continue
		}
		mine := own
		if db != l.leader {
			mine = nil
		}
		if failed := db.Follow(e.epoch, index, e.record, mine); db == l.leader {
			err = failed
		}
	}
	return err
}

// testBase is the place before a log's first entry: the folder had epochs of its own.
const testBase = 100

// Commit implements SharedLog.
func (l *testLog) Commit(_ context.Context, epoch uint64, record []byte, own *Own) error {
	if l.before != nil {
		l.before()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.add(testEntry{epoch, slices.Clone(record)}, own)
}

// Turn implements SharedLog.
func (l *testLog) Turn(_ context.Context, epoch uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.epoch > epoch {
		return nil
	}
	return l.add(testEntry{}, nil)
}

// following is the log of a replica that does not lead.
type following struct{}

// Commit implements SharedLog.
func (following) Commit(context.Context, uint64, []byte, *Own) error { return ErrFollowing }

// Turn implements SharedLog.
func (following) Turn(context.Context, uint64) error { return ErrFollowing }

// replicated opens a leader and a follower; stores are theirs.
func replicated(t *testing.T) (l *testLog, leader, follower *DB, stores [2]*memkv.Store) {
	t.Helper()
	l = &testLog{}
	for i := range stores {
		stores[i] = memkv.New(memkv.Options{})
		o := testOptions()
		o.Shared = SharedLog(following{})
		if i == 0 {
			o.Shared = l
		}
		l.replicas = append(l.replicas, openDB(t, stores[i], o))
	}
	l.leader = l.replicas[0]
	if err := l.Turn(context.Background(), 0); err != nil {
		t.Fatal(err)
	}
	return l, l.replicas[0], l.replicas[1], stores
}

func sharedBatch(from, number int, at int64) *series.Batch {
	b := new(series.Batch)
	for i := from; i < from+number; i++ {
		b.AddSeries(labels.FromStrings("__name__", "m", "i", strconv.Itoa(i)))
		b.AddSample(at, 0, float64(i))
	}
	return b
}

func mustEqualReplicas(t *testing.T, a, b *DB, series int) {
	t.Helper()
	first, second := readAll(t, a, 0), readAll(t, b, 0)
	if len(first) != series || !reflect.DeepEqual(first, second) {
		t.Fatalf("the leader has %d series, the follower %d, want %d and the same samples", len(first), len(second), series)
	}
}

func TestReplicasHoldTheSame(t *testing.T) {
	_, leader, follower, _ := replicated(t)
	now := testNow.UnixMilli()
	first := sharedBatch(0, 10, now-3000)
	first.Metadata = []series.Metadata{{Metric: "m", Type: model.MetricTypeGauge, Help: "What it is."}}
	mustAppend(t, leader, 0, first)
	mustAppend(t, leader, 0, sharedBatch(5, 10, now-2000))
	mustEqualReplicas(t, leader, follower, 15)
	if got := follower.Metadata(0, "m", 0); len(got) != 1 || got[0].Help != "What it is." {
		t.Errorf("the follower's metadata is %v", got)
	}
	mustFlush(t, leader)
	mustAppend(t, leader, 0, sharedBatch(10, 10, now-1000))
	mustFlush(t, follower)
	mustEqualReplicas(t, leader, follower, 20)
	if _, err := follower.Append(context.Background(), 0, sharedBatch(0, 1, now)); !errors.Is(err, ErrFollowing) {
		t.Errorf("an append to the follower: got %v, want ErrFollowing", err)
	}
}

// TestEpochEndsBeforeTheRecord has the epoch end between the making of a record and its
// place in the log: it counts nowhere, and is made again.
func TestEpochEndsBeforeTheRecord(t *testing.T) {
	l, leader, follower, _ := replicated(t)
	turns := 0
	l.before = func() {
		if turns++; turns < 3 {
			l.mu.Lock()
			defer l.mu.Unlock()
			if err := l.add(testEntry{}, nil); err != nil {
				t.Error(err)
			}
		}
	}
	now := testNow.UnixMilli()
	outcome, err := leader.Append(context.Background(), 0, sharedBatch(0, 10, now))
	if err != nil || outcome.Samples != 10 {
		t.Fatalf("append: %+v, %v", outcome, err)
	}
	mustEqualReplicas(t, leader, follower, 10)
	records := 0
	for _, e := range l.entries {
		if e.record != nil {
			records++
		}
	}
	if records != 3 {
		t.Errorf("%d records in the log, want 3", records)
	}
}

// TestRecordAfterItsRequest has a record be committed when its request has given up.
func TestRecordAfterItsRequest(t *testing.T) {
	l, leader, follower, _ := replicated(t)
	now := testNow.UnixMilli()
	mustAppend(t, leader, 0, sharedBatch(0, 5, now-1000))
	lost := errors.New("given up")
	var late testEntry
	leader.options.Shared = sharedFunc{l, func(epoch uint64, record []byte) error {
		late = testEntry{epoch, slices.Clone(record)}
		return lost
	}}
	if _, err := leader.Append(context.Background(), 0, sharedBatch(3, 5, now)); !errors.Is(err, lost) {
		t.Fatal(err)
	}
	leader.options.Shared = l
	if err := l.add(late, nil); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, leader, 0, sharedBatch(6, 4, now))
	mustEqualReplicas(t, leader, follower, 10)
}

// The flush of a request's epoch waits for the request, whose record waits behind the turns.
func TestManyTurnsAheadOfARecordDoNotStopTheLog(t *testing.T) {
	l, leader, _, _ := replicated(t)
	l.replicas = l.replicas[:1]
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var flushing sync.WaitGroup
	defer flushing.Wait()
	l.before = func() {
		l.before = nil
		for i := range leader.options.BacklogMax + 2 {
			l.entries = append(l.entries, testEntry{})
			l.epoch = uint64(len(l.entries)) + testBase
			if err := leader.Turn(ctx, l.epoch, true); err != nil {
				t.Errorf("turn %d: %v", i+1, err)
				return
			}
			if i == 0 {
				flushing.Go(func() {
					if err := leader.flushFrozen(ctx); err != nil {
						t.Error(err)
					}
				})
			}
		}
	}
	// The backlog may refuse the second try of the request.
	if _, err := leader.Append(ctx, 0, sharedBatch(0, 5, testNow.UnixMilli())); err != nil && !errors.Is(err, ErrBacklog) {
		t.Error(err)
	}
}

func TestATurnGivesAFlushTimeBeforeItExceedsTheBacklog(t *testing.T) {
	_, leader, _, _ := replicated(t)
	for leader.current.Frozen() < leader.options.BacklogMax {
		if err := leader.Turn(t.Context(), leader.epochs.open().ID+1, true); err != nil {
			t.Fatal(err)
		}
	}
	leader.current.AwaitsAppends.Store(true)
	began := time.Now()
	if err := leader.Turn(t.Context(), leader.epochs.open().ID+1, true); err != nil || time.Since(began) < backlogLook {
		t.Errorf("the turn has waited for %s: %v", time.Since(began), err)
	}
}

// sharedFunc is a log with another way to commit.
type sharedFunc struct {
	SharedLog
	commit func(epoch uint64, record []byte) error
}

// Commit implements SharedLog.
func (f sharedFunc) Commit(_ context.Context, epoch uint64, record []byte, _ *Own) error {
	return f.commit(epoch, record)
}

// TestReplicaFollowsAgain opens a replica again: what was not flushed comes from the log.
func TestReplicaFollowsAgain(t *testing.T) {
	l, leader, follower, stores := replicated(t)
	now := testNow.UnixMilli()
	mustAppend(t, leader, 0, sharedBatch(0, 10, now-2000))
	mustFlush(t, leader)
	mustFlush(t, follower)
	mustAppend(t, leader, 0, sharedBatch(5, 10, now-1000))
	for i := range stores {
		if err := l.replicas[i].Close(); err != nil {
			t.Fatal(err)
		}
		o := testOptions()
		o.Shared = following{}
		again := openDB(t, stores[i], o)
		for at, e := range l.entries {
			index := uint64(at) + 1 + testBase
			if e.record == nil {
				if err := again.Turn(context.Background(), index, false); err != nil {
					t.Fatal(err)
				}
			} else if err := again.Follow(e.epoch, index, e.record, nil); err != nil {
				t.Fatal(err)
			}
		}
		if got := len(readAll(t, again, 0)); got != 15 {
			t.Errorf("replica %d has %d series, want 15", i, got)
		}
		if got := again.Unflushed(); got <= testBase+1 {
			t.Errorf("replica %d needs the log from %d on", i, got)
		}
		l.replicas[i] = again
	}
	mustEqualReplicas(t, l.replicas[0], l.replicas[1], 15)
}

// TestLargeBatchesAreCut has batches whose record would hold up the log.
func TestLargeBatchesAreCut(t *testing.T) {
	l, leader, follower, _ := replicated(t)
	leader.recordBytes = 10_000
	now := testNow.UnixMilli()
	b := new(series.Batch)
	b.AddSeries(labels.FromStrings("__name__", "long"))
	for i := range 5_000 {
		b.AddSample(now-int64(5_000-i), 0, 1/float64(i+1))
	}
	for i := range 1000 {
		b.AddSeries(labels.FromStrings("__name__", "short", "i", strconv.Itoa(i)))
		b.AddSample(now, 0, 1)
	}
	for i := range 1000 {
		b.Metadata = append(b.Metadata, series.Metadata{Metric: "short_" + strconv.Itoa(i), Help: "One of many."})
	}
	mustAppend(t, leader, 0, b)
	if got := len(follower.Metadata(0, "", 0)); got != 1000 {
		t.Errorf("metadata of %d metrics, want 1000", got)
	}
	for _, e := range l.entries {
		if len(e.record) > leader.recordBytes {
			t.Errorf("a record has %d bytes", len(e.record))
		}
	}
	mustEqualReplicas(t, leader, follower, 1001)
	if got := len(readAll(t, leader, 0)[`{__name__="long"}`]); got != 5_000 {
		t.Errorf("%d samples of the long series, want 5000", got)
	}
}

// TestDeletionHasItsPlace deletes what came before the deletion, and nothing that came after.
func TestDeletionHasItsPlace(t *testing.T) {
	l, leader, follower, _ := replicated(t)
	now := testNow.UnixMilli()
	mustAppend(t, leader, 0, sharedBatch(0, 10, now-2000))
	l.mu.Lock()
	for _, db := range l.replicas {
		db.Hold(uint64(len(l.entries)) + testBase + 1)
	}
	if err := l.add(testEntry{}, nil); err != nil {
		t.Fatal(err)
	}
	at := l.epoch
	l.mu.Unlock()
	mustAppend(t, leader, 0, sharedBatch(0, 3, now-1000))
	mustFlush(t, leader) // not the samples behind the deletion
	deletion := Deletion{Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m")}}, Min: 0, Max: now}
	for i, db := range l.replicas {
		if r, err := db.DeleteBefore(context.Background(), at, deletion); err != nil || r.Samples != 10 {
			t.Fatalf("replica %d: %+v, %v", i, r, err)
		}
		if done, err := db.Deleted(); done != at || err != nil {
			t.Errorf("replica %d: deleted before %d, %v, want %d", i, done, err, at)
		}
	}
	mustEqualReplicas(t, leader, follower, 3)
	mustFlush(t, leader)
	mustFlush(t, follower)
	mustEqualReplicas(t, leader, follower, 3)
}
