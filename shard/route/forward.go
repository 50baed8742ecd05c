package route

import (
	"context"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest/timeunit"
	"github.com/varve-db/varve/series"
)

// Cutter reads remote write; see remotewrite.Cutter.
type Cutter interface {
	Begin(tenant string, layout placement.Layout, rules series.LabelRules, first, last int64)
	SymbolBytes(body []byte) int
	Cut(version int, body []byte, each func(slot placement.Slot, start, end int)) (samples int, ok bool)
	DecodePart(version int, dst *series.Batch, body []byte) error
	MemoryBytes() int
}

// Request is a request of remote write.
type Request struct {
	Tenant  series.TenantID
	Version int    // 1 or 2
	Body    []byte // without compression
	Rules   series.LabelRules
	Now     time.Time
	Source  series.Source
	Check   series.Check
}

// labelGrowth is about how many times longer the series of version 2 are with their labels spelled out.
const labelGrowth = 6

// Forward is Append for a request whose series it copies without decoding them. It holds the tenant to
// its rate, and then fails with tenant.ErrTooFast.
//
// It takes no request of which the rules or the tenant's limits would refuse anything. The caller
// decodes that one, so that the sender gets the words of a single node. Nor does it take one whose
// symbol table, which every shard would get, costs more than the labels.
func (r *Router) Forward(ctx context.Context, q Request) (outcome series.Outcome, took bool, err error) {
	t := r.options.Tenants.ByID(q.Tenant)
	if t == nil {
		return outcome, false, nil
	}
	w := r.begin(t.Name, form(q.Version))
	defer r.end(w)
	w.head.source = q.Source
	w.head.check = q.Check
	w.body = q.Body
	if w.head.form == formVersion2 {
		w.symbols = q.Body[:w.cutter.SymbolBytes(q.Body)]
		if len(w.symbols)*(len(r.options.Directory.Newest().TenantOwners(t.Name))-1) > labelGrowth*(len(q.Body)-len(w.symbols)) {
			return outcome, false, nil
		}
	}
	limits := t.Limits()
	first, last := limits.Times(q.Now)
	if q.Now.UnixMilli() > timeunit.End {
		first = max(first, timeunit.End) // The caller checks the unit of earlier times.
	}
	w.cutter.Begin(t.Name, w.layout, limits.Tighten(q.Rules), first, last)
	samples, ok := w.cutter.Cut(q.Version, q.Body, func(slot placement.Slot, start, end int) {
		w.pieces = append(w.pieces, piece{start, end, slot})
	})
	if !ok {
		return outcome, false, nil
	}
	if err := t.Throttle(samples, q.Now, false); err != nil {
		return outcome, true, err
	}
	err = r.deliver(ctx, w)
	outcome, refused := w.sum()
	l := r.landed.Get().(*landing)
	defer r.putLanding(l)
	if len(refused) > 1 {
		_ = l.decode(w.head.form, q.Body) // Cut has accepted it, and the rows only order the refusals.
	}
	outcome.Refused = inOrder(refused, &l.batch)
	return outcome, true, err
}
