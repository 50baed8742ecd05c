package remotewrite

import (
	"slices"

	"github.com/varve-db/varve/series"
)

// groupNamesBytesMax bounds the names that a Divider keeps between requests.
const groupNamesBytesMax = 4 << 20

// groupNames spares the allocations for groups that come again. An exporter's label may give each series a group.
type groupNames struct {
	byKey map[string]groupName
	bytes int
}

type groupName struct{ key, pair, replica string }

// name returns the name of the group that values and key stand for.
func (d *Divider) name() groupName {
	if name, ok := d.named.byKey[string(d.key)]; ok {
		return name
	}
	name := groupName{string(d.key), d.pairName(), string(d.values[0])}
	if d.named.byKey == nil || d.named.bytes > groupNamesBytesMax {
		d.named = groupNames{byKey: map[string]groupName{}}
	}
	const entryBytes = 128
	d.named.byKey[name.key] = name
	d.named.bytes += entryBytes + len(name.key) + len(name.pair) + len(name.replica)
	return name
}

// Carrying reports for each group of the last Divide whether it has a series of a metric.
func (d *Divider) Carrying(metric string) []bool {
	found := make([]bool, len(d.groups))
	named := func(p series.Place) bool { return string(textAt(d.body, p)) == metric }
	if d.version == 2 && !slices.ContainsFunc(d.symbols.symbols.Places, named) {
		return found
	}
	for i := range d.fields {
		if f := &d.fields[i]; !found[f.group] && d.groups[f.group].Replica != "" {
			found[f.group] = string(d.metricOf(f)) == metric
		}
	}
	return found
}

// metricOf returns the metric name of a series that Divide has read.
func (d *Divider) metricOf(f *field) []byte {
	b := d.body[:f.end]
	if d.version == 2 {
		symbols := &d.symbols.symbols
		refs, _ := d.symbols.collectRefs(b, int(f.from), func([]byte) {})
		for ; len(refs) >= 2 && uint64(max(refs[0], refs[1])) < uint64(len(symbols.Places)); refs = refs[2:] {
			if string(symbols.Text(refs[0])) == series.MetricName {
				return symbols.Text(refs[1])
			}
		}
		return nil
	}
	const usual = "\x0a\x08" + series.MetricName + "\x12" // The name comes first, and a short value follows.
	if end, at := shortFieldEnd(b, int(f.from), tagLabelV1), int(f.from)+2+len(usual); at < end &&
		string(b[at-len(usual):at]) == usual && at+1+int(b[at]) == end {
		return b[at+1 : end]
	}
	for i := int(f.from); i >= 0 && i < len(b); {
		t, at := readTag(b, i)
		if t == tagLabelV1 {
			from, end := span(b, at)
			if name, text, _ := pairOf(b[:end], from); string(name) == series.MetricName {
				return text
			}
		}
		i = skip(b, at, t)
	}
	return nil
}

// Merge joins the groups of the last Divide that have the same pair and replica, after the caller has
// changed their pairs. It returns the groups that Extract numbers from then on.
func (d *Divider) Merge() []Group {
	to := make([]uint32, len(d.groups))
	byName := map[[2]string]uint32{}
	merged := d.groups[:0]
	for i, g := range d.groups {
		name := [2]string{g.Pair, g.Replica}
		n, found := byName[name]
		if found {
			merged[n].Samples += g.Samples
			merged[n].Histograms += g.Histograms
			merged[n].Exemplars += g.Exemplars
			merged[n].cover(g.Oldest, g.Newest)
		} else {
			n = uint32(len(merged))
			byName[name] = n
			merged = append(merged, g)
		}
		to[i] = n
	}
	for i := range d.fields {
		d.fields[i].group = to[d.fields[i].group]
	}
	d.groups = merged
	return merged
}
