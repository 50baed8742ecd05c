package metadata

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Limits of metadata. What is beyond them is not kept; it describes, and no
// sample depends on it.
const (
	metricsMax = 200_000 // a tenant
	textMax    = 4096    // bytes of a help text, a unit or a metric's name
)

// Table is the metadata of all tenants, in memory and in rows
// M | tenant | metric -> version u8 1, type, unit, help (length-prefixed each).
type Table struct {
	store  kv.Store
	series *index.Table // in memory
	views  *view.Current
	log    *slog.Logger
	// whole reports whether all series are known that the log has.
	whole  func() bool
	pool   *memory.Pool
	holder *memory.Holder
	warned atomic.Bool // that there is no room

	mu      sync.RWMutex
	tenants map[series.TenantID]map[string]series.Metadata
	bytes   map[series.TenantID]int64
}

// New returns a table that knows nothing; Load has it know what is stored.
func New(store kv.Store, table *index.Table, views *view.Current, log *slog.Logger, whole func() bool) *Table {
	return &Table{
		store: store, series: table, views: views, log: log, whole: whole,
		tenants: map[series.TenantID]map[string]series.Metadata{}, bytes: map[series.TenantID]int64{},
	}
}

// ChargeTo has the pool count and bound the table. It is called before Load.
func (t *Table) ChargeTo(pool *memory.Pool) {
	t.pool = pool
	t.holder = pool.Pinned("metadata")
}

// Load reads the rows. What is damaged, or beyond the memory, is left out.
func (t *Table) Load(ctx context.Context) error {
	rows := block.Rows{Reader: t.store, Damaged: func(key []byte, err error) {
		t.log.Error("metadata cannot be read", "behind", fmt.Sprintf("%x", key), "error", err)
	}}
	return rows.Walk(ctx, []byte{keyspace.MetricMetadata}, func(key, value []byte) ([]byte, error) {
		tenant, m, err := Decode(key, value)
		if err != nil {
			t.log.Warn("metadata left out", "error", err)
			return nil, nil
		}
		t.mu.RLock()
		fits := t.fitsLocked(tenant, bytesOf(m))
		t.mu.RUnlock()
		if fits {
			t.Set(tenant, []series.Metadata{m})
		}
		return nil, nil
	})
}

// Changes returns the entries of list that differ from what is known and can be kept.
func (t *Table) Changes(tenant series.TenantID, list []series.Metadata) []series.Metadata {
	if len(list) == 0 {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	var changed []series.Metadata
	var at map[string]int // in changed, by metric
	var grown int64
	known := t.tenants[tenant]
	for _, m := range list {
		m.Unit, m.Help = clip(m.Unit), clip(m.Help)
		i, again := at[m.Metric]
		old, ok := known[m.Metric]
		if !again && (ok && old == m || !ok && len(known)+len(changed) >= metricsMax) {
			continue
		}
		if reason, _ := m.Fault(); reason != "" || len(m.Metric) > textMax {
			continue
		}
		more := bytesOf(m)
		if ok {
			more -= bytesOf(old)
		}
		if again {
			more = bytesOf(m) - bytesOf(changed[i])
		}
		if more > 0 && !t.fitsLocked(tenant, grown+more) {
			continue
		}
		grown += more
		if again {
			changed[i] = m // the last word counts, be it what is known already
			continue
		}
		if at == nil {
			at = map[string]int{}
		}
		at[m.Metric] = len(changed)
		changed = append(changed, m)
	}
	return changed
}

// clip cuts a text that is too long between two characters.
func clip(s string) string {
	if len(s) <= textMax {
		return s
	}
	end := textMax
	for end > textMax-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

// Set has readers see entries that are stored.
func (t *Table) Set(tenant series.TenantID, list []series.Metadata) {
	if len(list) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.tenants[tenant]
	if known == nil {
		known = map[string]series.Metadata{}
		t.tenants[tenant] = known
	}
	for _, m := range list {
		if old, ok := known[m.Metric]; ok {
			t.chargeLocked(tenant, -bytesOf(old))
		}
		t.chargeLocked(tenant, bytesOf(m))
		known[m.Metric] = m
	}
}

// Put stores rows that came through a shared log. They need no sync: the log has them, and it
// is cut only by a batch behind them. All replicas have to take them, be their disks full.
func (t *Table) Put(rows []Row) error {
	if len(rows) == 0 {
		return nil
	}
	var batch kv.Batch
	for _, r := range rows {
		batch.Set(r.key, r.value)
	}
	batch.UseReserve()
	if err := t.store.Apply(&batch, kv.NoSync); err != nil {
		return fmt.Errorf("store metadata: %w", err)
	}
	for _, r := range rows {
		t.Set(r.tenant, []series.Metadata{r.Metadata})
	}
	return nil
}

// List returns what is known of the tenant's metrics, ordered by name: of
// all, or of the one called metric if it is not empty; at most limit if that is
// above 0.
func (t *Table) List(tenant series.TenantID, metric string, limit int) []series.Metadata {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var out []series.Metadata
	if metric != "" {
		if m, ok := t.tenants[tenant][metric]; ok {
			out = append(out, m)
		}
		return out
	}
	out = slices.AppendSeq(out, maps.Values(t.tenants[tenant]))
	slices.SortFunc(out, func(a, b series.Metadata) int { return strings.Compare(a.Metric, b.Metric) })
	if limit > 0 && len(out) > limit {
		out = out[:limit]
	}
	return out
}

// Forget drops the metadata of metrics of which no generation has a series, nor
// memory. A sender that still has such a metric describes it again.
func (t *Table) Forget() {
	if err := t.forget(); err != nil {
		t.log.Warn("metadata of metrics without series is kept until samples are removed again", "err", err)
	}
}

// forget is Forget. As long as the log is replayed, the series that only
// it has are not known: then nothing goes.
func (t *Table) forget() error {
	if !t.whole() {
		return nil
	}
	v, err := t.views.Acquire()
	if err != nil {
		return err
	}
	defer t.views.Release(v)
	for tenant, metrics := range t.metrics() {
		unused := make(unusedMetrics, len(metrics))
		for _, metric := range metrics {
			unused[metric] = struct{}{}
		}
		for _, name := range t.series.SearchValues(index.LabelQuery{Tenant: tenant, Since: uint32(v.Epochs[0].ID)}, series.MetricName) {
			unused.strike(name)
		}
		for _, g := range v.All() {
			if g.ID.Tenant == tenant && len(unused) > 0 {
				if err := block.NewReader(t.store, g.Generation).EachValue(series.MetricName, unused.strike); err != nil {
					return err
				}
			}
		}
		if err := t.remove(tenant, slices.Collect(maps.Keys(unused))); err != nil {
			return err
		}
	}
	return nil
}

// unusedMetrics has the described metrics of which no series was found yet.
type unusedMetrics map[string]struct{}

// strike removes the metrics that a series's name may belong to: those of a histogram's series,
// for one, are its name, an underscore and more.
func (u unusedMetrics) strike(name string) {
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:end], '_') {
		delete(u, name[:end])
	}
}

func (t *Table) remove(tenant series.TenantID, metrics []string) error {
	if len(metrics) == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var batch kv.Batch
	for _, metric := range metrics {
		batch.Delete(Key(tenant, metric))
		if old, ok := t.tenants[tenant][metric]; ok {
			t.chargeLocked(tenant, -bytesOf(old))
		}
		delete(t.tenants[tenant], metric)
	}
	t.tenants[tenant] = maps.Collect(maps.All(t.tenants[tenant])) // A map does not shrink.
	t.warned.Store(false)
	return t.store.Apply(&batch, kv.NoSync)
}

// metrics returns the metrics of each tenant.
func (t *Table) metrics() map[series.TenantID][]string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	out := map[series.TenantID][]string{}
	for tenant, known := range t.tenants {
		out[tenant] = slices.Collect(maps.Keys(known))
	}
	return out
}
