package otlp

import (
	"bytes"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// Force gives labels to all series of the next requests, in place of any others of these names.
// A label with an empty value only removes. The names are not translated.
// Unless tell is nil, it gets each row in which labels were replaced, with a hash of those. It gets no rows of deltas.
func (d *Decoder) Force(set []labels.Label, tell func(b *series.Batch, row int, replaced uint64)) {
	d.replaced.tell = tell
	var all forced
	var text []byte
	for _, l := range set {
		one := label{padded(l.Name), []byte(l.Value)}
		all.labels = append(all.labels, one)
		text = appendText(appendText(text, one.name), one.value)
	}
	all.text, all.hash = string(text), xxh3.Hash(text)
	d.resource.forced = all
}

// forced is the labels on all series of a request.
type forced struct {
	labels []label
	text   string // labels, encoded
	hash   uint64 // of text
}

// withForced lays the forced labels over base. Nothing may change base afterwards.
func (d *Decoder) withForced(base []baseLabel) []baseLabel {
	for _, l := range d.resource.forced.labels {
		base = setBase(base, baseLabel{label: l})
	}
	return base
}

func (d *Decoder) isForced(name []byte) bool {
	return slices.ContainsFunc(d.resource.forced.labels, func(l label) bool { return bytes.Equal(l.name, name) })
}

// replaced has the sums of hashIfForced over the sender's labels.
type replaced struct {
	ofScope, ofPoint uint64
	tell             func(b *series.Batch, row int, replaced uint64)
}

func (d *Decoder) hashIfForced(l label) uint64 {
	if len(l.value) == 0 || !d.isForced(l.name) {
		return 0
	}
	return xxh3.HashSeed(l.value, xxh3.Hash(l.name))
}

// hashForced returns the sum of hashIfForced over base.
func (d *Decoder) hashForced(base []baseLabel) (sum uint64) {
	for _, l := range base {
		sum += d.hashIfForced(l.label)
	}
	return sum
}

// tellReplaced passes on the rows of a point, which begin at row.
func (d *Decoder) tellReplaced(row int, hash uint64) {
	if hash == 0 || d.replaced.tell == nil || d.deltas.metric {
		return
	}
	for ; row < len(d.dst.Rows); row++ {
		d.replaced.tell(d.dst, row, hash)
	}
}
