package ha

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

const (
	// PairsMax bounds the pairs of a tenant.
	PairsMax = 1000
	// ReasonTooManyPairs refuses the series of a pair beyond PairsMax.
	ReasonTooManyPairs series.Reason = "too_many_pairs"

	// nameBytesMax bounds the labels of a pair and the name of a replica together.
	nameBytesMax = 2048
	// A request is divided into at most groupsMax groups. At most mergedMax remain when those of exporters have
	// joined their senders. These repeat at most sharedBytesMax of symbols.
	groupsMax, mergedMax, sharedBytesMax = 1 << 14, 2*PairsMax + 1, 1 << 30
	// groupsAtOnce is how many groups of a request are under way together, and may share an fsync.
	groupsAtOnce = 16
	// keptBytesMax bounds the memory that a request keeps for the next one.
	keptBytesMax = 16 << 20
)

// Options connect a Tracker to its node.
type Options struct {
	// ReplicaLabel is empty on a node without HA pairs, which only serves the status.
	ReplicaLabel string
	PairLabels   []string      // sorted
	Failover     time.Duration // how long the elected replica may be silent
	// BufferBytesMax bounds the requests of all standbys. The tracks of all series may take as much again.
	BufferBytesMax int64
	Memory         *memory.Account // is charged for requests and switches under way; may be nil
	Holder         *memory.Holder  // is charged for tracks and buffers; may be nil

	Storage Storage
	Tenants *tenant.Registry
	Group   lead.Group // the log of the samples
	Rows    kv.Store   // in that log
	Gaps    Gaps
	Shards  Shards // zero on a single node

	Now        func() time.Time
	Log        *slog.Logger
	Registerer prometheus.Registerer // may be nil
}

// Tracker is one node's part in all pairs.
type Tracker struct {
	// Recorded, once set, names the metrics that Varve's own rules write. They inherit the labels of a pair, and the
	// outage that loses a buffer also costs them rounds. So their holes prove nothing.
	Recorded atomic.Pointer[func(series.TenantID) []string]
	ages     elapsed.Ages // of doubts

	options  Options
	dividers sync.Pool
	workers  sync.Pool
	turns    struct{ rows, fill chan struct{} }
	leaving  atomic.Bool // The node stops: the buffers take nothing more, and all their samples are due.
	metrics  *metrics
	tracked  atomic.Int64 // the bytes of all tracks

	mu       sync.Mutex
	pairs    map[key]*pair       // whose home this node is
	rosters  map[string]*rosters // by tenant
	buffered int64
}

// key names a pair.
type key struct{ Tenant, Pair string }

// New returns a Tracker. Run must follow.
func New(o Options) *Tracker {
	t := &Tracker{options: o, pairs: map[key]*pair{}, rosters: map[string]*rosters{}}
	t.turns.rows = make(chan struct{}, 1)
	t.turns.fill = make(chan struct{}, 1)
	t.dividers.New = func() any { return remotewrite.NewDivider(o.ReplicaLabel, o.PairLabels) }
	t.workers.New = func() any { return new(worker) }
	t.metrics = newMetrics(t)
	return t
}

// labels returns those of the options, as nodes compare them.
func (t *Tracker) labels() string {
	return t.options.ReplicaLabel + " " + strings.Join(t.options.PairLabels, ",")
}

// request is one group of a sender's request.
type request struct {
	head
	tenant *tenant.Tenant
	// snappy is a body with these series alone, with or without the replica label. It may be nil.
	snappy []byte
	// source has the series too. If it has no divider, snappy is not nil.
	source source
	began  int64  // see row
	forced forced // only at the node that got the request
}

// source is a group of a Divider's last request.
type source struct {
	divider *remotewrite.Divider
	group   int
}

// extract appends a body without the replica label and without compression.
func (s source) extract(dst []byte) []byte { return s.divider.Extract(dst, s.group) }

func (s source) stamps(dst []remotewrite.Stamp, w *worker) []remotewrite.Stamp {
	return s.divider.Stamps(dst, s.group, &w.stamper)
}

// head is what the home has to know of a request without reading it.
type head struct {
	remotewrite.Group
	Version         int
	Proven, Guessed bool `json:",omitempty"` // see row
	// Guests says that some series may be in another pair at other times. Others says that the tenant has further pairs.
	Guests, Others bool `json:",omitempty"`
}

// Write takes a request that has series of pairs, and leaves any other to the caller.
func (t *Tracker) Write(ctx context.Context, owner *tenant.Tenant, body ingest.Body) (sum ingest.Receipt, took bool, err error) {
	d := t.dividers.Get().(*remotewrite.Divider)
	defer t.putDivider(d)
	d.Allowance().Ask = body.Ask
	groups, err := d.Divide(body.Version, body.Plain, groupsMax)
	if err := d.Allowance().Err(); err != nil {
		return sum, true, err
	}
	if err == nil && !slices.ContainsFunc(groups, ofPair) {
		return sum, false, nil
	}
	sent, guests := len(groups), false
	f := t.forcedOf(body.Forced)
	if err == nil && t.defaultLabels() {
		if groups, guests, err = t.attribute(ctx, owner.Name, f, d, groups); err != nil {
			return sum, true, err
		}
	}
	if len(groups) > mergedMax || len(groups) > 1 && int64(len(groups))*int64(d.SharedBytes()) > sharedBytesMax {
		err = remotewrite.ErrTooManyGroups
	}
	if err != nil {
		return sum, true, failure{ingest.ErrUnreadable, err}
	}
	write := func(i int, snappy []byte) (ingest.Receipt, error) {
		h := head{Group: groups[i], Version: body.Version, Guests: guests}
		if ofPair(h.Group) {
			h.Pair = f.qualify(h.Pair)
		}
		return t.writeGroup(ctx, &request{head: h, tenant: owner, snappy: snappy, source: source{d, i}, forced: f})
	}
	if sent == 1 {
		sum, err = write(0, body.Snappy)
	} else {
		ingest.ShareRequest(ctx)
		sum, err = writeAll(len(groups), func(i int) (ingest.Receipt, error) { return write(i, nil) })
	}
	return sum, true, err
}

// HasPairs reports whether a request has series of pairs.
func (t *Tracker) HasPairs(body ingest.Body) bool {
	d := t.dividers.Get().(*remotewrite.Divider)
	defer t.putDivider(d)
	d.Allowance().Ask = body.Ask
	groups, err := d.Divide(body.Version, body.Plain, groupsMax)
	return errors.Is(err, remotewrite.ErrTooManyGroups) || slices.ContainsFunc(groups, ofPair)
}

func ofPair(g remotewrite.Group) bool { return g.Replica != "" }

func (t *Tracker) putDivider(d *remotewrite.Divider) {
	d.Allowance().Ask = nil
	if d.Forget(); d.MemoryBytes() <= keptBytesMax {
		t.dividers.Put(d)
	}
}

// writeAll adds up the results of n groups. Of several errors it returns one that makes the sender try again.
func writeAll(n int, write func(i int) (ingest.Receipt, error)) (sum ingest.Receipt, err error) {
	receipts, errs := make([]ingest.Receipt, n), make([]error, n)
	var all sync.WaitGroup
	for first := range min(n, groupsAtOnce) {
		all.Go(func() {
			for i := first; i < n; i += groupsAtOnce {
				receipts[i], errs[i] = write(i)
			}
		})
	}
	all.Wait()
	for i, r := range receipts {
		sum.Merge(r.Outcome)
		sum.Standby.Samples += r.Standby.Samples
		sum.Standby.Histograms += r.Standby.Histograms
		sum.Standby.Exemplars += r.Standby.Exemplars
		if err == nil || temporary(errs[i]) && !temporary(err) {
			err = errs[i]
		}
	}
	return sum, err
}

func (t *Tracker) writeGroup(ctx context.Context, r *request) (receipt ingest.Receipt, err error) {
	switch {
	case r.Replica == "":
		receipt.Outcome, err = t.store(ctx, r, nil, false)
		return receipt, err
	case !utf8.ValidString(r.Replica):
		return r.refuse(series.ReasonInvalidUTF8, "the value of the replica label is not valid UTF-8"), nil
	case len(r.Pair)+len(r.Replica) > nameBytesMax:
		detail := fmt.Sprintf("an HA pair and its replica may have %d bytes of labels", nameBytesMax)
		return r.refuse(series.ReasonLabelTooLong, detail), nil
	}
	return t.sendHome(ctx, r)
}

func (r *request) key() key { return key{r.tenant.Name, r.Pair} }

func (r *request) refuse(reason series.Reason, detail string) (receipt ingest.Receipt) {
	receipt.Refused.Add(reason, r.Samples, r.Histograms, r.Exemplars, func() (string, string) {
		return strings.ToValidUTF8(r.Pair[:min(len(r.Pair), 256)], ""), detail
	})
	return receipt
}

// failure has the words of its cause, and gets the status of its class, an error of ingest.
type failure struct{ class, cause error }

func (f failure) Error() string { return f.cause.Error() }

// Unwrap returns both errors.
func (f failure) Unwrap() []error { return []error{f.class, f.cause} }

// tryAgain returns an error that is answered with 503.
func tryAgain(format string, args ...any) error {
	return failure{ingest.ErrUnconfirmed, fmt.Errorf(format, args...)}
}

// temporary reports whether a sender repeats the request that has failed so.
func temporary(err error) bool {
	return err != nil && !errors.Is(err, ingest.ErrUnreadable) && !errors.Is(err, ingest.ErrDenied)
}

// turnWait is how long a request waits for a turn.
const turnWait = 10 * time.Second

// takeTurn locks a channel of capacity 1. A receive unlocks it.
func takeTurn(ctx context.Context, turn chan struct{}, what string) error {
	select {
	case turn <- struct{}{}:
		return nil
	default:
	}
	timer := time.NewTimer(turnWait)
	defer timer.Stop()
	select {
	case turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return tryAgain("waited %v for %s, send the samples again", turnWait, what)
	}
}
