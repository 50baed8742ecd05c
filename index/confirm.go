package index

import "github.com/varve-db/varve/series"

// Tenant returns the tenant whose series the numbers stand for.
func (w *Walk) Tenant() series.TenantID { return w.tenant }

// Epoch returns the epoch in which the walk marks series as seen. A number that any walk of this epoch has
// returned or confirmed stays valid for all its walks.
func (w *Walk) Epoch() uint32 { return w.epoch }

// Freed is Table.Freed. A caller that keeps numbers from one walk to the next keeps
// this count with them.
func (w *Walk) Freed() uint64 { return w.table.Freed() }

// Confirm reports whether a number still stands for the series for which an earlier
// walk returned it. freed is what Freed said during that walk.
func (w *Walk) Confirm(number uint32, freed uint64) bool {
	w.hold()
	if w.table.Freed() != freed {
		return false
	}
	e := w.table.entry(Ref(number))
	if !e.live {
		return false
	}
	e.see(w.epoch)
	return true
}
