package spans

import (
	"slices"

	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv/keyspace"
)

// doubtedMax bounds the rows that are remembered.
const doubtedMax = 1024

// doubts are about rows that the store reads without a fault, and a data model cannot use.
// Keeper.mu guards them.
type doubts struct {
	rows map[string]bool // that were doubted
	// shared has the families in which a row was as bad after its repair. All nodes then have
	// it, as after the loss of a store that the cluster began with. Repairs would never end.
	shared [256]bool
}

// doubt distrusts a row and asks for its repair, unless that cannot help.
func (k *Keeper) doubt(key []byte, cause error) (distrusted bool) {
	if len(key) == 0 {
		return false
	}
	s := strong.Span{Lower: slices.Clone(key), Upper: append(slices.Clone(key), 0)}
	if inMemory(s) || key[0] == keyspace.Revisions { // their rows refer to each other
		s = family(key[0])
	}
	spans, err := unit(s)
	if err != nil {
		return false
	}
	guard := k.o.Store.Guard()
	k.mu.Lock()
	defer k.mu.Unlock()
	switch d := &k.doubts; {
	case guard.Distrusts(s.Lower, s.Upper):
		return true
	case d.shared[key[0]]:
		return false
	case d.rows[string(key)] || len(d.rows) >= doubtedMax:
		d.shared[key[0]] = true
		k.o.Log.Error("a repair has not helped, so rows that cannot be used are skipped from now on", "holds", describe(s), "error", cause)
		return false
	}
	k.doubts.rows[string(key)] = true
	for _, one := range spans {
		guard.Distrust(one)
	}
	k.o.Damaged(s, false, cause.Error())
	return true
}
