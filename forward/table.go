package forward

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/wal"
)

const (
	// chunkBytes is the size of the pieces in which a table keeps encoded labels.
	chunkBytes = 1 << 20
	word       = 4
)

// Mimir and Cortex judge a request by these labels of its first series, and discard that of a standby whole.
const (
	clusterLabel = "cluster"
	replicaLabel = "__replica__"
)

// known is a series of the epoch, after external labels and relabelling.
type known struct {
	// The labels lie in table.chunks. For remote write 1.0 they are the fields of a TimeSeries. For 2.0
	// they are u32 each, little-endian: the index of its description, and the symbols of the labels.
	chunk, at, size uint32
	hash            uint32
	tenant          series.TenantID
	// replica numbers the sender of an HA pair that its labels name; 0: they name none.
	replica uint32
	// newest is the highest timestamp of its items.
	newest int64
	// record is the last one with an item of the series, and last that item's index.
	record, last        uint32
	registered, dropped bool
	// inFile says that chunk, at and size are of its series.Labels in the overflow.
	inFile bool
}

// table has the series of one epoch by the log's references. Its memory ends with the epoch.
type table struct {
	external map[string]string
	rules    []*relabel.Config
	second   bool // It encodes for remote write 2.0.
	region   bool // The destination is another region.
	metadata func(series.TenantID, string, int) []series.Metadata

	pages   []*[index.PageRefs]known
	chunks  [][]byte
	records uint32 // that were registered; it never falls
	// replicas has the numbers of known.replica, by the values of clusterLabel and replicaLabel.
	replicas map[[2]string]uint32
	senders  [][2]string // the keys of replicas, by their number less one

	symbols      []string
	numbers      map[string]uint32
	described    map[metric]uint32 // indexes descriptions
	descriptions []description

	bytes    int64
	overflow overflow

	scratch labels.ScratchBuilder
	builder *labels.Builder
	final   series.Labels
	encoded []byte
}

type metric struct {
	tenant series.TenantID
	name   uint32 // a symbol
}

// description has the type of a metric's family, and the symbols of its help and its unit.
type description struct{ kind, help, unit uint32 }

func (t *table) open(s *Settings, d Destination, o *Options) {
	t.region = d.peer() != ""
	if !t.region {
		t.external = s.ExternalLabels
	}
	t.rules = d.config.WriteRelabelConfigs
	t.second = d.second()
	t.metadata = o.Metadata
	t.overflow = overflow{pool: o.Pool, holder: o.Pool.Pinned("forwarding"), create: o.CreateFile}
	t.builder = labels.NewBuilder(labels.EmptyLabels())
}

func (t *table) reset() {
	t.overflow.reset()
	t.bytes = 0
	t.pages = nil
	t.chunks = nil
	t.replicas = map[[2]string]uint32{}
	t.senders = nil
	t.symbols = []string{""}
	t.numbers = map[string]uint32{"": 0}
	t.described = map[metric]uint32{}
	t.descriptions = nil
}

// find returns nil if the epoch has not registered the reference.
func (t *table) find(ref index.Ref) *known {
	if page := int(ref / index.PageRefs); page < len(t.pages) && t.pages[page] != nil {
		if s := &t.pages[page][ref%index.PageRefs]; s.registered {
			return s
		}
	}
	return nil
}

func (t *table) labels(s *known) []byte { return t.chunks[s.chunk][s.at : s.at+s.size] }

// register begins a record, and encodes the series that it brings.
func (t *table) register(record *wal.Record) {
	defer t.charge()
	t.records++
	for _, g := range record.Registrations {
		if t.find(g.Ref) != nil { // Concurrent writes may both bring it.
			continue
		}
		page := int(g.Ref / index.PageRefs)
		if page >= len(t.pages) {
			t.pages = append(t.pages, make([]*[index.PageRefs]known, page+1-len(t.pages))...)
		}
		if t.pages[page] == nil {
			t.pages[page] = new([index.PageRefs]known)
			t.growForEpoch(pageBytes)
		}
		s := &t.pages[page][g.Ref%index.PageRefs]
		*s = known{tenant: record.Tenant, newest: math.MinInt64, registered: true}
		ls := t.relabel(g.Labels)
		if s.dropped = g.Aside || len(ls) == 0; !s.dropped {
			s.hash = uint32(xxh3.Hash(ls))
			s.replica = t.replica(ls)
			t.keep(s, ls)
		}
	}
}

func (t *table) replica(ls series.Labels) uint32 {
	replica := ls.Get(replicaLabel)
	if len(replica) == 0 {
		return 0
	}
	key := [2]string{string(ls.Get(clusterLabel)), string(replica)}
	if t.replicas[key] == 0 {
		t.replicas[key] = uint32(len(t.replicas)) + 1
		t.senders = append(t.senders, key)
		t.growForEpoch(int64(2*symbolBytes + len(key[0]) + len(key[1])))
	}
	return t.replicas[key]
}

// judgesSilence reports whether a metric holds this server's judgement of its agents. To a destination this server is
// an agent itself, so the destination must judge on its own (ADR 0163).
func judgesSilence(name []byte) bool {
	switch string(name) {
	case "varve_scraped_target", "builtin:host_silent":
		return true
	case "builtin:target_removed": // A host that is retired here is retired there too.
		return false
	}
	return bytes.HasPrefix(name, []byte("builtin:target_")) || bytes.HasPrefix(name, []byte("builtin:collector_"))
}

// judgesKubernetes reports whether a metric is a recording of rules.kubernetes-alerts. A destination records its own.
func judgesKubernetes(name []byte) bool { return bytes.HasPrefix(name, []byte("builtin:kubernetes_")) }

// relabel adds the external labels that a series lacks, and applies the rules. A dropped series has no labels.
func (t *table) relabel(ls series.Labels) series.Labels {
	if name := ls.Get(series.MetricName); !t.region && (judgesSilence(name) || judgesKubernetes(name)) {
		return nil
	}
	if len(t.external) == 0 && len(t.rules) == 0 {
		return ls
	}
	decoded, err := ls.Decode(&t.scratch)
	if err != nil {
		return nil // The record's decoder has checked them.
	}
	t.builder.Reset(decoded)
	for name, value := range t.external {
		if !decoded.Has(name) {
			t.builder.Set(name, value)
		}
	}
	if !relabel.ProcessBuilder(t.builder, t.rules...) {
		return nil
	}
	t.final = series.AppendLabels(t.final[:0], t.builder.Labels())
	return t.final
}

func (t *table) encode(s *known, ls series.Labels) {
	out := t.encoded[:0]
	if !t.second {
		out = appendLabels(out, ls)
	} else {
		m := metric{s.tenant, t.symbol(ls.Get(series.MetricName))}
		if _, ok := t.described[m]; !ok {
			t.described[m] = uint32(len(t.descriptions))
			t.descriptions = append(t.descriptions, t.describe(m))
			t.bytes += metricBytes
			if o := &t.overflow; len(o.loaded) > 0 {
				o.metrics = append(o.metrics, m)
			}
		}
		out = binary.LittleEndian.AppendUint32(out, t.described[m])
		for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
			out = binary.LittleEndian.AppendUint32(out, t.symbol(name))
			out = binary.LittleEndian.AppendUint32(out, t.symbol(value))
		}
	}
	t.encoded = out
	t.bytes += int64(len(out))
	if n := len(t.chunks); n == 0 || len(t.chunks[n-1])+len(out) > chunkBytes {
		t.chunks = append(t.chunks, make([]byte, 0, min(n, 1)*chunkBytes)) // The first one grows as needed.
	}
	last := len(t.chunks) - 1
	s.chunk = uint32(last)
	s.at = uint32(len(t.chunks[last]))
	s.size = uint32(len(out))
	t.chunks[last] = append(t.chunks[last], out...)
}

func (t *table) symbol(text []byte) uint32 {
	n, ok := t.numbers[string(text)]
	if !ok {
		n = uint32(len(t.symbols))
		t.symbols = append(t.symbols, string(text))
		t.numbers[t.symbols[n]] = n
		t.bytes += int64(symbolBytes + len(text))
	}
	return n
}

// redescribe looks again for the metadata of the metrics that had none.
func (t *table) redescribe() {
	t.overflow.redescribe = len(t.overflow.loaded) > 0
	if t.overflow.redescribe { // New symbols would end with the round.
		return
	}
	for m, i := range t.described {
		if t.descriptions[i] == (description{}) {
			t.descriptions[i] = t.describe(m)
		}
	}
}

func (t *table) describe(m metric) (d description) {
	for _, suffix := range []string{"", "_total", "_bucket", "_sum", "_count", "_info"} {
		family, has := strings.CutSuffix(t.symbols[m.name], suffix)
		if !has || family == "" {
			continue
		}
		if found := t.metadata(m.tenant, family, 1); len(found) > 0 && (suffix == "" || found[0].Type != model.MetricTypeGauge) {
			kind := uint32(writev2.FromMetadataType(found[0].Type))
			d = description{kind, t.symbol([]byte(found[0].Help)), t.symbol([]byte(found[0].Unit))}
			break
		}
	}
	return d
}
