package remotewrite

import (
	"cmp"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/series"
)

// V2 decodes body, an io.prometheus.write.v2.Request, into dst as V1 does.
func (d *Decoder) V2(dst *series.Batch, body []byte, rules series.LabelRules) error {
	if err := d.begin(dst, body, rules, growthV2); err != nil {
		return err
	}
	err := d.readV2(dst, body)
	return cmp.Or(d.Allowance.Err(), err) // references without room look broken to their reader
}

func (d *Decoder) readV2(dst *series.Batch, body []byte) error {
	first, err := d.readSymbols(body)
	if err != nil || first < 0 {
		return err
	}
	if len(d.symbols.Places) == 0 {
		return malformed(first, "a series, but no symbols")
	}
	if k := dst.Known(); k != nil {
		defer k.Rest()
	}
	d.ahead.begin(dst.Known())
	recognizes := dst.Known() != nil
	for i := first; i < len(body); {
		start := i
		if end := shortSeriesEnd(body, i); end > 0 && recognizes {
			if err := d.usualSeriesV2(body[:end], start); err != nil {
				return err
			}
			i = end
			continue
		}
		t, at := readTag(body, i)
		i = skip(body, at, t)
		if t != of(5, wireBytes) {
			continue
		}
		from, to := span(body, at)
		if err := d.seriesV2(body[:to], from, start); err != nil {
			return err
		}
	}
	return d.chargeKnown(body, first)
}

// knownLabelBytesMax is how long the labels of a request's known series may be without a charge.
const knownLabelBytesMax = 64 << 20

// chargeKnown charges the labels of known series if they may be very long. They are not in the batch,
// but relabelling, shards and late samples spell them out for each row.
func (d *Decoder) chargeKnown(body []byte, first int) error {
	if int64(d.symbols.PairBytesMax)*int64(len(body)-first)/2 <= knownLabelBytesMax { // two bytes refer to a label
		return nil
	}
	size := -d.spelled
	for i := first; i < len(body); {
		t, at := readTag(body, i)
		i = skip(body, at, t)
		if t != of(5, wireBytes) {
			continue
		}
		from, to := span(body, at)
		refs, _ := d.collectRefs(body[:to], from, func([]byte) {}) // V2 has checked them
		for _, ref := range refs[:min(len(refs), 2*d.rules.LabelsMax)] {
			size += int(d.symbols.Places[ref].Length) + 1
		}
		if size > knownLabelBytesMax { // it is charged in steps, so that the sum cannot overflow
			if err := d.charge(size - knownLabelBytesMax); err != nil {
				return err
			}
			size = knownLabelBytesMax
		}
	}
	return nil
}

// symbolsAtOnce is how many symbols are charged together.
const symbolsAtOnce = 1024

// readSymbols collects the symbols, checks the outline of the request, and
// returns where the first series is, or -1. Symbols may follow series.
func (d *Decoder) readSymbols(body []byte) (first int, err error) {
	d.symbols = series.Symbols{Body: body, Places: d.symbols.Places[:0], Pairs: d.symbols.Pairs[:0]}
	d.seen, d.nameSymbol = d.seen[:0], 0
	first, names := -1, 0
	for i := 0; i < len(body); {
		if end := shortSeriesEnd(body, i); end > 0 && first >= 0 {
			i = end
			continue
		}
		start := i
		t, at := readTag(body, i)
		if at < 0 {
			return 0, malformed(start, "a broken tag")
		}
		switch t {
		case of(4, wireBytes):
			from, to := span(body, at)
			if to < 0 {
				return 0, malformed(start, "a symbol cut short")
			}
			if string(body[from:to]) == series.MetricName {
				names++
				d.nameSymbol = uint32(len(d.symbols.Places))
			}
			if len(d.symbols.Places)%symbolsAtOnce == symbolsAtOnce-1 {
				if err := d.charge(symbolsAtOnce * symbolBytes); err != nil {
					return 0, err
				}
			}
			d.symbols.Places = append(d.symbols.Places, series.Place{At: uint32(from), Length: uint32(to - from)})
			i = to
			continue
		case of(5, wireBytes):
			if first < 0 {
				first = start
			}
		default:
			if f := t.field(); f == 4 || f == 5 {
				return 0, malformed(start, "a field of the wrong type")
			}
		}
		if i = skip(body, at, t); i < 0 {
			return 0, malformed(start, "a broken field")
		}
	}
	if names > 1 { // then no symbol alone tells the metric's name
		d.nameSymbol = 0
	}
	symbols := d.symbols.Places
	switch {
	case len(symbols) > 0 && symbols[0].Length > 0:
		return 0, malformed(int(symbols[0].At), "the first symbol is not empty")
	case len(symbols) == 0 && first < 0 && len(body) > 0:
		return 0, malformed(0, "no field of io.prometheus.write.v2.Request; is it another message?")
	}
	return first, d.charge(len(symbols) % symbolsAtOnce * symbolBytes)
}

// The tags of io.prometheus.write.v2.TimeSeries.
const (
	tagRefsV2      = 1<<3 | wireBytes
	tagRefV2       = 1<<3 | wireVarint
	tagSampleV2    = 2<<3 | wireBytes
	tagHistogramV2 = 3<<3 | wireBytes
	tagExemplarV2  = 4<<3 | wireBytes
	tagMetadataV2  = 5<<3 | wireBytes
)

// seriesV2 decodes the TimeSeries message b[i:]. Fields may come in any order:
// the first pass collects label references and metadata and counts the rest.
// Field 6 once was a creation time; it is ignored whatever it holds.
func (d *Decoder) seriesV2(b []byte, i, startOfSeries int) error {
	d.refs = d.refs[:0]
	var c contents
	var m metadataRefs
	first := len(b)
	for i < len(b) {
		start := i
		t, at := readTag(b, i)
		if at < 0 {
			return malformed(start, "a broken tag in a series")
		}
		switch t {
		case tagRefsV2, tagRefV2:
			if i = d.readRefs(b, at, t); i < 0 {
				return malformed(start, "broken label references")
			}
			continue
		case tagSampleV2:
			if n, end := countRun(b, start); n > 0 {
				c.samples += n
				first, i = min(first, start), end
				continue
			}
			c.samples++
		case tagHistogramV2:
			c.histograms++
		case tagExemplarV2:
			c.exemplars++
		case tagMetadataV2:
			from, to := span(b, at)
			if to < 0 || !m.read(b[:to], from) {
				return malformed(start, "broken metadata")
			}
			i = to
			continue
		default:
			if f := t.field(); f >= 1 && f <= 5 {
				return malformed(start, "a field of the wrong type in a series")
			}
		}
		first = min(first, start)
		if i = skip(b, at, t); i < 0 {
			return malformed(start, "a broken field in a series")
		}
	}
	return d.rowV2(b, first, startOfSeries, c, m)
}

// roomForRefs charges for n more label references if there are very many. After false the
// allowance has the error.
func (d *Decoder) roomForRefs(n int) bool {
	const refBytes, unchargedMax = 8, 16 << 10 // a list that grows is there twice
	n += len(d.refs)
	return n <= unchargedMax || d.Allowance.Scratch(refBytes*n) == nil
}

// rowV2 makes a row of a series that was walked once; b[first:] is where its
// first sample, histogram or exemplar is.
func (d *Decoder) rowV2(b []byte, first, start int, c contents, m metadataRefs) error {
	known, metric, size, err := d.identify(start, c)
	if err != nil {
		return err
	}
	if int(m.help) >= len(d.symbols.Places) || int(m.unit) >= len(d.symbols.Places) {
		return malformed(start, "metadata that refers to no symbol, in the series")
	}
	d.spelled += size
	if err := d.charge(c.bytes()); err != nil {
		return err
	}
	if c.none() {
		return d.describeOnly(m)
	}
	if d.discard = false; known != 0 {
		d.dst.AddKnownRow(known)
	} else {
		d.beginRow(len(d.refs)/2, c)
	}
	if !d.discard && !m.none() {
		if err := d.metadataV2(metric, c.histograms > 0, m); err != nil {
			return err
		}
	}
	return d.contentsV2(b, d.addRun(b, first, c.samples))
}

// readRefs appends the references of a labels_refs field, packed or not, to
// refs and returns the offset after it, or -1.
func (d *Decoder) readRefs(b []byte, i int, t tag) int {
	if t.wire() == wireVarint {
		if !d.roomForRefs(1) {
			return -1
		}
		v, end := uvarint(b, i)
		d.refs = append(d.refs, uint32(v))
		return end
	}
	i, end := span(b, i)
	if end < 0 || !d.roomForRefs(end-i) {
		return -1
	}
	refs := d.refs
	for packed := b[:end]; i < end; {
		c := uint32(packed[i])
		if c >= 0x80 {
			if i+1 < end && packed[i+1] < 0x80 { // most tables have less than 16,384 symbols
				c = c&0x7f | uint32(packed[i+1])<<7
				i++
			} else {
				var v uint64
				if v, i = longUvarint(packed, i); i < 0 {
					return -1
				}
				refs = append(refs, uint32(v))
				continue
			}
		}
		refs = append(refs, c)
		i++
	}
	d.refs = refs
	return end
}

// identify returns the number of the series with the labels refs if it is known.
// Otherwise it makes refs the pending label set. The rest is as addLabels returns it.
func (d *Decoder) identify(at int, c contents) (known, metric uint32, size int, err error) {
	if k := d.dst.Known(); k != nil && !c.none() {
		known = k.MatchSymbols(d.refs, &d.symbols)
		if known == 0 {
			known = d.ahead.findSymbols(d.refs, &d.symbols)
		}
		if known != 0 {
			return known, d.metricSymbol(), 0, nil
		}
	}
	metric, size, err = d.addLabels(at)
	return 0, metric, size, err
}

// metricSymbol returns the symbol of the metric's name among refs, 0 when unsure.
func (d *Decoder) metricSymbol() uint32 {
	for i := 0; i+1 < len(d.refs); i += 2 {
		if d.refs[i] == d.nameSymbol {
			return d.refs[i+1]
		}
	}
	return 0
}

// addLabels makes refs the pending label set. It returns the symbol of the
// metric's name (0 when unsure) and the bytes that it has charged; labels
// beyond the limit are checked and not collected.
func (d *Decoder) addLabels(at int) (metric uint32, size int, err error) {
	d.dst.BeginLabels()
	if len(d.refs)%2 != 0 {
		return 0, 0, malformed(at, "an odd number of label references")
	}
	whole, symbols, kept := d.symbols.Body, d.symbols.Places, 2*d.rules.LabelsMax
	for i := 0; i+1 < len(d.refs); i += 2 {
		name, value := d.refs[i], d.refs[i+1]
		if uint(name) >= uint(len(symbols)) || uint(value) >= uint(len(symbols)) {
			return 0, 0, malformed(at, "a label that refers to no symbol")
		}
		if i >= kept {
			continue
		}
		if name == d.nameSymbol {
			metric = value
		}
		n, v := symbols[name], symbols[value]
		pair := int(n.Length) + int(v.Length) + 2
		if err := d.Allowance.Charge(pair); err != nil {
			return 0, 0, err
		}
		size += pair
		d.dst.AddLabel(whole[n.At:n.At+n.Length], whole[v.At:v.At+v.Length])
	}
	return metric, size, nil
}

// describeOnly handles a series without samples, histograms and exemplars:
// it may describe its metric, otherwise it has no purpose.
func (d *Decoder) describeOnly(m metadataRefs) error {
	if m.none() {
		d.refuse(series.ReasonNoSamples, "the series has no sample, histogram or exemplar", contents{})
		return nil
	}
	for i := 0; i+1 < len(d.refs); i += 2 {
		if string(d.symbols.Text(d.refs[i])) == series.MetricName {
			if metric := d.refs[i+1]; metric != 0 {
				return d.metadataV2(metric, false, m)
			}
		}
	}
	d.refuse(series.ReasonNoMetricName, "the series has no metric name (label __name__)", contents{})
	return nil
}

// contentsV2 decodes samples, histograms and exemplars from b[i:], which was
// walked before.
func (d *Decoder) contentsV2(b []byte, i int) error {
	for i < len(b) {
		start := i
		t, at := readTag(b, i)
		i = skip(b, at, t)
		if t != tagSampleV2 && t != tagHistogramV2 && t != tagExemplarV2 {
			continue
		}
		from, to := span(b, at)
		switch t {
		case tagSampleV2:
			s, ok := sampleOf(b[:to], from, true)
			if !ok {
				return malformed(start, "a broken sample")
			}
			if !d.discard {
				d.dst.AddSample(s.timestamp, s.start, s.value)
			}
		case tagHistogramV2:
			if err := d.histogram(b[:to], from, true); err != nil {
				return err
			}
		case tagExemplarV2:
			if err := d.exemplarV2(b[:to], from); err != nil {
				return err
			}
		}
	}
	return nil
}

// exemplarV2 decodes the Exemplar message b[i:]: label references are field 1,
// the value is field 2 and the timestamp 3.
func (d *Decoder) exemplarV2(b []byte, i int) error {
	begin := i
	d.refs = d.refs[:0]
	var value float64
	var timestamp int64
	for i < len(b) {
		start := i
		t, at := readTag(b, i)
		if at < 0 {
			return malformed(start, "a broken tag in an exemplar")
		}
		var v uint64
		switch t {
		case of(1, wireBytes), of(1, wireVarint):
			i = d.readRefs(b, at, t)
		case of(2, wireFixed64):
			value, i = float(b, at)
		case of(3, wireVarint):
			v, i = uvarint(b, at)
			timestamp = int64(v)
		default:
			if f := t.field(); f >= 1 && f <= 3 {
				return malformed(start, "a field of the wrong type in an exemplar")
			}
			i = skip(b, at, t)
		}
		if i < 0 {
			return malformed(start, "a broken exemplar")
		}
	}
	if _, _, err := d.addLabels(begin); err != nil {
		return err
	}
	d.addExemplar(len(d.refs)/2, timestamp, value)
	return nil
}

// metricType returns the type of metrics that has number n, in 1.0 as in 2.0.
func metricType(n int32) model.MetricType {
	switch n {
	case 1:
		return model.MetricTypeCounter
	case 2:
		return model.MetricTypeGauge
	case 3:
		return model.MetricTypeHistogram
	case 4:
		return model.MetricTypeGaugeHistogram
	case 5:
		return model.MetricTypeSummary
	case 6:
		return model.MetricTypeInfo
	case 7:
		return model.MetricTypeStateset
	}
	return model.MetricTypeUnknown
}
