package tsdb

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/view"
	"github.com/varve-db/varve/tsdb/wal"
)

// countedApart is how far the numbers of batches may be from their order in the log: a
// batch is counted before it is given its place there.
const countedApart = 1 << 20

// epochsApart is how far the next epoch is from one behind which the log cannot be read:
// there may be more of them.
const epochsApart = 1 << 16

// openLogged opens the epochs that the log holds behind the last flushed one, oldest
// first, and goes on counting batches beyond theirs. It reports the last epoch that may
// be in use, and whether there are records that cannot be read.
func (db *DB) openLogged(flushed uint64) (logged []*view.OpenEpoch, last uint64, cut bool, err error) {
	lost := uint64(0) // an epoch that no new one may come before
	c, err := scanLog(db.store, func(_, to logPlace, _ error) {
		cut = true
		if lost = to.epoch; lost == math.MaxUint64 {
			lost = last + epochsApart
		}
	})
	if err != nil {
		return nil, 0, false, err
	}
	defer c.Close()
	for last = flushed; ; last = c.epoch {
		ok, err := c.seek(logPlace{last + 1, 0})
		if err != nil {
			return nil, 0, false, err
		}
		if !ok {
			return logged, max(last, lost), cut, nil
		}
		if err := c.seekLast(); err != nil {
			return nil, 0, false, err
		}
		header, err := wal.DecodeHeader(c.Value())
		if err != nil {
			db.log.Warn("the last record of an epoch has no header", "epoch", c.epoch, "record", c.sequence, "error", err)
		}
		db.counter.Store(max(db.counter.Load(), header.Counter) + countedApart)
		db.clock.Store(max(db.clock.Load(), header.Clock+countedApart))
		db.epochMu.Lock()
		logged = append(logged, db.openEpoch(c.epoch))
		db.epochMu.Unlock()
	}
}

const (
	// recordsAhead is how many records are under way between reading and appending.
	recordsAhead = 6
	// appenders is how many goroutines append: most of the work is theirs.
	appenders = 2
)

// replayer brings the log's records into memory.
type replayer struct {
	store   Store
	table   *index.Table
	log     *slog.Logger
	horizon *atomic.Int64 // samples before it are gone
	logged  []*view.OpenEpoch
	flushed uint64 // the last flushed epoch
	records int
	lost    logLosses

	labels  []series.Labels
	found   []index.Ref
	epoch   *view.OpenEpoch
	current renumbered // the log's references, in this epoch
}

// loggedRecord is a record on its way into memory.
type loggedRecord struct {
	wal.Record
	at    logPlace
	epoch *view.OpenEpoch
	// refs has the references of the rows in this process. Each appender has its own
	// series, and 0 for those of the others, so that samples come in order.
	refs [appenders][]index.Ref
	left atomic.Int32 // appenders that are to come
}

// run appends what the log holds to its epochs. One goroutine reads and decodes
// records, the next finds their series, others append their samples. What cannot be read
// or accepted is left out and told.
func (r *replayer) run(ctx context.Context) error {
	if store, ok := r.store.(kv.CacheLimiter); ok {
		defer store.LimitCache()() // nobody reads the log again
	}
	free, decoded := make(chan *loggedRecord, recordsAhead), make(chan *loggedRecord, recordsAhead)
	for range recordsAhead { // so that there is room for all in each channel
		free <- new(loggedRecord)
	}
	var found [appenders]chan *loggedRecord
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error {
		defer close(decoded)
		return r.read(ctx, free, decoded)
	})
	for i := range found {
		found[i] = make(chan *loggedRecord, recordsAhead)
		all.Go(func() error {
			for l := range found[i] {
				l.epoch.Append(&l.Batch, l.refs[i])
				if l.left.Add(-1) == 0 {
					free <- l
				}
			}
			return nil
		})
	}
	all.Go(func() error {
		defer func() {
			for _, to := range found {
				close(to)
			}
		}()
		for l := range decoded {
			r.resolve(l)
			l.left.Store(appenders)
			for _, to := range found {
				to <- l
			}
		}
		return nil
	})
	if err := all.Wait(); err != nil {
		return err
	}
	r.lost.tell()
	samples := int64(0)
	for _, e := range r.logged {
		samples += e.Samples()
	}
	r.log.Info("log replayed", "epochs", len(r.logged), "records", r.records, "samples", samples, "series", r.table.Len())
	return nil
}

// read decodes the records of the logged epochs, into memory from free. Those of the
// epochs that have been opened since are not its business.
func (r *replayer) read(ctx context.Context, free <-chan *loggedRecord, decoded chan<- *loggedRecord) error {
	c, err := scanLog(r.store, r.lost.unreadable)
	if err != nil {
		return err
	}
	defer c.Close()
	last := r.flushed
	if n := len(r.logged); n > 0 {
		last = r.logged[n-1].ID
	}
	ok, err := c.seek(logPlace{r.flushed + 1, 0})
	for ; ok && c.epoch <= last; ok, err = c.next() {
		var l *loggedRecord
		select {
		case l = <-free:
		case <-ctx.Done():
			return ctx.Err()
		}
		l.at = c.logPlace
		if err := l.Decode(c.Value()); err != nil {
			r.lost.unacceptable(c.logPlace, err)
		}
		decoded <- l
	}
	return err
}

// resolve finds the series of a record's rows.
func (r *replayer) resolve(l *loggedRecord) {
	if r.epoch == nil || r.epoch.ID != l.at.epoch {
		i := slices.IndexFunc(r.logged, func(e *view.OpenEpoch) bool { return e.ID == l.at.epoch })
		r.epoch, r.current = r.logged[i], nil
	}
	l.epoch = r.epoch
	l.epoch.Note(l.Origin, l.Counter)
	r.records++
	if len(l.Registrations) > 0 {
		r.labels = r.labels[:0]
		l.Registrations = slices.DeleteFunc(l.Registrations, func(g wal.Registration) bool {
			if g.Aside {
				r.current.set(g.Ref, asideRef)
				r.lost.aside++
			}
			return g.Aside
		})
		for _, g := range l.Registrations {
			r.labels = append(r.labels, g.Labels)
		}
		r.found = r.table.Replay(l.Tenant, r.labels, uint32(r.epoch.ID), r.found[:0])
		for i, g := range l.Registrations {
			r.current.set(g.Ref, r.found[i])
		}
	}
	for i := range l.refs {
		l.refs[i] = slices.Grow(l.refs[i][:0], len(l.Refs))[:len(l.Refs)]
		clear(l.refs[i])
	}
	for i, logged := range l.Refs {
		ref := r.current.get(logged)
		switch ref {
		case 0:
			r.lost.nameless(l, i)
			continue
		case asideRef:
			continue
		}
		l.refs[ref/index.PageRefs%appenders][i] = ref
	}
	horizon := r.horizon.Load()
	if slices.ContainsFunc(l.Batch.Timestamps, func(t int64) bool { return t < horizon }) {
		for i := range l.Batch.Rows { // what a drop has passed by must not come back
			admitAfter(&l.Batch, &l.Batch.Rows[i], horizon)
		}
	}
}

// asideRef stands for series that are left out.
const asideRef = index.Ref(math.MaxUint32)
