package reads

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
)

var (
	methodStore = call.JSONMethod[message, call.None]{Name: "reads.store", At: call.Leader}
	methodFlush = call.JSONMethod[call.None, call.None]{Name: "reads.flush"}

	errOff error = &call.Error{Code: "reads-off", Text: "usage.record is false"}
)

const (
	sendEvery = time.Minute
	sendMax   = 10 * time.Second
	warnAfter = time.Hour
	// batchMax bounds the entries of one message, and the rows of one write.
	batchMax = 250
)

// message is what a node sends to the first shard's leader.
type message struct {
	Node    string  `json:"node"`
	Chain   int64   `json:"chain"`
	Entries []entry `json:"entries,omitempty"`
}

// note is what one run of a node leaves to the next.
type note struct {
	// Chain is the start, in Unix nanoseconds, of the last run that found no note. The leader takes
	// another chain of a known node for a lapse.
	Chain int64 `json:"chain"`
	// Lapse says what has happened if the next run finds this note.
	Lapse   string    `json:"lapse,omitempty"`
	Stopped time.Time `json:"stopped,omitzero"`
	Pending []entry   `json:"pending,omitempty"`
}

// Open continues the node's last run. Run and Close must follow.
func Open(o Options) *Recorder {
	r := &Recorder{o: o, sending: make(sleep.Mutex, 1), writing: make(sleep.Mutex, 1), pending: map[key]int64{}, today: -1}
	now := o.Now()
	var last note
	if json.Unmarshal(o.Note, &last) != nil || last.Chain == 0 {
		last = note{Chain: now.UnixNano()}
	} else if last.Lapse == "" && now.Sub(last.Stopped) > daySeconds*time.Second {
		last.Lapse = lapseStopped
	}
	r.chain = last.Chain
	if o.Off {
		r.keep(note{Lapse: lapseOff})
		return r
	}
	for _, e := range last.Pending {
		r.queueLocked(e)
	}
	if last.Lapse != "" {
		r.queueLocked(entry{lapse("", last.Lapse), now.Unix()})
	}
	r.keep(note{Lapse: lapseCrash, Pending: r.unsent()})
	return r
}

// Close leaves the pending entries to the next run. All requests and rules must have ended.
func (r *Recorder) Close() {
	if !r.o.Off {
		r.keep(note{Stopped: r.o.Now(), Pending: r.unsent()})
	}
}

func (r *Recorder) keep(n note) {
	n.Chain = r.chain
	text, _ := json.Marshal(n) // No field can fail.
	if err := r.o.Keep(text); err != nil {
		r.o.Log.Warn("the next start will assume that reads of metrics were missed", "err", err)
	}
}

func (r *Recorder) unsent() (all []entry) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for k, value := range r.pending {
		all = append(all, entry{k, value})
	}
	return all
}

// Serve has a member answer the other nodes.
func (r *Recorder) Serve(to call.Registry) {
	methodStore.Serve(to, func(ctx context.Context, m message) (call.None, error) { return call.None{}, r.store(ctx, m) })
	methodFlush.Serve(to, func(ctx context.Context, _ call.None) (call.None, error) { return call.None{}, r.flush(ctx) })
}

// Run sends entries, and tends the rows while this node leads.
func (r *Recorder) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	if r.o.Nodes != nil && !r.o.Further {
		watching.Go(func() { r.watchNodes(ctx) })
	}
	for range sleep.Ticks(ctx, sendEvery) {
		if r.o.Off && r.o.Leader == nil {
			continue
		}
		err := r.send(ctx)
		if r.leads() {
			err = errors.Join(err, r.tend(ctx))
		}
		r.mu.Lock()
		if r.failure == nil {
			r.failing = r.o.Now()
		}
		r.failure = err
		r.mu.Unlock()
	}
	return nil
}

// flush returns nil once the leader has all reads that this node has served.
func (r *Recorder) flush(ctx context.Context) error {
	if err := r.send(ctx); err != nil || !r.o.Off {
		return err
	}
	return errOff
}

func (r *Recorder) send(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sendMax)
	defer cancel()
	if !sleep.Lock(ctx, r.sending) {
		return ctx.Err()
	}
	defer r.sending.Unlock()
	batches := slices.Collect(slices.Chunk(r.unsent(), batchMax))
	if len(batches) == 0 && !r.greeted {
		batches = append(batches, nil)
	}
	for _, batch := range batches {
		if err := r.deliver(ctx, message{r.o.Name, r.chain, batch}); err != nil {
			return err
		}
		r.greeted = true
		r.confirm(batch)
	}
	return nil
}

func (r *Recorder) deliver(ctx context.Context, m message) error {
	if r.leads() {
		return r.store(ctx, m)
	}
	_, err := methodStore.Ask(ctx, r.o.Leader, placement.First, m)
	return err
}

// confirm keeps an entry that a new day has renewed meanwhile.
func (r *Recorder) confirm(stored []entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range stored {
		if r.pending[e.key] == e.Value {
			delete(r.pending, e.key)
			r.pendingBytes -= e.size()
		}
	}
}

// Findings warns of entries that have been pending for an hour.
func (r *Recorder) Findings(context.Context) []health.Finding {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.failure == nil || len(r.pending) == 0 || r.o.Now().Sub(r.failing) < warnAfter {
		return nil
	}
	return []health.Finding{{
		Part: "data", Kind: "reads-pending", Severity: health.Warning, Since: r.failing, Link: "#/cardinality",
		Text:   fmt.Sprintf("The record of which metrics are read cannot be stored: %v.", r.failure),
		Advice: "Free disk space, or give shard 1 a leader. See docs/operating/NODE-FAILURES.md#metric-usage-is-not-recorded",
	}}
}
