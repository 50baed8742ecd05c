package ha

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// Storage is the way of samples behind the door: the tenant's limits, relabelling, shards and the database.
type Storage struct {
	Appender ingest.Appender
	// Recognize is that of ingest.Options, for a tenant.
	Recognize func(series.TenantID) series.Known
	// Forward may route a body to the shards without decoding it. It may be nil.
	Forward func(ctx context.Context, id series.TenantID, version int, body []byte) (stored series.Outcome, took bool, err error)
	// Stored returns the labels that relabelling gives a series, and whether it keeps the series.
	Stored func(series.Labels) (series.Labels, bool)
	// Read calls f with all acknowledged samples of a tenant, perhaps several times.
	Read       func(ctx context.Context, id series.TenantID, f func(storage.Queryable) error) error
	LabelRules series.LabelRules
	// Label is added to the series of pairs that lack it, unless it has no name. Another region may elect the other replica.
	Label labels.Label
}

// spelledBytesMax is how much more than others a request of version 2 may become, as in ingest.
const spelledBytesMax = 64 << 20

// batchBytesMax bounds a batch on any node, as in ingest.
const batchBytesMax = 512 << 20

// worker is the memory for one request.
type worker struct {
	sent, plain, packed []byte
	decoder             remotewrite.Decoder
	batch               series.Batch
	stamper             remotewrite.Stamper
	stamps              []remotewrite.Stamp
	hashes              []uint64 // Stamp.Series of the rows of a batch that is sifted
}

func (w *worker) memoryBytes() int {
	return cap(w.sent) + cap(w.plain) + cap(w.packed) + w.decoder.MemoryBytes() + w.batch.MemoryBytes() +
		w.stamper.MemoryBytes() + stampBytes*cap(w.stamps) + 8*cap(w.hashes)
}

func (t *Tracker) putWorker(w *worker) {
	if w.batch.Reset(); w.memoryBytes() <= keptBytesMax {
		t.workers.Put(w)
	}
}

// compressed returns the body of r in snappy.
func (w *worker) compressed(r *request) []byte {
	if r.snappy != nil {
		return r.snappy
	}
	w.plain = r.source.extract(w.plain[:0])
	w.packed = slices.Grow(w.packed[:0], s2.MaxEncodedLen(len(w.plain)))
	return s2.EncodeSnappy(w.packed[:cap(w.packed)], w.plain)
}

// unpack calls use with the series of r.
func (t *Tracker) unpack(w *worker, r *request, use func(source)) (err error) {
	if r.source.divider != nil {
		use(r.source)
		return nil
	}
	// The node that got the request has held it to its limits.
	if w.sent, err = s2.Decode(w.sent[:cap(w.sent)], r.snappy); err != nil {
		return failure{ingest.ErrUnreadable, err}
	}
	d := t.dividers.Get().(*remotewrite.Divider)
	defer t.putDivider(d)
	if groups, err := d.Divide(r.Version, w.sent, 1); err != nil || len(groups) == 0 {
		return failure{ingest.ErrUnreadable, fmt.Errorf("%w: its series are not those of one replica", remotewrite.ErrMalformed)}
	}
	use(source{divider: d})
	return nil
}

// sieve decides which samples of a request are stored.
type sieve interface {
	// inspect reports whether sift has to see the batch of a request.
	inspect(w *worker, r *request, from source) bool
	// sift takes samples out of w's batch. Those that it counts in dropped count as stored.
	sift(ctx context.Context, w *worker, dropped *series.Outcome) error
}

// store stores r as a request without a replica label would be stored, but for the samples that a sieve
// takes out, which may be nil. A request that is acknowledged already is never too fast.
func (t *Tracker) store(ctx context.Context, r *request, s sieve, acknowledged bool) (outcome series.Outcome, err error) {
	w := t.workers.Get().(*worker)
	defer t.putWorker(w)
	overlaps := false
	err = t.unpack(w, r, func(from source) {
		w.plain = from.extract(w.plain[:0])
		overlaps = s != nil && s.inspect(w, r, from)
	})
	if err != nil {
		return outcome, err
	}
	to, id, plain := &t.options.Storage, r.tenant.ID, w.plain
	defer t.charge(len(plain))()
	labelled := to.Label.Name != "" && r.Replica != ""
	if acknowledged {
		ctx = ingest.WithBegun(ctx)
	} else if !overlaps && !labelled && to.Forward != nil {
		if outcome, took, err := to.Forward(ctx, id, r.Version, plain); took {
			return outcome, err
		}
	}
	if !overlaps && !labelled { // A batch that knows series holds up a flush, so it must not wait for a read.
		w.batch.Recognize(to.Recognize(id))
	}
	held, err := t.decode(w, r.Version, plain, acknowledged)
	defer t.options.Memory.Give(int64(held))
	if err != nil {
		return outcome, err
	}
	if overlaps {
		w.hashRows()
	}
	if labelled {
		w.addLabel(to.Label)
	}
	defer t.charge(max(w.batch.MemoryBytes()-held, 0))()
	outcome.Refused = w.batch.Refused
	if overlaps {
		if err := s.sift(ctx, w, &outcome); err != nil {
			return series.Outcome{}, err
		}
	}
	if len(w.batch.Rows) == 0 && len(w.batch.Metadata) == 0 {
		return outcome, nil
	}
	if !acknowledged { // Nobody would hear of a refusal of the others, which include the fills.
		w.batch.Check = ingest.CheckOf(ctx)
	}
	stored, err := to.Appender.Append(ctx, id, &w.batch)
	if err != nil {
		return stored, err
	}
	outcome.Merge(stored)
	return outcome, nil
}

// usualBatchBytes is what a batch may take however short memory is.
const usualBatchBytes = 4 << 20

// decode fills w's batch, and returns what it has charged, also with an error. It does not wait for memory.
func (t *Tracker) decode(w *worker, version int, plain []byte, acknowledged bool) (held int, err error) {
	account, d := t.options.Memory, &w.decoder
	// Overdraw has to grant this much on an idle node, beside the copies of the body.
	d.MemoryBytesMax = int(min(max(account.Use().Limit()-int64(len(plain))/2*3, usualBatchBytes), batchBytesMax))
	d.ExtraBytes = spelledBytesMax
	d.Allowance.Ask = func(total int) (int, error) {
		more := total + total/4 - held
		if acknowledged || total <= usualBatchBytes {
			account.Add(int64(more))
		} else if account.Overdraw(int64(more)) != nil {
			return 0, tryAgain("%w", memory.ErrBusy)
		}
		held += more
		return held, nil
	}
	if version == 2 {
		err = d.V2(&w.batch, plain, t.options.Storage.LabelRules)
	} else {
		err = d.V1(&w.batch, plain, t.options.Storage.LabelRules)
	}
	if err != nil && !errors.Is(err, memory.ErrBusy) {
		err = failure{ingest.ErrUnreadable, err}
	}
	return held, err
}

// addLabel gives a label to each row of the batch that lacks it.
func (w *worker) addLabel(l labels.Label) {
	pair := series.AppendLabels(nil, labels.New(l))
	for i := range w.batch.Rows {
		ls := w.batch.Labels(i)
		rest := ls
		name, _, after, ok := rest.CutPair()
		for ok && string(name) < l.Name {
			rest = after
			name, _, after, ok = rest.CutPair()
		}
		if string(name) != l.Name {
			w.packed = append(append(append(w.packed[:0], ls[:len(ls)-len(rest)]...), pair...), rest...)
			w.batch.Relabel(i, w.packed)
		}
	}
}

// charge counts the memory of a request without waiting. The gates of the nodes that got the requests
// bound it, and a home that waited at its own could block a node that waits for this one.
func (t *Tracker) charge(n int) (release func()) {
	t.options.Memory.Add(int64(n))
	return func() { t.options.Memory.Give(int64(n)) }
}
