package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
)

// keptBytesMax bounds the memory that a write or a landing keeps for the next one.
const keptBytesMax = 16 << 20

// everywhere is the slot of a piece that every owner of the tenant's slots gets.
const everywhere placement.Slot = placement.Slots

// piece is a series with its samples, or the metadata of a metric, as bytes of a write's body.
// Pieces with the same bytes follow each other, and a shard gets these bytes once.
type piece struct {
	start, end int
	slot       placement.Slot
}

// part is what one shard gets of a write, and its response.
type part struct {
	shard   placement.Number
	plain   []byte
	packed  []byte
	lastEnd int // of the piece that it got last
	outcome series.Outcome
	err     error
}

// write is a request on its way to the shards.
type write struct {
	head      head
	layout    placement.Layout // by which the pieces got their slots
	hasher    placement.Hasher
	body      []byte
	symbols   []byte  // of body; each part begins with them
	pieces    []piece // that no shard has confirmed
	parts     []part  // by shard, from the first
	confirmed []series.Outcome
	rows      rowWriter
	cutter    Cutter
}

func (r *Router) begin(tenant string, f form) *write {
	w := r.writes.Get().(*write)
	w.head = head{form: f, tenant: tenant}
	w.hashBy(r.options.Directory.Newest())
	return w
}

// hashBy empties a write, and gives it the layout of its tenant.
func (w *write) hashBy(m *placement.Map) {
	w.layout = m.Layout(w.head.tenant)
	w.hasher.Reset(w.head.tenant, w.layout)
	w.pieces = w.pieces[:0]
	w.confirmed = w.confirmed[:0]
}

func (r *Router) end(w *write) {
	w.body = nil
	w.symbols = nil
	w.confirmed = slices.Delete(w.confirmed, 0, len(w.confirmed))
	if w.memoryBytes() <= keptBytesMax {
		r.writes.Put(w)
	}
}

func (w *write) memoryBytes() int {
	const pieceBytes = 24
	n := cap(w.rows.text) + w.cutter.MemoryBytes() + pieceBytes*cap(w.pieces)
	for i := range w.parts {
		n += cap(w.parts[i].plain) + max(cap(w.parts[i].packed), len(w.parts[i].plain))
	}
	return n
}

// cut copies each piece to the part of its owner, and returns the memory that the write takes.
func (w *write) cut(m *placement.Map) int64 {
	for len(w.parts) < len(m.Shards) {
		w.parts = append(w.parts, part{})
	}
	for i := range w.parts {
		p := &w.parts[i]
		*p = part{shard: placement.Number(i + 1), plain: p.plain[:0], packed: p.packed}
	}
	owners := m.Owners()
	var all []*part
	for _, one := range w.pieces {
		if one.slot != everywhere {
			w.parts[owners[one.slot]-1].take(w, one)
			continue
		}
		if all == nil {
			for _, shard := range m.TenantOwners(w.head.tenant) {
				all = append(all, &w.parts[shard-1])
			}
		}
		for _, p := range all {
			p.take(w, one)
		}
	}
	return int64(w.memoryBytes())
}

// slotOwners returns the shards that own slots. Others may be away, and must not hold up a write.
func slotOwners(m *placement.Map) (shards []placement.Number) {
	for i := range m.Shards {
		if !m.Shards[i].Slots.Empty() {
			shards = append(shards, m.Shards[i].Number)
		}
	}
	return shards
}

func (p *part) take(w *write, one piece) {
	if len(p.plain) == 0 {
		p.plain = append(p.plain, w.symbols...)
	}
	if one.end != p.lastEnd {
		p.plain = append(p.plain, w.body[one.start:one.end]...)
		p.lastEnd = one.end
	}
}

// settle takes the responses to the parts that were cut by m. It returns a part that met another
// version, if there is one, and keeps the pieces of all such parts. Of several errors it returns one
// that may be retried: the sender has to repeat the request for that shard.
func (w *write) settle(m *placement.Map) (again *part, err error) {
	for i := range w.parts {
		switch p := &w.parts[i]; {
		case p.err == nil:
			w.confirmed = append(w.confirmed, p.outcome)
		case errors.Is(p.err, call.ErrOtherMap):
			again = p
		case !errors.Is(err, ErrRetry):
			err = p.failure()
		}
	}
	if again != nil {
		owners := m.Owners()
		w.pieces = slices.DeleteFunc(w.pieces, func(one piece) bool {
			return one.slot != everywhere && w.parts[owners[one.slot]-1].err == nil
		})
	}
	return again, err
}

// failure returns the part's error with the number of its shard.
func (p *part) failure() error {
	if mayRetry(p.err) {
		return fmt.Errorf("shard %d has not confirmed its samples (%s): %w", p.shard, p.err.Error(), ErrRetry)
	}
	return fmt.Errorf("shard %d cannot store its samples: %s", p.shard, p.err.Error())
}

func mayRetry(err error) bool {
	behind := &call.Error{Code: "behind"} // The shard lacks the map even after it was brought.
	causes := []error{errBusy, behind, call.ErrOtherMap, call.ErrBroken, lead.ErrNoLeader, context.Canceled, context.DeadlineExceeded}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// sum returns the confirmed counts, and the refusals of each shard that has some.
func (w *write) sum() (sum series.Outcome, refused []series.Refusals) {
	for _, o := range w.confirmed {
		sum.Merge(series.Outcome{Samples: o.Samples, Histograms: o.Histograms, Exemplars: o.Exemplars})
		if !o.Refused.Empty() {
			refused = append(refused, o.Refused)
		}
	}
	return sum, refused
}

// inOrder merges the refusals of shards as one database would have met them in b. It judges the times
// of all rows first, then their series, and last their values. So each reason names the same first series.
func inOrder(lists []series.Refusals, b *series.Batch) (merged series.Refusals) {
	if len(lists) == 1 {
		return lists[0]
	}
	var all []series.Refusal
	rows := map[string]int{} // by series; len(b.Rows): it was not looked for any further
	for _, list := range lists {
		for _, r := range list.All() {
			all = append(all, r)
			rows[r.Series] = len(b.Rows)
		}
	}
	for i, missing := 0, len(rows); i < len(b.Rows) && missing > 1; i++ {
		text := b.Labels(i).String()
		if rows[text] > i {
			rows[text] = i
			missing--
		}
	}
	stage := func(r series.Refusal) int {
		switch r.Reason {
		case series.ReasonTooOld, series.ReasonTooFarAhead, series.ReasonDownsampled:
			return 0
		case series.ReasonDuplicate:
			return 2
		default:
			return 1
		}
	}
	slices.SortStableFunc(all, func(x, y series.Refusal) int { return cmp.Or(stage(x)-stage(y), rows[x.Series]-rows[y.Series]) })
	for _, r := range all {
		merged.Put(r)
	}
	return merged
}
