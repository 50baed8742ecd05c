package index

import (
	"strings"
	"sync"

	"github.com/varve-db/varve/internal/memory"
)

const (
	// memoBytesMax bounds the memo. Beyond it, random results make room.
	memoBytesMax = 16 << 20
	// memoShare is the part of a budget that the memo may take at most. Requests cannot drive it out.
	memoShare = 16
	// memoOverhead is about what a result takes besides its contents.
	memoOverhead = 256
)

// memo keeps results of snapshots, so that later ones look only at what came since. The results
// are immutable. A sweep that frees references and pairs clears the memo. Under its lock
// only that of the budget is taken.
type memo struct {
	mu      sync.Mutex
	kept    map[memoKey]memoResult
	bytes   int
	use     *memory.Use     // nil: nothing is charged
	account *memory.Account // of use
}

type memoKey struct {
	kind   memoKind
	number uint32
	name   string
	text   string
}

type memoKind uint8

const (
	memoNames       memoKind = iota // *nameHint, by the number of a pair
	memoAccepted                    // *accepted, by a matcher's type, name and text
	memoFirstValues                 // *firstValues, by name
	memoFirstSeries                 // *firstSeries, by the number of a tenant and the text of matchers
)

type memoResult struct {
	value any
	bytes int
}

// get returns nil if no result is kept.
func (m *memo) get(key memoKey) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.kept[key].value
}

// put keeps a result in place of the one that key has, unless it is too large or the budget has
// no room for it.
func (m *memo) put(key memoKey, value any, bytes int) {
	bytes += memoOverhead + len(key.name) + len(key.text)
	key.name = strings.Clone(key.name) // they may be parts of a long query
	key.text = strings.Clone(key.text)
	m.mu.Lock()
	defer m.mu.Unlock()
	most := int(min(memoBytesMax, m.use.Limit()/memoShare))
	if bytes > most/4 {
		return
	}
	m.dropLocked(key)
	for other := range m.kept {
		if m.bytes+bytes <= most {
			break
		}
		m.dropLocked(other)
	}
	if m.account.Try(int64(bytes)) != nil {
		return
	}
	if m.kept == nil {
		m.kept = map[memoKey]memoResult{}
	}
	m.kept[key] = memoResult{value, bytes}
	m.bytes += bytes
}

func (m *memo) dropLocked(key memoKey) {
	bytes := m.kept[key].bytes
	m.bytes -= bytes
	m.account.Give(int64(bytes))
	delete(m.kept, key)
}

func (m *memo) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clearLocked()
}

func (m *memo) clearLocked() {
	m.kept = nil
	m.bytes = 0
	m.account.Close()
	m.account = m.use.Lasting()
}

// ChargeTo forgets the results that the table keeps for queries, and charges later ones to use.
// With nil it charges nothing.
func (t *Table) ChargeTo(use *memory.Use) {
	m := &t.reads.memo
	m.mu.Lock()
	defer m.mu.Unlock()
	m.use = use
	m.clearLocked()
}
