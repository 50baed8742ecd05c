package relabel

import (
	"context"
	"errors"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/series"
)

// groupEntries is about what a group takes beside its series, in entries of seenBytes.
const groupEntries = 8

// group names stored series that are read together: those of a target, or else those of a metric. One read
// serves all requests, so the cost does not depend on how senders order their series.
type group struct {
	tenant           series.TenantID
	job, name, value string
}

func groupOf(tenant series.TenantID, ls series.Labels) group {
	name := model.InstanceLabel
	if len(ls.Get(name)) == 0 {
		name = series.MetricName
	}
	return group{tenant, string(ls.Get(model.JobLabel)), name, string(ls.Get(name))}
}

// alive has the series of a group that have a sample since from, and do not end with a stale marker. It is read-only.
type alive struct {
	from   int64
	newest map[uint64]int64 // timestamps, by change.key
}

// readNewest gives each ending its newest stored sample. The groups that it has read before an error stay known.
func (r *Relabeler) readNewest(ctx context.Context, c *change, tenant series.TenantID, all []ending) error {
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	lookback := r.options.Lookback.Milliseconds()
	for i := range all {
		e := &all[i]
		g := groupOf(tenant, e.labels)
		c.mu.Lock()
		known, found := c.groups[g]
		c.mu.Unlock()
		if !found || known.from > e.first-lookback {
			known.from = e.first - 2*lookback // Other requests may be a little older.
			err := r.options.Read(ctx, tenant, func(samples storage.Queryable) (err error) {
				known.newest, err = c.read(ctx, samples, g, known.from)
				return err
			})
			if err != nil {
				return err
			}
			c.keep(g, known)
		}
		e.newest, e.alive = known.newest[c.key(tenant, e.labels)]
	}
	return nil
}

func (c *change) keep(g group, known alive) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grouped >= c.seenMax {
		clear(c.groups)
		c.grouped = 0
	}
	c.grouped += groupEntries + len(known.newest) - len(c.groups[g].newest)
	c.groups[g] = known
}

func (c *change) read(ctx context.Context, samples storage.Queryable, g group, from int64) (map[uint64]int64, error) {
	q, err := samples.Querier(from, c.at.Add(backlogMax).UnixMilli())
	if err != nil {
		return nil, err
	}
	defer func() { _ = q.Close() }() // it was only read
	set := q.Select(ctx, false, nil,
		labels.MustNewMatcher(labels.MatchEqual, g.name, g.value), labels.MustNewMatcher(labels.MatchEqual, model.JobLabel, g.job))
	newest := map[uint64]int64{}
	var ls []byte
	var it chunkenc.Iterator
	for set.Next() {
		it = set.At().Iterator(it)
		if at, ok := lastValue(it); ok {
			ls = series.AppendLabels(ls[:0], set.At().Labels())
			newest[c.key(g.tenant, ls)] = at
		}
		if err := it.Err(); err != nil {
			return nil, err
		}
	}
	return newest, errors.Join(append(set.Warnings().AsErrors(), set.Err())...)
}

// lastValue returns the time of the last sample, and whether there is one that is no stale marker.
func lastValue(it chunkenc.Iterator) (at int64, ok bool) {
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		at = it.AtT()
		if kind == chunkenc.ValFloat {
			_, v := it.At()
			ok = !value.IsStaleNaN(v)
		} else {
			_, h := it.AtFloatHistogram(nil)
			ok = !value.IsStaleNaN(h.Sum)
		}
	}
	return at, ok
}
