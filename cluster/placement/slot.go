package placement

import (
	"bytes"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

const slotBits = 14

// Slots is the number of slots.
const Slots = 1 << slotBits

// Slot is a share of all series.
type Slot uint16

// Hasher finds the slots of one tenant's series. It reuses its memory, so it serves one goroutine.
//
// A slot is the top 14 bits of XXH3-64 over name, FF, value, FF of each label in name order. The
// seed is XXH3-64 of the tenant's name. Empty values, __name__, __type__, __unit__ and le are left
// out. So the buckets of a histogram and the metrics of one object share a shard, and so do all series
// that PromQL makes one when it drops their names. A Layout may leave out more. Stored data depends on all this.
type Hasher struct {
	seed   uint64
	layout Layout
	text   []byte
	chosen []byte // the part of a text that layout.By names
}

// NewHasher returns the hasher of a tenant that is split by all its labels.
func NewHasher(tenant string) *Hasher { return new(Map).Hasher(tenant) }

// Hasher returns the hasher of a tenant.
func (m *Map) Hasher(tenant string) *Hasher {
	h := new(Hasher)
	h.Reset(tenant, m.Layout(tenant))
	return h
}

// Reset makes h the hasher of a tenant.
func (h *Hasher) Reset(tenant string, l Layout) {
	h.layout = l
	h.seed = xxh3.HashString(tenant)
	h.text = h.text[:0]
}

// Encoded returns the slot of a stored label set.
func (h *Hasher) Encoded(ls series.Labels) Slot {
	for len(ls) > 0 {
		name, value, rest, ok := ls.CutPair()
		if !ok {
			break
		}
		h.Add(name, value)
		ls = rest
	}
	return h.Sum()
}

// Labels returns the slot of a label set.
func (h *Hasher) Labels(ls labels.Labels) Slot {
	ls.Range(func(l labels.Label) { h.text = appendLabel(h.text, l.Name, l.Value) })
	return h.Sum()
}

// Add takes the next label of a series. The names have to ascend.
func (h *Hasher) Add(name, value []byte) { h.text = appendLabel(h.text, name, value) }

// Sum returns the slot of the labels that Add took, and forgets them.
func (h *Hasher) Sum() Slot {
	slot := h.Text(h.text)
	h.text = h.text[:0]
	return slot
}

// Separator ends each name and each value in the text that is hashed.
const Separator = 0xff

// Text returns the slot of labels that the caller has joined as Add does.
func (h *Hasher) Text(text []byte) Slot {
	if h.layout.Whole {
		return slotOf(h.seed)
	}
	if len(h.layout.By) > 0 {
		text = h.choose(text)
	}
	return slotOf(xxh3.HashSeed(text, h.seed))
}

func slotOf(hash uint64) Slot { return Slot(hash >> (64 - slotBits)) }

// choose returns the labels of a text that the layout names, or the text if it lacks one.
func (h *Hasher) choose(text []byte) []byte {
	h.chosen = h.chosen[:0]
	rest := text
	for by := h.layout.By; len(by) > 0; {
		if len(rest) == 0 {
			return text
		}
		var name, value []byte
		name, rest, _ = bytes.Cut(rest, []byte{Separator})
		value, rest, _ = bytes.Cut(rest, []byte{Separator})
		if string(name) == by[0] {
			h.chosen = appendLabel(h.chosen, name, value)
			by = by[1:]
		}
	}
	return h.chosen
}

// Hashes reports whether a label counts for the slot, unless its value is empty.
func Hashes[T string | []byte](name T) bool {
	switch string(name) {
	case model.MetricNameLabel, model.MetricTypeLabel, model.MetricUnitLabel, model.BucketLabel:
		return false
	}
	return true
}

func appendLabel[T string | []byte](dst []byte, name, value T) []byte {
	if len(value) == 0 || !Hashes(name) {
		return dst
	}
	dst = append(append(dst, name...), Separator)
	return append(append(dst, value...), Separator)
}
