package index

import (
	"slices"

	"github.com/varve-db/varve/series"
)

// Walk goes through the series of one request in the order in which they are
// named, and recognizes those that followed one another in an earlier one. What
// it returns is marked as seen in its epoch: while that epoch is in memory, the
// series keep their references.
//
// A Walk is for one goroutine. It holds the table's lock from one call to the
// next, for some calls: whoever is through calls Rest.
type Walk struct {
	table   *Table
	tenant  series.TenantID
	epoch   uint32
	last    Ref
	calls   int // since the lock was taken, which is held if it is not 0
	removed int // pairs when symbols were compared last
	// spelling is how last was spelled, nil if that is not known. It is a part of
	// the request.
	spelling []byte
	// strangers says that the last FindAll met only new series, so that Find need not look again.
	strangers bool
}

// walkRun is how many calls hold the table's lock in one go.
const walkRun = 256

// Walk begins a walk through the series of tenant.
func (t *Table) Walk(tenant series.TenantID, epoch uint32) Walk {
	return Walk{table: t, tenant: tenant, epoch: epoch}
}

// Match returns the number of the series that is expected next if raw begins with
// its labels, and how long they are; otherwise 0.
func (w *Walk) Match(raw []byte) (number uint32, length int) {
	if w.last == 0 {
		return 0, 0
	}
	w.hold()
	t, from := w.table, w.table.entry(w.last)
	l := from.link()
	ref := l.next()
	if ref == 0 {
		return 0, 0
	}
	e := t.entry(ref)
	if !e.live || e.tenant != w.tenant {
		return 0, 0
	}
	if step := l.step(); step != 0 && step != stepRefused && w.spelling != nil {
		length = stepFrom(t.steps.get(step), w.spelling, raw)
	} else if length = t.spelled(e, raw); length > 0 && step == 0 && w.spelling != nil {
		from.learn(l, t.steps.learn(w.spelling, raw[:length]))
	}
	if length == 0 {
		return 0, 0
	}
	e.see(w.epoch)
	w.last, w.spelling = ref, raw[:length]
	return uint32(ref), length
}

// MatchSymbols is Match for labels that refer to symbols. Each symbol is compared
// once with the label that it is the value of, unless it is one of several.
func (w *Walk) MatchSymbols(refs []uint32, symbols *series.Symbols) (number uint32) {
	if w.last == 0 {
		return 0
	}
	w.hold()
	t := w.table
	ref := t.entry(w.last).link().next()
	if ref == 0 {
		return 0
	}
	e := t.entry(ref)
	if !e.live || e.tenant != w.tenant || 2*int(e.count) != len(refs) {
		return 0
	}
	if len(symbols.Pairs) != len(symbols.Places) || w.removed != t.pairs.removed {
		symbols.Pairs = slices.Grow(symbols.Pairs[:0], len(symbols.Places))[:len(symbols.Places)]
		clear(symbols.Pairs)
		w.removed = t.pairs.removed
	}
	for i, id := range t.lists.get(e.labels, int(e.count)) {
		name, value := refs[2*i], refs[2*i+1]
		if int(name) >= len(symbols.Places) || int(value) >= len(symbols.Places) {
			return 0
		}
		pair := series.SymbolPair{Name: name, Pair: uint32(id) + 1}
		if symbols.Pairs[value] == pair {
			continue
		}
		if !isPair(t.pairs.segment(id), symbols.Text(name), symbols.Text(value)) {
			return 0
		}
		symbols.Pairs[value] = pair
		symbols.PairBytesMax = max(symbols.PairBytesMax, int(symbols.Places[name].Length+symbols.Places[value].Length))
	}
	e.see(w.epoch)
	w.last, w.spelling = ref, nil
	return uint32(ref)
}

// isPair reports whether segment is the label of that name and value.
func isPair(segment series.Labels, name, value []byte) bool {
	n, v, _, ok := segment.CutPair()
	return ok && string(n) == string(name) && string(v) == string(value)
}

// Find returns the number of the series with the labels ls, 0 if there is none.
func (w *Walk) Find(ls series.Labels) (number uint32) {
	if w.strangers {
		w.last, w.spelling = 0, nil
		return 0
	}
	w.hold()
	w.last, w.spelling = w.table.follow(w.last, w.tenant, w.epoch, ls), nil
	return uint32(w.last)
}

// AppendLabels appends the labels of a series that Match or Find returned.
func (w *Walk) AppendLabels(dst []byte, number uint32) series.Labels {
	w.hold()
	return w.table.appendLabelsLocked(dst, Ref(number))
}

// hold makes sure that the table is locked for reading.
func (w *Walk) hold() {
	if w.calls == walkRun {
		w.Rest()
	}
	if w.calls == 0 {
		w.table.mu.RLock()
	}
	w.calls++
}

// Rest gives back the table's lock.
func (w *Walk) Rest() {
	if w.calls > 0 {
		w.table.mu.RUnlock()
		w.calls = 0
	}
}

// A label as remote write 1.0 spells it, where the name is shorter than 128 bytes
// and the whole shorter than 16 KiB:
//
//	0x0A  length of the rest, as a varint of one or two bytes
//	0x0A  length of the name, u8   name
//	0x12  length of the value, as a varint   value
//
// A pair's segment has the same lengths and texts without what is between them.
const (
	spelledLabel = 0x0a
	spelledName  = 0x0a
	spelledValue = 0x12
	spelledExtra = 2 // bytes of a label's contents that its segment has not
)

// spelled returns how long the labels of e are at the start of raw, 0 if raw
// begins otherwise, or spells them in an unusual way.
func (t *Table) spelled(e *entry, raw []byte) int {
	at := 0
	for _, id := range t.lists.get(e.labels, int(e.count)) {
		segment := t.pairs.segment(id)
		length, begin := len(segment)+spelledExtra, at+2
		if length >= 0x80 {
			begin = at + 3
		}
		end := begin + length
		if len(raw) < end || raw[at] != spelledLabel {
			return 0
		}
		if length < 0x80 && raw[at+1] != byte(length) || length >= 0x80 && (raw[at+1] != byte(length)|0x80 || int(raw[at+2]) != length>>7) {
			return 0
		}
		name := 1 + int(segment[0]) // with its length, if that takes one byte
		if segment[0] >= 0x80 || length >= 1<<14 {
			return 0
		}
		label := raw[begin:end]
		if label[0] != spelledName || string(label[1:1+name]) != string(segment[:name]) ||
			label[1+name] != spelledValue || string(label[2+name:]) != string(segment[name:]) {
			return 0
		}
		at = end
	}
	return at
}
