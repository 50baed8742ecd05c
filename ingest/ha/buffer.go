package ha

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

const (
	// replicasMax bounds the replicas that a home knows of a pair. The one that is silent longest makes room.
	replicasMax = 64
	// heldBytes is about what a buffered request takes beside its body.
	heldBytes = 256
	// lagMax is the number of Failovers for which a buffer waits for the elected replica.
	lagMax = 10
)

// replica is one sender of a pair.
type replica struct {
	health
	number uint16 // stands for its name in the tracks, and is not 0
	heard  time.Time
	buffer []*held // in the order of arrival
	bytes  int64
}

// held is a request of a standby, or one of the elected replica that was not stored in full.
type held struct {
	head
	owner   *tenant.Tenant
	arrived time.Time
	snappy  []byte
	// open has the samples that may fill a hole. Only the fill changes it, and its length under Tracker.mu.
	open      []remotewrite.Stamp
	oldest    int64 // of open and untracked, at first
	untracked doubt // covers the samples that have no track
	trimmed   bool  // It was stored, but for the samples before a border.
	slow      bool  // It has only samples of slow series, which wait longer than the rest of their request.
	released  bool
}

// replayable reports whether a switch stores the request. A slow one is left to the fill, because the seam
// would read all series of the pair back to its time.
func (h *held) replayable() bool { return !h.trimmed && !h.slow }

func (h *held) bytes() int64 {
	return int64(cap(h.snappy) + len(h.Pair) + len(h.Replica) + heldBytes + stampBytes*cap(h.open))
}

func (h *held) request() *request { return &request{head: h.head, tenant: h.owner, snappy: h.snappy} }

func (t *Tracker) replicaLocked(p *pair, name string) *replica {
	if r := p.replicas[name]; r != nil {
		return r
	}
	if len(p.replicas) == replicasMax {
		oldest := ""
		for other, r := range p.replicas {
			if other != p.row.Replica && (oldest == "" || r.heard.Before(p.replicas[oldest].heard)) {
				oldest = other
			}
		}
		t.forgetReplicaLocked(p, oldest)
	}
	p.tracks.numbered = p.tracks.numbered%math.MaxUint16 + 1
	p.replicas[name] = &replica{number: p.tracks.numbered, health: health{window: t.options.Now()}}
	return p.replicas[name]
}

func (t *Tracker) forgetReplicaLocked(p *pair, name string) {
	for r := p.replicas[name]; len(r.buffer) > 0; {
		t.popLocked(p, r)
	}
	delete(p.replicas, name)
}

// popLocked drops the oldest request of a buffer.
func (t *Tracker) popLocked(p *pair, r *replica) {
	t.dropLocked(p, r.buffer[0])
	t.releaseLocked(r, r.buffer[0])
	r.buffer[0] = nil
	r.buffer = r.buffer[1:]
}

// releaseLocked gives back the memory of a request that leaves its buffer.
func (t *Tracker) releaseLocked(r *replica, h *held) {
	h.released = true
	t.giveLocked(r, h.bytes())
}

func (t *Tracker) takeLocked(r *replica, n int64) {
	r.bytes += n
	t.buffered += n
	t.options.Holder.Add(n)
}

func (t *Tracker) giveLocked(r *replica, n int64) {
	r.bytes -= n
	t.buffered -= n
	t.options.Holder.Add(-n)
}

// shortenLocked keeps the first n open stamps of a request.
func (t *Tracker) shortenLocked(r *replica, h *held, n int) {
	h.open = h.open[:n]
	if n > 0 {
		return
	}
	if !h.released {
		t.giveLocked(r, int64(stampBytes*cap(h.open)))
	}
	h.open = nil
}

// hold buffers the request of a standby. It fails as the elected replica's requests do: the buffer would
// not outlast an outage, and the standby's own queue does.
func (t *Tracker) hold(ctx context.Context, p *pair, q *request) error {
	t.mu.Lock()
	r, refusal := t.replicaLocked(p, q.Replica), p.refusal
	r.heard = t.options.Now()
	t.mu.Unlock()
	if refusal != nil {
		return fmt.Errorf("the elected replica of the HA pair %s is refused: %w", p.Pair, refusal)
	}
	h, err := t.newHeld(p, q, r.number)
	if err != nil {
		return err
	}
	done, err := t.enterHeld(ctx, p, h)
	if err != nil {
		return err
	}
	defer done()

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.leaving.Load() {
		return errLeaving
	}
	// After an outage the standby may be alone, and sends its backlog.
	if t.buffered+h.bytes() > t.options.BufferBytesMax && p.stored.IsZero() {
		return failure{ingest.ErrOverloaded, fmt.Errorf("the buffer of HA pairs is full, and the elected replica of %s has yet to write", p.Pair)}
	}
	r = t.replicaLocked(p, q.Replica)
	t.heardLocked(p, r, q)
	r.offered += q.Samples + q.Histograms
	t.metrics.standby.Add(float64(q.Samples + q.Histograms))
	t.pushLocked(p, r, h)
	return nil
}

// newHeld copies a request, and finds its samples that may fill a hole. Sender is 0 for the elected replica.
func (t *Tracker) newHeld(p *pair, q *request, sender uint16) (*held, error) {
	w := t.workers.Get().(*worker)
	defer t.putWorker(w)
	h := &held{head: q.head, owner: q.tenant, arrived: t.options.Now(), snappy: bytes.Clone(w.compressed(q)), trimmed: sender == 0}
	if err := t.unpack(w, q, func(from source) { w.stamps = from.stamps(w.stamps[:0], w) }); err != nil {
		return nil, err
	}
	open := t.noteOffered(p.tracks, w.stamps, sender, &h.untracked)
	if len(open) > 0 {
		h.open = slices.Clone(open)
	}
	if h.untracked.cause != "" {
		h.oldest = min(max(h.untracked.from, 1), h.arrived.UnixMilli())
	}
	for _, s := range open {
		h.oldest = earliest(h.oldest, s.At)
	}
	return h, nil
}

// pushLocked appends a request to a buffer. The replica's oldest requests make room.
func (t *Tracker) pushLocked(p *pair, r *replica, h *held) {
	if h.untracked.cause != "" {
		t.lose(p, h.untracked, t.storedLabels(p.Pair, h.Guests), whyUntracked)
	}
	full := func() bool { return t.buffered+h.bytes() > t.options.BufferBytesMax }
	for full() && len(r.buffer) > 0 && (!h.trimmed || r.buffer[0].trimmed) {
		t.metrics.overflow.Add(float64(r.buffer[0].Samples + r.buffer[0].Histograms))
		t.popLocked(p, r)
	}
	if full() {
		t.metrics.overflow.Add(float64(h.Samples + h.Histograms))
		t.dropLocked(p, h)
		return
	}
	r.buffer = append(r.buffer, h)
	t.takeLocked(r, h.bytes())
}

// bufferExpired reports whether a switch would no longer need a request: it came more than Failover before the elected
// replica's last success. At a switch the buffer thus covers at least twice that time, however long the switch has
// taken. Requests that the elected replica's newest timestamp has not passed stay longer, because a replica may die
// while it catches up after an outage.
func (t *Tracker) bufferExpired(p *pair, h *held, newest int64) bool {
	failover := t.options.Failover
	age := p.stored.Sub(h.arrived)
	passed := min(h.Newest, h.arrived.UnixMilli())+failover.Milliseconds() < newest
	return age > failover && passed || age > lagMax*failover
}

// expireLocked drops the standbys' oldest requests, if they have expired and fill no hole.
func (t *Tracker) expireLocked(p *pair, newest int64) {
	for name, r := range p.replicas {
		if name == p.row.Replica {
			continue
		}
		for len(r.buffer) > 0 && len(r.buffer[0].open) == 0 && t.bufferExpired(p, r.buffer[0], newest) {
			t.popLocked(p, r)
		}
		if len(r.buffer) == 0 && p.stored.Sub(r.heard) > max(forgetAfter, t.options.Failover) {
			t.forgetReplicaLocked(p, name)
		}
	}
}

// replay stores the buffer of the replica that has been elected, under the pair's turn. After an error
// its next request goes on with the rest. A request that was trimmed stays for the fill.
func (t *Tracker) replay(ctx context.Context, p *pair, name string) error {
	for {
		t.mu.Lock()
		r := t.replicaLocked(p, name)
		i := slices.IndexFunc(r.buffer, (*held).replayable)
		if i < 0 {
			t.mu.Unlock()
			return nil
		}
		h := r.buffer[i]
		p.tracks.mu.Lock() // A fill may be sorting the stamps.
		open := slices.Clone(h.open)
		p.tracks.mu.Unlock()
		p.reach(h.Newest, t.options.Now())
		t.mu.Unlock()

		q := h.request()
		q.began = p.row.began()
		outcome, trimmed, err := t.storeElected(ctx, p, q, p.seam, true)
		if temporary(err) {
			return err
		}
		if err != nil || !outcome.Refused.Empty() {
			t.options.Log.Warn("buffered samples refused", "tenant", p.Tenant, "pair", p.Pair,
				"refused", outcome.Refused.String(), "err", err)
			t.loseRefused(ctx, p, h, open, countRefused(outcome, err, h.Samples+h.Histograms))
		}
		t.metrics.replayed.Add(float64(outcome.Samples + outcome.Histograms))
		t.mu.Lock()
		h.trimmed = true
		if i := slices.Index(r.buffer, h); i >= 0 && (!trimmed || len(h.open) == 0) {
			t.releaseLocked(r, h)
			r.buffer = slices.Delete(r.buffer, i, i+1)
		}
		t.mu.Unlock()
	}
}

// countRefused counts the buffered samples that the storage has refused for good. An error refuses all that were offered.
func countRefused(outcome series.Outcome, err error, offered int) (n int) {
	if err != nil {
		return offered
	}
	for _, one := range outcome.Refused.All() {
		n += one.Samples + one.Histograms
	}
	return n
}

// holdTrimmed keeps a request of the elected replica for the fill, which looks closer than a border does.
func (t *Tracker) holdTrimmed(ctx context.Context, p *pair, q *request) error {
	h, err := t.newHeld(p, q, 0)
	if err != nil || h.oldest == 0 {
		return err
	}
	done, err := t.enterHeld(ctx, p, h)
	if err != nil {
		return err
	}
	defer done()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.leaving.Load() {
		return errLeaving
	}
	t.pushLocked(p, t.replicaLocked(p, q.Replica), h)
	return nil
}
