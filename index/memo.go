package index

import (
	"strings"
	"sync"
)

const (
	// memoBytesMax bounds the memo. Beyond it, random results make room.
	memoBytesMax = 16 << 20
	// memoOverhead is about what a result takes besides its contents.
	memoOverhead = 256
)

// memo keeps results of snapshots, so that later ones look only at what came since. The results
// are immutable. A sweep that frees references and pairs clears the memo. Its lock is a leaf.
type memo struct {
	mu    sync.Mutex
	kept  map[memoKey]memoResult
	bytes int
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

// put keeps a result in place of the one that key has, unless it is too large.
func (m *memo) put(key memoKey, value any, bytes int) {
	if bytes += memoOverhead + len(key.name) + len(key.text); bytes > memoBytesMax/4 {
		return
	}
	key.name = strings.Clone(key.name) // they may be parts of a long query
	key.text = strings.Clone(key.text)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropLocked(key)
	for other := range m.kept {
		if m.bytes+bytes <= memoBytesMax {
			break
		}
		m.dropLocked(other)
	}
	if m.kept == nil {
		m.kept = map[memoKey]memoResult{}
	}
	m.kept[key] = memoResult{value, bytes}
	m.bytes += bytes
}

func (m *memo) dropLocked(key memoKey) {
	m.bytes -= m.kept[key].bytes
	delete(m.kept, key)
}

func (m *memo) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kept = nil
	m.bytes = 0
}
