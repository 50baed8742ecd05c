package otlp

import (
	"errors"
	"fmt"

	"github.com/varve-db/varve/series"
)

// The numbers of the fields of Metric that hold data points.
const (
	dataGauge       = 5
	dataSum         = 7
	dataHistogram   = 9
	dataExponential = 10
	dataSummary     = 11
)

// The values of AggregationTemporality.
const (
	temporalityDelta      = 1
	temporalityCumulative = 2
)

// metricFields are the fields of a Metric message.
type metricFields struct {
	called, help, unit, data []byte
	number                   uint32 // of data
}

// place returns where the field with a number goes, or nil if it is not needed.
func (h *metricFields) place(number uint32) *[]byte {
	switch number {
	case 1:
		return &h.called
	case 2:
		return &h.help
	case 3:
		return &h.unit
	case dataGauge, dataSum, dataHistogram, dataExponential, dataSummary:
		h.number = number
		return &h.data
	}
	return nil
}

func (h *metricFields) read(m []byte) error {
	f := fields{rest: m}
	for f.next() {
		if to := h.place(f.FieldNum); to != nil {
			*to = f.bytes()
		}
	}
	return f.broken("a metric")
}

// readMetric decodes a Metric message.
func (d *Decoder) readMetric(m []byte) error {
	var h metricFields
	if err := h.read(m); err != nil {
		return err
	}
	called, help, unit, data := h.called, h.help, h.unit, h.data
	kind, temporality, err := kindOf(h.number, data)
	if err != nil {
		return malformed("a metric's data", err)
	}
	if size := len(called) + len(unit) + len(help); size > messageBytesFree {
		if err := d.Allowance.Scratch(textGrowth * size); err != nil {
			return err
		}
	}
	d.deltas.metric = temporality == temporalityDelta
	d.metric = d.names.metric(kind, d.nativeDeltas(), called, unit, help)
	if reason, detail := d.unfit(kind, temporality); reason != "" {
		return d.refuseAll(data, kind, reason, fmt.Errorf("metric %q: %w", called, detail))
	}
	if s := &d.scope; d.options.TypeAndUnitLabels {
		s.own.set(d.withForced(d.typeAndUnit(append([]baseLabel(nil), s.labels...))), d.options.LabelRules)
		s.frame = &s.own
	}
	d.spliced.begun = false
	d.watchMetric(kind)
	d.qualifyMetric(kind, called)
	if err := d.points(data, kind); err != nil {
		return err
	}
	d.doubtRenamedMetric()
	return nil
}

// kindOf reads what kind of metric a message of data, field number of Metric,
// makes; 0 is no temporality.
func kindOf(number uint32, data []byte) (k kind, temporality uint64, err error) {
	switch number {
	case dataGauge:
		return kindGauge, temporalityCumulative, nil
	case dataSummary:
		return kindSummary, temporalityCumulative, nil
	case dataSum:
		k = kindSum
	case dataHistogram:
		k = kindHistogram
	case dataExponential:
		k = kindExponential
	default:
		return kindNone, temporalityCumulative, nil
	}
	f := fields{rest: skipFields(data, 1)}
	for ; f.next(); f.rest = skipFields(f.rest, 1) {
		switch {
		case f.FieldNum == 2:
			temporality = f.varint()
		case f.FieldNum == 3 && number == dataSum:
			if k = kindSum; f.varint() != 0 {
				k = kindCounter
			}
		}
	}
	return k, temporality, f.err
}

// unfit says why none of a metric's points can be stored.
func (d *Decoder) unfit(k kind, temporality uint64) (series.Reason, error) {
	switch {
	case k == kindNone:
		return ReasonNoData, errNoData
	case temporality == temporalityDelta && d.options.Deltas == nil:
		return ReasonTemporality, errDeltasOff
	case temporality != temporalityCumulative && temporality != temporalityDelta:
		return ReasonTemporality, errTemporality
	case d.metric.err != nil:
		return ReasonUnnamable, d.metric.err
	case d.resource.problem != nil:
		return ReasonUnnamable, d.resource.problem
	case d.scope.problem != nil:
		return ReasonUnnamable, d.scope.problem
	}
	return "", nil
}

var (
	errNoData      = errors.New("it has no data of a known kind")
	errNoValue     = errors.New("a data point has no value: it is called asDouble or asInt in JSON")
	errDeltasOff   = errors.New("delta temporality is refused, because otlp.convert-deltas is off")
	errTemporality = errors.New("its aggregation temporality is neither delta nor cumulative")
)

// typeAndUnit adds the labels that tell the metric's type and unit.
func (d *Decoder) typeAndUnit(base []baseLabel) []baseLabel {
	if d.metric.kindText != nil {
		base = setBase(base, baseLabel{label{nameType, d.metric.kindText}, false})
	}
	if d.metric.unit != nil {
		base = setBase(base, baseLabel{label{nameUnit, d.metric.unit}, false})
	}
	return base
}

// refuseAll counts the points of a metric's data as refused.
func (d *Decoder) refuseAll(data []byte, k kind, reason series.Reason, problem error) error {
	points := 0
	f := fields{rest: data}
	for f.next() {
		if f.FieldNum != 1 {
			continue
		}
		points++
		p := fields{rest: f.message()}
		for p.next() {
			if p.FieldNum == fieldTime {
				d.resource.saw(int64(p.fixed64()))
			}
		}
		if p.err != nil {
			return p.broken("a data point")
		}
	}
	if f.err != nil {
		return f.broken("data points")
	}
	if points > 0 || k == kindNone {
		d.refuse(reason, points, k, problem)
	}
	d.rejected += points
	return nil
}

// refuse counts data points that became no row.
func (d *Decoder) refuse(reason series.Reason, points int, k kind, problem error) {
	samples, histograms := points, 0
	if d.native(k) {
		samples, histograms = 0, points
	}
	d.dst.Refused.Add(reason, samples, histograms, 0, func() (string, string) { return "", problem.Error() })
}

// native reports whether points of a kind are stored as native histograms.
func (d *Decoder) native(k kind) bool {
	return k == kindExponential || k == kindHistogram && d.options.CustomBuckets
}

// saw takes note of the time of a data point.
func (r *resource) saw(nanoseconds int64) {
	r.earliest, r.until = min(r.earliest, nanoseconds), max(r.until, nanoseconds)
}

// describe adds the metric's metadata, once a request.
func (d *Decoder) describe() error {
	if d.metric.described == d.request {
		return nil
	}
	d.metric.described = d.request
	if err := d.charge(metadataBytes + len(d.metric.meta.Metric) + len(d.metric.meta.Unit) + len(d.metric.meta.Help)); err != nil {
		return err
	}
	d.dst.Metadata = append(d.dst.Metadata, d.metric.meta)
	return nil
}

// points decodes the data points of a metric, which are field 1 of its data.
func (d *Decoder) points(data []byte, k kind) error {
	f := fields{rest: data}
	hasKnown := d.hasKnownNumbers(k)
	for len(f.rest) > 0 {
		if hasKnown {
			var err error
			if f.rest, err = d.storeKnownNumbers(f.rest, k); err != nil || len(f.rest) == 0 {
				return err
			}
		}
		var m []byte
		if m, f.rest = cutField(f.rest, 1); m == nil {
			if !f.next() {
				break
			}
			if f.FieldNum != 1 {
				continue
			}
			if m = f.message(); f.err != nil {
				break
			}
		}
		row := len(d.dst.Rows)
		samples, refused := samplesIn(d.dst), refusedIn(d.dst.Refused)
		deltas := len(d.deltas.rows)
		if err := d.onePoint(m, k); err != nil {
			return err
		}
		d.tellReplaced(row, d.replaced.ofScope+d.replaced.ofPoint)
		if d.watch.candidatesLeft > 0 {
			d.offer(row)
		}
		if refusedIn(d.dst.Refused) > refused {
			d.rejected++
			continue
		}
		d.accept(samples, d.deltas.rows[deltas:])
		if d.beginnings.ofMetric {
			if err := d.noteBeginning(row); err != nil {
				return err
			}
		}
		if d.known.point == nil {
			d.learn(k, row)
		}
	}
	return f.broken("data points")
}

// onePoint decodes a data point and stores what it says.
func (d *Decoder) onePoint(m []byte, k kind) error {
	if err := d.chargeMessage(m); err != nil {
		return err
	}
	p := &d.point
	p.reset()
	if d.deltas.metric {
		p.id = d.identify(m)
	}
	d.text = d.text[:d.scope.textBytes]
	var err error
	switch k {
	case kindHistogram:
		err = p.readHistogram(d, m)
	case kindExponential:
		err = p.readExponential(d, m)
	case kindSummary:
		err = p.readSummary(d, m)
	default:
		err = p.readNumber(d, m)
	}
	if err != nil {
		return err
	}
	if k != kindGauge && k != kindSum && !d.deltas.metric {
		p.nanoseconds = d.afterStart(p.start, p.nanoseconds)
	}
	d.resource.saw(p.nanoseconds)
	d.replaced.ofPoint = 0
	if !d.recognize(k) {
		if ok, err := d.labelPoint(m, k); !ok {
			return err
		}
	}
	switch {
	case k == kindSummary:
		return d.storeSummary()
	case d.native(k):
		return d.storeNative(k)
	case k == kindHistogram:
		return d.storeHistogram()
	default:
		return d.storeNumber(k)
	}
}

// labelPoint makes the labels of the point at hand, whose message is m. It counts the point as refused if that fails.
func (d *Decoder) labelPoint(m []byte, k kind) (ok bool, err error) {
	d.unlockIndex()
	if err := d.point.readAttributes(d, m, k); err != nil {
		return false, err
	}
	if d.spliced.usable = d.splice(k); d.spliced.usable {
		return true, nil
	}
	if err := d.combine(d.point.attributes, d.scope.frame.base); err != nil {
		d.refuse(reasonOf(err), 1, k, fmt.Errorf("metric %.256q: %w", d.metric.name, err))
		return false, nil
	}
	return true, nil
}
