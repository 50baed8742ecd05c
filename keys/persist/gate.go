package persist

import (
	"fmt"
	"slices"

	"github.com/varve-db/varve/keys/persist/journal"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/effect"
	"github.com/varve-db/varve/kv"
)

const (
	// setBackMillisMax is how far the clock may fall behind the stamp while the stamp waits for
	// it. A larger step is a corrected clock: waiting for it would stop all expiry.
	setBackMillisMax = 60_000
	// seedStep is odd, so seeds repeat after 2^64 holds.
	seedStep = 0x9e3779b97f4a7c15
	// keptBytesMax bounds the buffer that is kept between holds.
	keptBytesMax = 1 << 20
)

// Ticket says how far the log has to be before a reply is sent. The zero Ticket is ready.
type Ticket struct {
	written, synced journal.Position
	folded          int64 // bytes of the log that checkpoints must have folded
	crowds          bool  // The log is too long with this record.
}

// Join returns a Ticket that waits for both.
func (t Ticket) Join(u Ticket) Ticket {
	return Ticket{max(t.written, u.written), max(t.synced, u.synced), max(t.folded, u.folded), t.crowds || u.crowds}
}

// hold is the state of the lock's holder.
type hold struct {
	stamp      redisdb.Stamp
	used       [None + 1]bool // by durability, since Lock
	record     []byte         // the sections since Lock
	appended   journal.Position
	lastAlways journal.Position // of the last change to a database with Always
	writes     bool             // a command since Lock meant to change a durable database
	syncs      bool             // RequireSync was called since Lock
	named      bool             // a named keyspace may have effects
	abandoned  bool
	followed   journal.Position // the checkpoint that the databases know of
	lightBytes int64            // of small records since the log became too long
	largeEnd   int64            // the log's bytes are at least so many behind the last large record
	overflows  bool             // some database does
}

// Lock takes the lock of all databases, and a new stamp.
func (s *Set) Lock() {
	s.mu.Lock()
	s.stampLocked()
}

// TryLock is Lock without waiting.
func (s *Set) TryLock() bool {
	if !s.mu.TryLock() {
		return false
	}
	s.stampLocked()
	return true
}

func (s *Set) stampLocked() {
	stamp := &s.hold.stamp
	if now := s.options.Now().UnixMilli(); now > stamp.Now || now < stamp.Now-setBackMillisMax {
		stamp.Now = now
	}
	stamp.Seed += seedStep
}

// Stamp returns the time and the seed for commands. It needs the lock.
func (s *Set) Stamp() redisdb.Stamp { return s.hold.stamp }

// Now returns the stamp's time in Unix milliseconds. It needs the lock.
func (s *Set) Now() int64 { return s.hold.stamp.Now }

// DB returns database n, and makes the Ticket follow its durability. It needs the lock, and has
// to be called again after each Lock.
func (s *Set) DB(n int) *redisdb.DB {
	d := s.database(n)
	s.hold.used[d.policy.Durability] = true
	return d.db
}

// NoteWrite records that a command intends to change database n. Its reply then waits for earlier
// writes even if it changes nothing: it may be the retry of one. It needs the lock.
func (s *Set) NoteWrite(n int) {
	s.hold.writes = s.hold.writes || s.database(n).policy.Durability != None
}

// RequireSync makes the Ticket wait for the fsync of this hold and all before it, whatever the
// durability of their databases. It needs the lock.
func (s *Set) RequireSync() { s.hold.syncs = true }

// Writable returns an error while database n may not grow, because the disk is full or
// checkpoints fail. It needs the lock.
func (s *Set) Writable(n int) error {
	if err := s.full.Load(); err != nil && s.database(n).policy.Durability != None {
		return *err
	}
	return nil
}

// Ticket returns what Unlock would return now. It needs the lock.
func (s *Set) Ticket() (t Ticket) {
	h := &s.hold
	changing := s.databases
	if !h.named {
		changing = changing[:s.numbered]
	}
	for _, d := range changing {
		if d.db.EffectBytes() == 0 {
			continue
		}
		if s.recordLocked(d.location, d.policy.Durability, d.db.TakeEffects()); d.db.Overflows() {
			d.db.Logged(uint64(h.appended + 1))
			s.wantCheckpoint(journal.Position(d.db.CheckpointDue()))
		}
	}
	// In a cluster a read waits too, for proof that this node still leads.
	replicated := s.options.Replicas != nil
	if len(h.record) > 0 || h.abandoned || replicated && (h.used[EverySec] || h.used[Always]) {
		t.written = h.appended + 1
	} else if h.writes {
		t.written = h.appended
	}
	if h.used[Always] && !replicated {
		t.synced = h.lastAlways
	}
	if h.syncs && !replicated {
		t.synced = max(t.written, h.appended)
	}
	return t
}

func (s *Set) recordLocked(at location, durability Durability, body []byte) {
	h := &s.hold
	if len(body) > max(effect.KeptBytesMax, len(h.record)) { // The effects' own buffer becomes the record.
		h.record = slices.Insert(body, 0, appendSectionHead(h.record, at, len(body))...)
	} else {
		h.record = appendSection(h.record, at, body)
	}
	if durability == Always {
		h.used[Always], h.lastAlways = true, h.appended+1
	}
}

// Unlock appends all effects since Lock to the log. A crash keeps all of them or none.
func (s *Set) Unlock() Ticket {
	h, t := &s.hold, s.Ticket()
	if len(h.record) > 0 {
		s.chargeLocked(&t, int64(len(h.record)))
	}
	if t.written > h.appended {
		if cap(h.record) > keptBytesMax {
			h.appended = s.log.Adopt(h.record, h.stamp.Now)
			h.record = nil
		} else {
			h.appended = s.log.Append(h.record, h.stamp.Now)
			h.record = h.record[:0]
		}
	}
	clear(h.used[:])
	h.writes, h.syncs, h.named = false, false, false
	s.mu.Unlock()
	return t
}

// Abandon keeps the effects since Lock out of the log, and stops the Set: no later Ticket
// becomes ready. It is for a script that is interrupted halfway. It needs the lock.
func (s *Set) Abandon() {
	s.Stop()
	_ = s.Save() // The caller that waits for an earlier write gets its error.
	s.log.Close(kv.ErrClosed)
	s.hold.abandoned = true
}

// Prompt reports whether Wait needs no fsync, no other node and no checkpoint. While the log is too
// long no write is prompt, so that clients stop sharing their holds and wait for their own records only.
func (s *Set) Prompt(t Ticket) bool {
	return !t.crowds && (s.Ready(t) || s.options.Replicas == nil && s.log.Synced() >= t.synced)
}

// Ready reports whether Wait would return nil at once.
func (s *Set) Ready(t Ticket) bool {
	return s.log.Written() >= t.written && s.log.Synced() >= t.synced && s.backlog.folded.Load() >= t.folded
}

// Wait returns once the replies of a Ticket may be sent. The caller must not have the lock.
// After an error the outcome is unknown, and the replies must not be sent.
func (s *Set) Wait(t Ticket) error {
	if err := s.log.Sync(t.synced); err != nil {
		return err
	}
	if err := s.log.Write(t.written); err != nil {
		return err
	}
	s.backlog.throttle(t.folded)
	return nil
}

// Undone reports, after an error of Wait, whether a hold surely has no effect in the cluster, so
// that the next leader may repeat it. The Ticket must not be joined.
func (s *Set) Undone(t Ticket) bool {
	return s.options.Replicas != nil && s.log.Dropped(t.written)
}

// Save makes all that was unlocked before durable.
func (s *Set) Save() error {
	began := s.options.Now()
	if err := s.log.Sync(s.log.Appended()); err != nil {
		return err
	}
	s.savedAt.Store(began.UnixMilli())
	return nil
}

// checkRoom updates what Writable returns.
func (s *Set) checkRoom() {
	var err error
	if s.logTooLong() || s.backlog.positions.behind() {
		err = s.backlog.failure()
	}
	if s.store.Disk().Room() >= kv.Reserved {
		err = kv.ErrFull
	} else if replicas := s.options.Replicas; replicas != nil && err == nil {
		err = replicas.Room()
	}
	if err == nil {
		s.full.Store(nil)
		return
	}
	s.full.Store(new(fmt.Errorf("commands that add data are refused, reads and deletions go on: %w", err)))
}
