package rows

import (
	"bytes"

	"github.com/varve-db/varve/model/memory/effect"
)

// Estimated bytes that a Fold needs beside the names and values.
const (
	changeOverhead = 128
	cellOverhead   = 96
)

// Fold reduces a run of effects to the last state of each key and cell.
type Fold struct {
	layout
	changes  map[string]*change
	strings  stringRows        // keys without a change
	meta     map[string][]byte // nil values are removals
	keyCount int64             // negative while unchanged
	flushed  bool
	size     int
	sequence int // of the last cell added
	skipped  []string
}

// change is what happened to one key.
type change struct {
	expires int64
	body    []byte // the string if replaced, else encoded PatchString effects
	cells   map[string]*cell
	kind    effect.Type

	replaced      bool // the stored value no longer matters
	removed       bool // implies replaced
	wasCollection bool // the stored value may have cell rows, which must go
	newExpiry     bool
}

type cell struct {
	name    string
	value   []byte
	added   int  // keeps the order of a small hash; 0 for a cell that stays in its place
	stored  bool // the rows have it
	removed bool
}

// NewFold returns an empty Fold for the rows below prefix.
func NewFold(prefix []byte) *Fold {
	f := &Fold{layout: layout{prefix: bytes.Clone(prefix)}}
	f.Reset()
	return f
}

// NewOrderedFold returns a Fold whose heads lie in the order of their keys.
func NewOrderedFold(prefix []byte) *Fold {
	f := NewFold(prefix)
	f.ordered = true
	return f
}

// Reset forgets all effects.
func (f *Fold) Reset() {
	*f = Fold{layout: f.layout, changes: map[string]*change{}, meta: map[string][]byte{}, keyCount: -1}
}

// Size estimates the bytes that the Fold holds. It is 0 only if there is nothing to write.
func (f *Fold) Size() int { return f.size }

// Add takes the effects that follow those added before. It copies what it keeps.
func (f *Fold) Add(effects []byte) error {
	r := effect.NewReader(effects)
	for r.Next() {
		switch r.Op {
		case effect.Flush:
			f.changes, f.strings, f.flushed = map[string]*change{}, stringRows{}, true
			f.size += changeOverhead
		case effect.SetKeyCount:
			f.keyCount, f.size = r.Number, max(f.size, 1)
		case effect.SetMeta, effect.RemoveMeta:
			f.meta[string(r.Cell)] = bytes.Clone(r.Value)
			f.size += cellOverhead + len(r.Cell) + len(r.Value)
		default:
			f.addToKey(&r.Effect)
		}
	}
	return r.Err()
}

func (f *Fold) addToKey(e *effect.Effect) {
	c := f.changes[string(e.Key)]
	if c == nil {
		if f.addString(e) {
			return
		}
		c = f.newChange(e.Key)
		f.changes[string(e.Key)] = c
		f.size += changeOverhead + len(e.Key)
	}
	f.size -= cap(c.body)
	if e.Op == effect.SetString && cap(c.body) > 2*len(e.Value)+smallStringBytesMax {
		c.body = nil // too large to reuse
	}
	switch e.Op {
	case effect.SetString:
		f.replace(c, effect.String)
		c.expires, c.body = e.Number, append(c.body, e.Value...)
	case effect.CreateCollection:
		f.replace(c, effect.Type(e.Number))
	case effect.RemoveString, effect.RemoveCollection:
		c.wasCollection = c.wasCollection || e.Op == effect.RemoveCollection && !c.replaced
		f.replace(c, effect.String)
		c.removed, c.body = true, nil
	case effect.SetExpiry:
		c.expires, c.newExpiry = e.Number, true
	case effect.PatchString:
		if c.replaced {
			c.body = patch(c.body, e)
		} else {
			var w effect.Writer
			w.Append(e.Op, nil, e.Number, nil, e.Value)
			c.body = append(c.body, w.Take()...)
		}
	default:
		f.addToCell(c, e)
	}
	f.size += cap(c.body)
}

func (f *Fold) replace(c *change, kind effect.Type) {
	if c.cells != nil {
		for _, old := range c.cells {
			f.size -= old.size()
		}
	}
	*c = change{kind: kind, replaced: true, body: c.body[:0], wasCollection: c.wasCollection}
}

func (f *Fold) addToCell(c *change, e *effect.Effect) {
	target := c.cells[string(e.Cell)]
	if target != nil {
		f.size -= target.size()
	} else {
		if c.cells == nil {
			c.cells = map[string]*cell{}
		}
		target = &cell{name: string(e.Cell), stored: e.Op != effect.AddCell}
		c.cells[target.name] = target
	}
	target.value, target.removed = append(target.value[:0], e.Value...), e.Op == effect.RemoveCell
	if target.removed && !target.stored {
		delete(c.cells, target.name) // a job that came and went costs no row
		return
	}
	if e.Op == effect.AddCell {
		f.sequence++
		target.added = f.sequence
	}
	f.size += target.size()
}

func (c *cell) size() int { return cellOverhead + len(c.name) + cap(c.value) }

func patch(value []byte, e *effect.Effect) []byte {
	if missing := int(e.Number) + len(e.Value) - len(value); missing > 0 {
		value = append(value, make([]byte, missing)...)
	}
	copy(value[e.Number:], e.Value)
	return value
}
