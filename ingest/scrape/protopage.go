package scrape

import (
	"cmp"
	"math"
	"unicode/utf8"
	"unsafe"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	dto "github.com/prometheus/prometheus/prompb/io/prometheus/client"

	"github.com/varve-db/varve/series"
)

// protoPage has the values of a page in protobuf, in the order in which Prometheus's parser gives them.
// It accepts less than that parser, and only hashes the labels. The numbers of fields are those of
// Prometheus's metrics.proto. Nothing in it points into the page, since it is kept for the next scrape.
type protoPage struct {
	protoOptions
	families []protoFamily
	samples  []protoSample
	natives  protoNatives
	shape    fingerprint // of all metadata and marks
	complete bool        // No family needs the parser.
}

type protoOptions struct {
	itemsMax     int  // bounds the families and samples
	converted    bool // Classic histograms become native ones.
	ignoreNative bool // Native histograms count as classic ones.
	keepClassic  bool // The classic buckets of a native histogram become series too.
	starts       bool // see Features.StartTimestamps
}

type protoFamily struct {
	whole            stretch // with its length
	name, help, unit stretch
	kind             dto.MetricType
	samples          int // 0: the family needs the parser
	hasNative        bool
}

type protoSample struct {
	// mark is a hash of all bytes from which the parser makes the series. So equal marks are of one entry.
	mark      fingerprint
	v         float64
	at, start int64   // 0: none
	metric    stretch // the field of the family that has the sample
	exemplar  stretch // zero: none
	entry     int32   // see findMarks
	native    int32   // its place in natives.list, from 1; 0: It is a float.
}

// These tell the marks of one summary or histogram apart.
const countPart, sumPart, boundPart = 1, 2, 3

// protoKinds has each type of family, with the field of a Metric that has its values.
var protoKinds = [...]struct {
	name  model.MetricType
	field byte
}{
	dto.MetricType_GAUGE:           {model.MetricTypeGauge, 2},
	dto.MetricType_COUNTER:         {model.MetricTypeCounter, 3},
	dto.MetricType_SUMMARY:         {model.MetricTypeSummary, 4},
	dto.MetricType_UNTYPED:         {model.MetricTypeUnknown, 5},
	dto.MetricType_HISTOGRAM:       {model.MetricTypeHistogram, histogramField},
	dto.MetricType_GAUGE_HISTOGRAM: {model.MetricTypeGaugeHistogram, histogramField},
}

const timestampField, histogramField = 6, 7

func (f fingerprint) with(bits uint64) fingerprint {
	f.addBits(bits)
	return f
}

func (g *protoPage) full() bool { return len(g.families)+len(g.samples) > g.itemsMax }

func (g *protoPage) bytes() int64 {
	families := int64(len(g.families)) * int64(unsafe.Sizeof(protoFamily{}))
	return families + int64(len(g.samples))*int64(unsafe.Sizeof(protoSample{})) + g.natives.bytes()
}

// read reports false if the whole page needs the parser.
func (g *protoPage) read(body []byte, o protoOptions) bool {
	*g = protoPage{protoOptions: o, families: g.families[:0], samples: g.samples[:0], natives: g.natives, complete: true}
	g.natives.reset()
	if int64(len(body)) > math.MaxInt32 {
		return false
	}
	for page := (message{page: body}); !page.done(); {
		from := page.at
		family, found := page.delimited(from)
		if !found || !g.readFamily(family, stretch{uint32(from), uint32(page.at)}) || g.full() {
			return false
		}
	}
	return true
}

func (g *protoPage) readFamily(m message, whole stretch) bool {
	f := protoFamily{whole: whole}
	f.name = m.text(1)
	f.help = m.text(2)
	kind := m.varint(3)
	metrics := m.list(4)
	f.unit = m.text(5)
	name, help := f.name.of(m.page), f.help.of(m.page)
	validTexts := len(name) > 0 && utf8.Valid(name) && utf8.Valid(help)
	if !m.done() || !validTexts || kind >= uint64(len(protoKinds)) {
		return false
	}
	if metrics.done() {
		return true // The parser skips it, with its metadata.
	}
	f.kind = dto.MetricType(kind)
	mark := fingerprint(textKey(name)).with(kind).with(textKey(f.unit.of(m.page)))
	g.shape.addBits(textKey(help))
	first, ok := len(g.samples), true
	firstNative := len(g.natives.list)
	for ok && !metrics.done() && !g.full() {
		from := metrics.at
		metric, _ := metrics.nested(4) // list has found it.
		ok = g.readMetric(metric, f.kind, protoSample{mark: mark, metric: stretch{uint32(from), uint32(metrics.at)}})
	}
	if !ok {
		g.samples = g.samples[:first]
		g.complete = false
	}
	f.samples = len(g.samples) - first
	f.hasNative = len(g.natives.list) > firstNative
	g.families = append(g.families, f)
	return ok || protoKinds[kind].field == histogramField // The parser reads histograms the same without the rest of their page.
}

// readMetric adds the samples of a Metric. one has the place of the Metric and the mark of its family.
func (g *protoPage) readMetric(m message, kind dto.MetricType, one protoSample) bool {
	pairs := m.list(1)
	one.mark.addBits(textKey(pairs.rest().of(m.page)))
	one.at = int64(m.varint(timestampField)) // It stands before a histogram, and behind other values.
	values, _ := m.nested(protoKinds[kind].field)
	if one.at == 0 {
		one.at = int64(m.varint(timestampField))
	}
	var ok bool
	switch kind {
	case dto.MetricType_GAUGE, dto.MetricType_UNTYPED:
		ok = kind == dto.MetricType_GAUGE || !values.done() // For a missing untyped value the parser repeats the last one.
		g.add(&one, one.mark, values.double(1))
	case dto.MetricType_COUNTER:
		v := values.double(1)
		one.exemplar, ok = cutProtoExemplar(&values, 2)
		one.start = g.readStart(&values, 3)
		g.add(&one, one.mark, v)
	case dto.MetricType_SUMMARY:
		ok = g.readSummary(&values, &one)
	default:
		ok = g.readHistogram(&values, &one, kind)
	}
	return ok && values.done() && m.done()
}

// add adds a sample that is otherwise like one.
func (g *protoPage) add(one *protoSample, mark fingerprint, v float64) {
	g.samples = append(g.samples, *one)
	added := &g.samples[len(g.samples)-1]
	added.mark = mark
	added.v = v
	g.shape.addBits(uint64(mark))
}

func (g *protoPage) readStart(m *message, number byte) int64 {
	if start, _ := m.timestamp(number); g.starts {
		return start
	}
	return 0
}

func (g *protoPage) readSummary(m *message, one *protoSample) bool {
	count := m.varint(1)
	sum := m.double(2)
	quantiles := m.list(3)
	one.start = g.readStart(m, 4)
	g.add(one, one.mark.with(countPart), float64(count))
	g.add(one, one.mark.with(sumPart), sum)
	for !quantiles.done() {
		quantile, _ := quantiles.nested(3) // list has found it.
		rank := quantile.double(1)
		g.add(one, one.mark.with(boundPart).with(math.Float64bits(rank)), quantile.double(2))
		if !quantile.done() || g.full() {
			return false
		}
	}
	return true
}

// readHistogram reads a histogram that is classic, native or both.
func (g *protoPage) readHistogram(m *message, one *protoSample, kind dto.MetricType) bool {
	var native protoNative
	h := &native.histogram
	h.Count = m.varint(1)
	h.Sum = m.double(2)
	buckets := m.list(3)
	floatCount := m.double(4)
	isNative, ok := g.natives.readFields(m, h)
	if !ok {
		return false
	}
	one.start = g.readStart(m, 15)
	native.exemplars, ok = cutExemplarList(m, false)
	if !ok {
		return false
	}
	count := cmp.Or(floatCount, float64(h.Count))
	if !isNative || g.ignoreNative {
		return !g.converted && g.readClassic(buckets, one, count, h.Sum)
	}
	if kind == dto.MetricType_GAUGE_HISTOGRAM {
		h.CounterResetHint = histogram.GaugeType
	}
	if floatCount != 0 || !g.addNative(one, &native, buckets) {
		return false
	}
	return !g.keepClassic || buckets.done() || g.readClassic(buckets, one, count, h.Sum)
}

// addNative adds a native histogram. It checks the classic buckets, since damage to them fails a scrape in Prometheus.
func (g *protoPage) addNative(one *protoSample, native *protoNative, buckets message) bool {
	inBuckets, ok := cutExemplarList(&buckets, true)
	if native.exemplars.count == 0 {
		native.exemplars = inBuckets
	}
	place := int32(len(g.natives.list)) + 1
	native.run = place
	if len(g.samples) > 0 {
		last := &g.samples[len(g.samples)-1]
		if last.native != 0 && last.metric.to == one.metric.from {
			native.run = g.natives.list[last.native-1].run
		}
	}
	g.natives.list = append(g.natives.list, *native)
	g.add(one, one.mark, 0)
	g.samples[len(g.samples)-1].native = place
	return ok
}

// readClassic adds the series of a classic histogram.
func (g *protoPage) readClassic(buckets message, one *protoSample, count, sum float64) bool {
	g.add(one, one.mark.with(countPart), count)
	g.add(one, one.mark.with(sumPart), sum)
	mark := one.mark.with(boundPart)
	for !buckets.done() {
		bucket, ok := cutProtoBucket(&buckets)
		if !ok || g.full() {
			return false
		}
		g.add(one, mark.with(math.Float64bits(bucket.bound)), bucket.below)
		g.samples[len(g.samples)-1].exemplar = bucket.exemplar
		if math.IsInf(bucket.bound, 1) {
			return buckets.done()
		}
	}
	g.add(one, mark.with(math.Float64bits(math.Inf(1))), count) // A page may leave this bucket out.
	return true
}

type protoBucket struct {
	bound, below float64
	exemplar     stretch // zero: none
}

// cutProtoBucket takes the next bucket of a classic histogram.
func cutProtoBucket(buckets *message) (b protoBucket, ok bool) {
	m, _ := buckets.nested(3) // list has found it.
	b.below = float64(m.varint(1))
	b.bound = m.double(2)
	b.exemplar, ok = cutProtoExemplar(&m, 3)
	if asFloat := m.double(4); asFloat != 0 {
		b.below = asFloat
	}
	return b, ok && m.done()
}

// setValue gives r the value and the start of a sample.
func (g *protoPage) setValue(r *reading, one *protoSample) {
	r.v = one.v
	r.start = one.start
	r.native, r.h = nil, nil
	if one.native != 0 {
		r.native = &g.natives.list[one.native-1]
		r.h = &r.native.histogram
	}
}

// cutProtoExemplar takes the exemplar with that field number, if there is one.
func cutProtoExemplar(m *message, number byte) (_ stretch, ok bool) {
	if !m.next(number, wireBytes) {
		return stretch{}, true
	}
	place := m.text(number)
	_, ok = readProtoExemplar(place.of(m.page), nil)
	return place, ok
}

// readProtoExemplar is readExemplar for protobuf.
func readProtoExemplar(b []byte, to *series.Batch) (v lineValue, ok bool) {
	m := message{page: b}
	for pair, found := m.nested(1); found; pair, found = m.nested(1) {
		name := pair.text(1)
		value := pair.text(2)
		if !pair.done() {
			return v, false
		}
		if to != nil {
			to.AddLabel(name.of(b), value.of(b))
		}
	}
	v.v = m.double(2)
	v.at, v.hasAt = m.timestamp(3)
	return v, m.done()
}
