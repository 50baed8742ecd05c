package otlp

import (
	"slices"
	"strings"

	"github.com/varve-db/varve/series"
)

// Mixture is a series that several resources write.
type Mixture struct {
	Metric, Job string
	// Attributes name the resource attributes that differ, in order. Equal resources of several senders have none.
	Attributes []string
	// Remedy is a sentence without its full stop.
	Remedy string
	// Counter says that the series has false counter resets. At is the time of its sample, in milliseconds.
	Counter bool
	At      int64
}

// traits are the attributes of a resource in short: for each a hash of two bytes, and its key behind one byte of length.
type traits string

const (
	traitsBytesMax = 1 << 10
	traitKeyMax    = 100
	traitHeadBytes = 3
)

func traitsOf(attributes []attribute) traits {
	var room [traitsBytesMax]byte
	all := room[:0]
	for _, a := range attributes {
		key := a.key[:min(len(a.key), traitKeyMax)]
		if len(all)+traitHeadBytes+len(key) > traitsBytesMax {
			return "" // The rest of a list would seem to differ in another order.
		}
		hash := a.hash()
		all = append(append(all, byte(hash), byte(hash>>8), byte(len(key))), key...)
	}
	return traits(all)
}

func (t traits) split() (all []string) {
	for len(t) > 0 {
		n := traitHeadBytes + int(t[traitHeadBytes-1])
		all = append(all, string(t[:n]))
		t = t[n:]
	}
	return all
}

// differing returns the sorted keys that only one side has, or that have different values.
func (t traits) differing(other traits) (keys []string) {
	own, others := t.split(), other.split()
	for _, trait := range slices.Concat(own, others) {
		if !slices.Contains(own, trait) || !slices.Contains(others, trait) {
			keys = append(keys, strings.ToValidUTF8(trait[traitHeadBytes:], "?"))
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// mixture describes a series with the samples p and peer, and says what would separate their sources.
func (d *Decoder) mixture(ls series.Labels, p, peer sourced, counter bool) Mixture {
	m := Mixture{Metric: string(ls.Get(series.MetricName)), Job: string(ls.Get("job")), Counter: counter, At: p.at}
	m.Attributes = p.traits.differing(peer.traits)
	advised := d.options
	advised.SeparateResources = true
	separating := slices.DeleteFunc(slices.Clone(m.Attributes), func(key string) bool {
		return !advised.promotes(key, m.Job != "") || d.options.promotes(key, m.Job != "")
	})
	switch {
	case len(separating) > 0: // The others, such as addresses and command lines, would only hide these.
		m.Attributes = separating
		m.Remedy = "Set otlp.separate-resources"
	case p.resource != peer.resource:
		m.Remedy = "Add an attribute that differs to otlp.promote-resource-attributes, since otlp.separate-resources makes no label of it"
	case p.scope != peer.scope && !d.options.ScopeLabels:
		m.Remedy = "The resources are equal, and their instrumentation scopes differ. Set otlp.promote-scope"
	default:
		m.Remedy = "The resources are equal. Give each sender its own service.instance.id, or its own host.name and set otlp.separate-resources. " +
			"For the workers of one server, send deltas and set otlp.convert-deltas"
	}
	return m
}
