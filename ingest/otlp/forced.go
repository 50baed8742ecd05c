package otlp

import (
	"bytes"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// Force gives labels to all series of the next requests, in place of any others of these names.
// A label with an empty value only removes. The names are not translated.
func (d *Decoder) Force(set []labels.Label) {
	d.resource.forced = nil
	for _, l := range set {
		d.resource.forced = append(d.resource.forced, label{padded(l.Name), []byte(l.Value)})
	}
}

// withForced lays the forced labels over base. Nothing may change base afterwards.
func (d *Decoder) withForced(base []baseLabel) []baseLabel {
	for _, l := range d.resource.forced {
		base = setBase(base, baseLabel{label: l})
	}
	return base
}

func (d *Decoder) isForced(name []byte) bool {
	return slices.ContainsFunc(d.resource.forced, func(l label) bool { return bytes.Equal(l.name, name) })
}
