package ha

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/varve-db/varve/ingest"
)

const (
	// replicasMax bounds the replicas that a home knows of a pair. The one that is silent longest makes room.
	replicasMax = 8
	// heldBytes is about what a buffered request takes beside its body.
	heldBytes = 256
	// lagMax is the number of Failovers for which a buffer waits for an elected replica that lags.
	lagMax = 10
)

// replica is one sender of a pair.
type replica struct {
	heard  time.Time
	buffer []held // in the order of arrival
	bytes  int64
}

// held is a request of a standby.
type held struct {
	head
	arrived time.Time
	snappy  []byte
}

func (h *held) bytes() int64 { return int64(cap(h.snappy) + len(h.Pair) + len(h.Replica) + heldBytes) }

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
	p.replicas[name] = new(replica)
	return p.replicas[name]
}

func (t *Tracker) forgetReplicaLocked(p *pair, name string) {
	for r := p.replicas[name]; len(r.buffer) > 0; {
		t.popLocked(r)
	}
	delete(p.replicas, name)
}

func (t *Tracker) popLocked(r *replica) {
	n := r.buffer[0].bytes()
	r.buffer[0] = held{}
	r.buffer = r.buffer[1:]
	r.bytes -= n
	t.buffered -= n
	t.options.Memory.Give(n)
}

// hold buffers the request of a standby. It fails as the elected replica's requests do: the buffer would
// not outlast an outage, and the standby's own queue does.
func (t *Tracker) hold(p *pair, q *request) error {
	w := t.workers.Get().(*worker)
	h := held{head: q.head, snappy: bytes.Clone(w.compressed(q))}
	t.putWorker(w)

	t.mu.Lock()
	defer t.mu.Unlock()
	h.arrived = t.options.Now()
	r := t.replicaLocked(p, q.Replica)
	r.heard = h.arrived
	if p.refusal != nil {
		return fmt.Errorf("the elected replica of the HA pair %s is refused: %w", p.Pair, p.refusal)
	}
	full := func() bool { return t.buffered+h.bytes() > t.options.BufferBytesMax }
	if full() && p.stored.IsZero() { // After an outage the standby may be alone, and sends its backlog.
		return failure{ingest.ErrOverloaded, fmt.Errorf("the buffer of HA pairs is full, and the elected replica of %s has yet to write", p.Pair)}
	}
	t.metrics.standby.Add(float64(q.Samples + q.Histograms))
	for full() && len(r.buffer) > 0 {
		t.metrics.overflow.Add(float64(r.buffer[0].Samples + r.buffer[0].Histograms))
		t.popLocked(r)
	}
	if full() {
		t.metrics.overflow.Add(float64(q.Samples + q.Histograms))
		return nil
	}
	r.buffer = append(r.buffer, h)
	r.bytes += h.bytes()
	t.buffered += h.bytes()
	t.options.Memory.Add(h.bytes())
	return nil
}

// expireLocked drops the requests that came more than Failover before the elected replica's last success.
// At a switch the buffer thus covers at least twice that time, however long the switch has taken.
// Newest is the highest timestamp of that success. Requests that it has not passed stay longer, because a
// replica may die while it catches up after an outage.
func (t *Tracker) expireLocked(p *pair, newest int64) {
	failover := t.options.Failover
	expired := func(h *held) bool {
		age := p.stored.Sub(h.arrived)
		passed := min(h.Newest, h.arrived.UnixMilli())+failover.Milliseconds() < newest
		return age > failover && passed || age > lagMax*failover
	}
	for name, r := range p.replicas {
		if name == p.row.Replica {
			continue
		}
		for len(r.buffer) > 0 && expired(&r.buffer[0]) {
			t.popLocked(r)
		}
		if p.stored.Sub(r.heard) > max(forgetAfter, failover) {
			t.forgetReplicaLocked(p, name)
		}
	}
}

// replay stores the buffer of the replica that has been elected, under the pair's turn. After an error
// its next request goes on with the rest.
func (t *Tracker) replay(ctx context.Context, p *pair, present *request) error {
	for {
		t.mu.Lock()
		r := t.replicaLocked(p, present.Replica)
		if len(r.buffer) == 0 {
			t.mu.Unlock()
			return nil
		}
		h := r.buffer[0]
		p.reach(h.Newest, t.options.Now())
		t.mu.Unlock()

		outcome, err := t.store(ctx, &request{head: h.head, tenant: present.tenant, snappy: h.snappy}, p.seam, true)
		if temporary(err) {
			return err
		}
		if err != nil || !outcome.Refused.Empty() {
			t.options.Log.Warn("buffered samples refused", "tenant", p.Tenant, "pair", p.Pair,
				"refused", outcome.Refused.String(), "err", err)
		}
		t.metrics.replayed.Add(float64(outcome.Samples + outcome.Histograms))
		t.mu.Lock()
		t.popLocked(r)
		t.mu.Unlock()
	}
}
