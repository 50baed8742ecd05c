package index

import (
	"strings"

	"github.com/varve-db/varve/internal/memory"
)

// memoBytesMax bounds the memo.
const memoBytesMax = 16 << 20

// memo keeps results of snapshots, so that later ones look only at what came since. A sweep
// that frees references and pairs clears the memo.
type memo struct{ *memory.Cache[memoKey, any] }

type memoKey struct {
	kind   memoKind
	number uint32
	name   string
	text   string
}

type memoKind uint8

const (
	memoNames       memoKind = iota // *nameHint, by the number of a pair, a label and the tenant
	memoAccepted                    // *accepted, by a matcher's type, name and text
	memoFirstValues                 // *firstValues, by name
	memoFirstSeries                 // *firstSeries, by the number of a tenant and the text of matchers
)

func newMemo() memo { return memo{memory.NewCache[memoKey, any](memoBytesMax)} }

// put keeps a result in place of the one that key has, if there is room.
func (m memo) put(key memoKey, value any, bytes int) {
	key.name = strings.Clone(key.name) // they may be parts of a long query
	key.text = strings.Clone(key.text)
	m.Put(key, value, bytes+len(key.name)+len(key.text))
}

// ChargeTo forgets the results that the table keeps for queries, and charges later ones to use.
// With nil it charges nothing.
func (t *Table) ChargeTo(use *memory.Use) { t.reads.memo.ChargeTo(use) }
