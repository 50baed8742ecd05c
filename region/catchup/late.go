package catchup

import (
	"cmp"

	"github.com/varve-db/varve/gap"
)

// delay is what a term knows of a cut that lasts.
type delay struct {
	have int64 // at its beginning
	late bool  // The peer has written samples since, which came late or not through its queue.
}

// judgeCuts tells the Keeper whether the cuts that end have held up samples. A peer that was down has written none.
// The caller publishes next afterwards.
func (t *term) judgeCuts(next []gap.Gap) {
	before := t.lookout.delays
	t.lookout.delays = map[flow]delay{}
	for _, g := range next {
		f := flow{g.Source, g.Tenant}
		d := cmp.Or(before[f], delay{have: t.arrive(f, 0, 0).have})
		t.lookout.delays[f], _ = t.delayOf(f, d)
	}
	for _, g := range t.o.Gaps.Board().List().All() {
		f := flow{g.Source, g.Tenant}
		if _, lasts := t.lookout.delays[f]; g.Cause == gap.Cut && g.Max == gap.Open && !lasts {
			d, known := t.delayOf(f, cmp.Or(before[f], delay{have: g.Min + lateMax})) // An earlier term may have opened it.
			t.o.Gaps.Judge(&g, d.late || !known || !g.Quiet)
		}
	}
}

// delayOf adds the peer's last hello to a delay. Release 0.3.0 does not tell of late samples.
func (t *term) delayOf(f flow, d delay) (_ delay, known bool) {
	p, ok := t.o.Delivered(f.peer, f.tenant)
	d.late = d.late || ok && max(p.Delayed, p.Since) > d.have
	return d, ok && p.Delayed != 0
}
