package relabel

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/series"
)

// Appender stores batches.
type Appender interface {
	Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error)
}

// Options tune a Relabeler. The zero value works.
type Options struct {
	// LabelRules are what the rules' results are held to.
	LabelRules series.LabelRules
	// CacheBytes bounds the memory for label sets whose outcome is known; default
	// 64 MiB. What has not been seen for long makes room.
	CacheBytes int64
	Registerer prometheus.Registerer

	// Read calls f with a tenant's stored samples. With it, a change of the rules ends the old series with
	// stale markers, which needs the fields below and up to twice CacheBytes more.
	Read func(ctx context.Context, id series.TenantID, f func(storage.Queryable) error) error
	// Lookback is how long queries find a series that has no stale marker.
	Lookback time.Duration
	Now      func() time.Time
	Log      *slog.Logger
}

// CacheBytesFor returns Options.CacheBytes for a node with this much memory.
func CacheBytesFor(memoryBytes int64) int64 {
	const share, bytesMin, bytesMax = 64, 8 << 20, 512 << 20
	return min(max(memoryBytes/share, bytesMin), bytesMax)
}

// Relabeler is an Appender that applies rules to what it hands on.
type Relabeler struct {
	next    Appender
	options Options
	state   atomic.Pointer[state]

	dropped prometheus.Counter
	misses  prometheus.Counter
}

// state is replaced as a whole.
type state struct {
	table  *table  // nil: there are no rules
	change *change // nil: they have not changed lately
}

// New returns a Relabeler in front of next.
func New(next Appender, rules Rules, o Options) *Relabeler {
	with := metric.In(o.Registerer, "varve_relabel_")
	if o.CacheBytes == 0 {
		o.CacheBytes = 64 << 20
	}
	r := &Relabeler{
		next: next, options: o,
		dropped: with.Counter("dropped_samples_total", "Samples and histograms that write_relabel_configs dropped."),
		misses: with.Counter("evaluated_series_total",
			"Series that write_relabel_configs were evaluated for, because what becomes of them was not known."),
	}
	r.state.Store(&state{table: newTable(rules, o)})
	return r
}

// SetRules replaces the rules, unless they are the same: then what is remembered
// stays. Batches under way keep those that they began with. It reports whether the
// rules changed.
func (r *Relabeler) SetRules(rules Rules) bool {
	before := r.state.Load()
	if t := before.table; t == nil && rules.file == nil || t != nil && t.text == rules.YAML() {
		return false
	}
	next := &state{table: newTable(rules, r.options)}
	if r.options.Read != nil {
		next.change = newChange(before, r.options)
	}
	r.state.Store(next)
	return true
}

// HasRules reports whether Append may change a batch.
func (r *Relabeler) HasRules() bool { return *r.state.Load() != state{} }

// Append applies the rules to the batch and hands it on. What a rule drops is
// counted as stored: it is dealt with as its owner wants, and the sender shall
// neither send it again nor call it lost. A series that the rules leave without
// a name, or with labels beyond the limits, is refused.
func (r *Relabeler) Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error) {
	s := r.state.Load()
	if s.change != nil {
		if r.options.Now().Sub(s.change.at) <= backlogMax {
			return r.appendEnding(ctx, s, tenant, b)
		}
		r.state.CompareAndSwap(s, &state{table: s.table})
	}
	if s.table == nil {
		return r.next.Append(ctx, tenant, b)
	}
	mine := r.apply(s.table, b)
	out, err := r.next.Append(ctx, tenant, b)
	if err != nil {
		return out, err
	}
	out.Merge(mine)
	return out, nil
}

// apply changes the batch by a table, which may be nil. It returns what the rules have dropped or refused.
func (r *Relabeler) apply(t *table, b *series.Batch) (mine series.Outcome) {
	if t == nil {
		return mine
	}
	kept := 0
	r.misses.Add(float64(t.each(b, func(row int, o *outcome) {
		switch {
		case o.reason != "":
			refuse(&mine, b, row, o)
			return
		case o.drop:
			mine.Samples += b.Rows[row].Samples.Len()
			mine.Histograms += b.Rows[row].Histograms.Len()
			mine.Exemplars += b.Rows[row].Exemplars.Len()
			return
		case o.labels != nil:
			b.Relabel(row, o.labels)
		}
		b.Rows[kept] = b.Rows[row]
		kept++
	})))
	b.Rows = b.Rows[:kept]
	r.dropped.Add(float64(mine.Samples + mine.Histograms))
	return mine
}

func refuse(to *series.Outcome, b *series.Batch, row int, o *outcome) {
	r := b.Rows[row]
	to.Refused.Add(o.reason, r.Samples.Len(), r.Histograms.Len(), r.Exemplars.Len(), func() (string, string) {
		return b.Labels(row).String(), Key + ": " + o.detail
	})
}

// Stored returns the labels under which a series with the labels ls is stored,
// and whether it is.
func (r *Relabeler) Stored(ls series.Labels) (series.Labels, bool) {
	return r.state.Load().table.stored(ls)
}

// StoredRows is Stored for the labels of each row of b, which it replaces in rows: by nil if the row is not stored.
func (r *Relabeler) StoredRows(b *series.Batch, rows []series.Labels) {
	t := r.state.Load().table
	if t == nil {
		return
	}
	r.misses.Add(float64(t.each(b, func(row int, o *outcome) {
		if o != unchanged {
			rows[row] = o.labels
		}
	})))
}

// stored is Stored for one table, which may be nil.
func (t *table) stored(ls series.Labels) (series.Labels, bool) {
	if t == nil {
		return ls, true
	}
	o := t.evaluate(ls)
	switch {
	case o.drop || o.reason != "":
		return nil, false
	case o.labels != nil:
		return o.labels, true
	}
	return ls, true
}
