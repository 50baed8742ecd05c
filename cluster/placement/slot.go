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
	if h.layout.Whole || h.choose(func(name string) { h.text = appendLabel(h.text, name, ls.Get(name)) }) {
		return h.sum()
	}
	for len(ls) > 0 {
		name, value, rest, ok := ls.CutPair()
		if !ok {
			break
		}
		h.text = appendLabel(h.text, name, value)
		ls = rest
	}
	return h.sum()
}

// Labels returns the slot of a label set.
func (h *Hasher) Labels(ls labels.Labels) Slot {
	if h.layout.Whole || h.choose(func(name string) { h.text = appendLabel(h.text, name, ls.Get(name)) }) {
		return h.sum()
	}
	ls.Range(func(l labels.Label) { h.text = appendLabel(h.text, l.Name, l.Value) })
	return h.sum()
}

// Separator ends each name and each value in the text that is hashed.
const Separator = 0xff

// Text returns the slot of labels that the caller has joined. They are valid UTF-8, so none has a Separator.
func (h *Hasher) Text(text []byte) Slot {
	if !h.layout.Whole && len(h.layout.By) == 0 { // Remote write comes here for each sample.
		return slotOf(xxh3.HashSeed(text, h.seed))
	}
	if h.choose(func(name string) { h.text = appendLabel(h.text, name, valueIn(text, name)) }) {
		return h.sum()
	}
	return h.Key(text)
}

// Key returns the tenant's slot for any bytes.
func (h *Hasher) Key(key []byte) Slot {
	if h.layout.Whole {
		return slotOf(h.seed)
	}
	return slotOf(xxh3.HashSeed(key, h.seed))
}

func slotOf(hash uint64) Slot { return Slot(hash >> (64 - slotBits)) }

// sum returns the slot of h.text, and forgets that.
func (h *Hasher) sum() Slot {
	slot := h.Key(h.text)
	h.text = h.text[:0]
	return slot
}

// choose has add append each label of Layout.By to h.text. It reports whether the series has them all.
func (h *Hasher) choose(add func(name string)) bool {
	for _, name := range h.layout.By {
		before := len(h.text)
		add(name)
		if len(h.text) == before {
			h.text = h.text[:0]
			return false
		}
	}
	return len(h.layout.By) > 0
}

// valueIn returns the value of a label in joined labels, or nil.
func valueIn(text []byte, wanted string) []byte {
	for len(text) > 0 {
		var name, value []byte
		name, text, _ = bytes.Cut(text, []byte{Separator})
		value, text, _ = bytes.Cut(text, []byte{Separator})
		if string(name) == wanted {
			return value
		}
	}
	return nil
}

// Hashes reports whether a label counts for the slot, unless its value is empty.
func Hashes[T string | []byte](name T) bool {
	switch string(name) {
	case model.MetricNameLabel, model.MetricTypeLabel, model.MetricUnitLabel, model.BucketLabel:
		return false
	}
	return true
}

func appendLabel[N, V string | []byte](dst []byte, name N, value V) []byte {
	if len(value) == 0 || !Hashes(name) {
		return dst
	}
	dst = append(append(dst, name...), Separator)
	return append(append(dst, value...), Separator)
}
