package tsdb

import (
	"context"
	"math"
	"slices"
	"sync"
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
	// decoders and appenders are how many goroutines do each.
	decoders  = 2
	appenders = 2
	// postAfter is how many records in a row must bring no labels for the postings to be
	// built before the end of the log.
	postAfter = 16
)

// replayer brings the log's records into memory.
type replayer struct {
	upkeep *upkeep
	table  *index.Table
	logged []*view.OpenEpoch
	lost   logLosses
	count  replayed

	next    logPlace    // where load goes on
	stopped atomic.Bool // load has run out of memory
	only    refRange    // the log's references whose rows are read
	beyond  uint64      // the lowest reference above them that a row had

	found   []index.Ref
	epoch   *view.OpenEpoch
	before  replayed   // the count when this epoch began
	current renumbered // the log's references, in this epoch

	unposted *index.Unposted
	posted   int // series
	quiet    int // records in a row without labels
	posting  sync.WaitGroup
}

// replayed counts what a replay has met.
type replayed struct {
	records  int
	aside    int   // series that have a label twice
	nameless int   // samples whose series' labels lay in lost records
	inPasses int64 // samples that passes have stored
}

func newReplayer(u *upkeep, logged []*view.OpenEpoch) *replayer {
	return &replayer{
		upkeep: u, table: u.table, logged: logged, next: logPlace{u.flushed.Load() + 1, 0}, only: allRefs,
		unposted: new(index.Unposted),
		lost:     logLosses{log: u.log, recovery: &u.epochs.recovery, places: map[lostPlace]struct{}{}, series: map[loggedRef]struct{}{}},
	}
}

// loggedRecord is a record on its way into memory.
type loggedRecord struct {
	wal.Record
	at      logPlace
	value   []byte        // as the store has it
	decoded chan struct{} // gets a token when the next fields are set
	fault   error         // what of it cannot be accepted
	labels  []series.Labels
	split   index.Split // of labels

	epoch *view.OpenEpoch
	// refs has the references of the rows in this process. Each appender has its own
	// series, and 0 for those of the others, so that samples come in order.
	refs [appenders][]index.Ref
	left atomic.Int32 // appenders that are to come
}

// run appends what the log holds to its epochs. What cannot be read or accepted is left out
// and told. A log that exceeds the series' share of memory is flushed on the way.
func (r *replayer) run(ctx context.Context) error {
	u := r.upkeep
	if store, ok := u.store.(kv.CacheLimiter); ok {
		defer store.LimitCache()() // nobody reads the log again
	}
	last := u.flushed.Load()
	if n := len(r.logged); n > 0 {
		last = r.logged[n-1].ID
	}
	whole, err := r.load(ctx, last, u.epochs.room.pool().SeriesMax())
	if err == nil && !whole {
		err = r.runStepwise(ctx, last)
	}
	if err != nil {
		return err
	}
	r.lost.tell(r.count)
	samples := r.count.inPasses
	for _, e := range r.logged {
		samples += e.Samples()
	}
	u.log.Info("log replayed", "epochs", len(r.logged), "records", r.count.records, "samples", samples, "series", r.table.Len())
	return nil
}

// load appends the records from next on, to the end of the epoch last. It stops before a record
// if the series take more than bytesMax, and reports whether it came to the end.
//
//  1. One goroutine reads the records.
//  2. Others decode them and split their labels, in any order.
//  3. One finds or creates their series, in the order of the log.
//  4. Others append the samples, each of its own series.
//  5. The new series enter the postings in bulk, beside step 4 if labels stop coming.
func (r *replayer) load(ctx context.Context, last uint64, bytesMax int64) (whole bool, err error) {
	r.stopped.Store(false)
	queue := func() chan *loggedRecord { return make(chan *loggedRecord, recordsAhead) } // has room for all
	free, undecoded, ordered := queue(), queue(), queue()
	for range recordsAhead {
		free <- &loggedRecord{decoded: make(chan struct{}, 1)}
	}
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error {
		defer close(undecoded)
		defer close(ordered)
		return r.read(ctx, last, free, func(l *loggedRecord) {
			undecoded <- l
			ordered <- l
		})
	})
	for range decoders {
		all.Go(func() error {
			for l := range undecoded {
				l.decode(r.table, r.only)
				l.decoded <- struct{}{}
			}
			return nil
		})
	}
	var found [appenders]chan *loggedRecord
	for i := range found {
		found[i] = queue()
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
		r.resolveAll(ordered, found[:], free, bytesMax)
		return nil
	})
	if err := all.Wait(); err != nil || r.stopped.Load() {
		return false, err
	}
	r.next = logPlace{last + 1, 0}
	return true, nil
}

// read passes on the records from next on, to the end of the epoch last, in memory from free.
func (r *replayer) read(ctx context.Context, last uint64, free <-chan *loggedRecord, pass func(*loggedRecord)) error {
	c, err := scanLog(r.upkeep.store, r.lost.unreadable)
	if err != nil {
		return err
	}
	defer c.Close()
	ok, err := c.seek(r.next)
	for ; ok && c.epoch <= last && !r.stopped.Load(); ok, err = c.next() {
		var l *loggedRecord
		select {
		case l = <-free:
		case <-ctx.Done():
			return ctx.Err()
		}
		l.at, l.value = c.logPlace, append(l.value[:0], c.Value()...)
		pass(l)
	}
	return err
}

// decode decodes the value and splits the labels, which checks them too.
func (l *loggedRecord) decode(table *index.Table, only refRange) {
	if l.fault = l.DecodeUnchecked(l.value); l.splitLabels(table, only) {
		return
	}
	l.fault = l.Decode(l.value) // leaves out the faulty labels
	if !l.splitLabels(table, only) {
		panic("the index refuses labels that have no fault")
	}
}

func (l *loggedRecord) splitLabels(table *index.Table, only refRange) bool {
	if only != allRefs {
		l.Registrations = slices.DeleteFunc(l.Registrations, func(g wal.Registration) bool { return !only.has(g.Ref) })
	}
	l.labels = l.labels[:0]
	for i := range l.Registrations {
		if g := &l.Registrations[i]; !g.Aside {
			l.labels = append(l.labels, g.Labels)
		}
	}
	return table.Split(&l.split, l.Tenant, l.labels)
}

// resolveAll resolves the records and passes them to the appenders. All series are in the
// postings when it returns.
func (r *replayer) resolveAll(records <-chan *loggedRecord, appenders []chan *loggedRecord, free chan<- *loggedRecord, bytesMax int64) {
	for l := range records {
		<-l.decoded
		if !r.stopped.Load() && r.charge() > bytesMax {
			r.next = l.at
			r.stopped.Store(true)
		}
		if r.stopped.Load() {
			free <- l
			continue
		}
		r.resolve(l)
		l.left.Store(int32(len(appenders)))
		for _, to := range appenders {
			to <- l
		}
		if u := r.unposted; r.quiet >= postAfter && u.Len() > r.posted { // doubling bounds the rounds
			r.posted, r.unposted = r.posted+u.Len(), new(index.Unposted)
			r.posting.Go(func() { r.table.Post(u) })
		}
	}
	for _, to := range appenders {
		close(to)
	}
	r.table.Post(r.unposted)
	r.posting.Wait()
	r.unposted = new(index.Unposted)
	r.posted = 0
	r.charge()
}

// charge brings the pool up to date, and returns what the series take.
func (r *replayer) charge() int64 {
	room := &r.upkeep.epochs.room
	room.charge()
	room.pool().Holder("replay").Set(r.unposted.Bytes())
	return room.pool().SeriesBytes()
}

// register finds or creates the series whose labels a record has.
func (r *replayer) register(l *loggedRecord) {
	r.found = r.table.Replay(&l.split, uint32(r.epoch.ID), r.unposted, r.found[:0])
	found := r.found
	for i := range l.Registrations {
		if g := &l.Registrations[i]; g.Aside {
			r.current.set(g.Ref, asideRef)
			r.count.aside++
		} else {
			r.current.set(g.Ref, found[0])
			found = found[1:]
		}
	}
}

// resolve finds the series of a record's rows.
func (r *replayer) resolve(l *loggedRecord) {
	if r.epoch == nil || r.epoch.ID != l.at.epoch {
		i := slices.IndexFunc(r.logged, func(e *view.OpenEpoch) bool { return e.ID == l.at.epoch })
		r.epoch, r.current = r.logged[i], nil
		r.before = r.count
	}
	l.epoch = r.epoch
	l.epoch.Note(l.Origin, l.Counter)
	if r.only.from == 0 {
		r.count.records++
	}
	if l.fault != nil {
		r.lost.unacceptable(l.at, l.fault)
	}
	if r.quiet++; len(l.Registrations) > 0 {
		r.quiet = 0
		r.register(l)
	}
	for i := range l.refs {
		l.refs[i] = slices.Grow(l.refs[i][:0], len(l.Refs))[:len(l.Refs)]
		clear(l.refs[i])
	}
	for i, logged := range l.Refs {
		ref := r.current.get(logged)
		switch ref {
		case 0:
			r.skip(l, i)
			continue
		case asideRef:
			continue
		}
		l.refs[ref/index.PageRefs%appenders][i] = ref
	}
	horizon := r.upkeep.horizon.Load()
	if slices.ContainsFunc(l.Batch.Timestamps, func(t int64) bool { return t < horizon }) {
		for i := range l.Batch.Rows { // what a drop has passed by must not come back
			admitAfter(&l.Batch, &l.Batch.Rows[i], horizon)
		}
	}
}

// skip notes a row whose series is not in memory: it belongs to another pass, or its labels are lost.
func (r *replayer) skip(l *loggedRecord, row int) {
	switch logged := l.Refs[row]; {
	case r.only.has(logged):
		r.lost.nameless(l, row)
		r.count.nameless += l.Batch.Rows[row].Samples.Len() + l.Batch.Rows[row].Histograms.Len()
	case uint64(logged) >= r.only.to:
		r.beyond = min(r.beyond, uint64(logged))
	}
}

// asideRef stands for series that are left out.
const asideRef = index.Ref(math.MaxUint32)
