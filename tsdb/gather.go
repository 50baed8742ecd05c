package tsdb

import (
	"sync"
	"time"

	"github.com/varve-db/varve/kv"
)

const (
	// gatherRecordBytesMax is the size from which a record is worth an fsync of its own.
	gatherRecordBytesMax = 8 << 10
	// A batch with longPatience, as a scrape has it, finds so many others that a larger record gains too.
	// A hundred native histograms make a record of about 10 KiB.
	longPatience          = 50 * time.Millisecond
	patientRecordBytesMax = 32 << 10
	// A gathering ends early at so many writes or bytes.
	gatherWritesMax = 128
	gatherBytesMax  = gatherWritesMax * gatherRecordBytesMax
)

// gatherer lets small records that come one after another share a commit. The store shares an
// fsync only among commits that overlap, and those of many slow senders rarely do.
type gatherer struct {
	mu   sync.Mutex
	open *gathering // nil: nobody waits
	last time.Time  // when the last patient record came
}

// gathering is one shared commit. Its first member carries it out.
type gathering struct {
	batch kv.Batch
	bytes int // of the values in batch
	due   time.Time
	timer *time.Timer
	done  chan struct{}
	err   error // set before done is closed
}

// commit makes the log's record in s durable, with what else s.batch sets.
func (db *DB) commit(s *appendScratch, patience time.Duration) error {
	bytesMax := gatherRecordBytesMax
	if patience >= longPatience {
		bytesMax = patientRecordBytesMax
	}
	if patience <= 0 || len(s.payload) >= bytesMax {
		return db.store.Apply(&s.batch, kv.Sync)
	}
	g, first := db.appends.gatherer.join(&s.batch, db.options.Now(), patience)
	switch {
	case g == nil:
		return db.store.Apply(&s.batch, kv.Sync)
	case first:
		<-g.timer.C
		db.appends.gatherer.close()
		g.err = db.store.Apply(&g.batch, kv.Sync)
		close(g.done)
	default:
		<-g.done
	}
	return g.err
}

// join adds the sets of batch to the open gathering, or to a new one. It returns nil if the
// last record came so long ago that no other is likely to come in time.
func (r *gatherer) join(batch *kv.Batch, now time.Time, patience time.Duration) (g *gathering, first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	alone := now.Sub(r.last) > patience
	r.last = now
	if first = r.open == nil; first {
		if alone {
			return nil, false
		}
		r.open = &gathering{due: now.Add(patience), timer: time.NewTimer(patience), done: make(chan struct{})}
	}
	g = r.open
	for _, op := range batch.Ops() {
		g.batch.Set(op.Key, op.Value)
		g.bytes += len(op.Value)
	}
	if len(g.batch.Ops()) >= gatherWritesMax || g.bytes >= gatherBytesMax {
		patience = 0
	}
	if due := now.Add(patience); due.Before(g.due) {
		g.due = due
		g.timer.Reset(patience)
	}
	return g, first
}

// close lets nobody join the open gathering any more.
func (r *gatherer) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = nil
}
