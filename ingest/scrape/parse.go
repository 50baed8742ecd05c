package scrape

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"strconv"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"

	"github.com/varve-db/varve/series"
)

// parsing is a pass through Prometheus's parser.
type parsing struct {
	*pass
	contentType string
	parser      textparse.Parser
	protobuf    bool
	findEntry   finder
	findFamily  finder
	family      struct {
		declared *series.Metadata // by the last comment
		open     *series.Metadata // which the next sample may belong to; nil: none, or the batch has it
	}
	exemplars []exemplar.Exemplar
	learner   learner
}

// parse takes any page, and learns its layout if it has one.
func (p *pass) parse(body []byte, contentType string) error {
	c, o := p.cache, p.loop.scraper.options
	marks := c.layout.marks
	c.layout = layout{}
	c.families.unlist()
	if len(c.entries) == 0 {
		c.unpackLabels(min(len(body)+len(body)/2, batchKept)) // Appends alone would copy them many times.
	}
	c.unpackLabels(0)
	p.order = make([]int32, 0, len(c.entries))
	s := &parsing{pass: p, contentType: contentType, exemplars: make([]exemplar.Exemplar, 0, 1)}
	parser, err := s.newParser(body)
	if parser == nil { // with a parser, an error only says that it is the fallback's
		p.loop.job.log.Error("scraped page has an unknown content type", "target", c.target, "err", err)
		return err
	}
	s.parser = parser
	_, s.protobuf = parser.(*textparse.ProtobufParser)
	p.syntax = syntaxOf(parser, o.Features.StartTimestamps)
	if p.syntax != c.syntax {
		c.syntax = otherSyntax
	}
	if p.syntax != otherSyntax && c.origins == nil { // A repeated page stores its values as they are.
		s.learner = learner{body: body, openMetrics: p.syntax == openMetricsSyntax}
	}
	s.findEntry.table = p.to.table[:0]
	if s.protobuf && p.readProtobuf(body) {
		c.layout, err = s.takeProtobuf(body, marks)
	} else if err = s.takeAll(body); err == nil {
		c.layout = s.learner.layout(contentType)
	}
	p.to.table = s.findEntry.table
	if err != nil {
		return err
	}
	if c.layout.known && len(p.to.batch.Exemplars) > 0 {
		c.layout.exemplars = make([]uint64, len(p.order))
	}
	if len(p.order) == len(c.entries) && len(c.entries) == cap(c.entries) && slices.IsSorted(p.order) {
		p.order = nil
	}
	return nil
}

func (s *parsing) newParser(body []byte) (textparse.Parser, error) {
	return textparse.New(body, s.contentType, nil, s.parserOptions())
}

func (p *pass) parserOptions() textparse.ParserOptions {
	c, o := p.cache, p.loop.scraper.options
	enabled := func(label string, otherwise bool) bool {
		on, err := strconv.ParseBool(c.target.GetValue(label))
		return on || err != nil && otherwise
	}
	convert := enabled("__convert_classic_histograms_to_nhcb__", c.config.ConvertClassicHistogramsToNHCBEnabled())
	classic := enabled("__always_scrape_classic_histograms__", c.config.AlwaysScrapeClassicHistogramsEnabled())
	return textparse.ParserOptions{
		IgnoreNativeHistograms:                  !enabled("__scrape_native_histograms__", c.config.ScrapeNativeHistogramsEnabled()),
		ConvertClassicHistogramsToNHCB:          convert,
		KeepClassicOnClassicAndNativeHistograms: classic,
		OpenMetricsSkipSTSeries:                 o.Features.StartTimestamps,
		EnableTypeAndUnitLabels:                 o.Features.TypeAndUnitLabels,
		EnableOpenMetrics2:                      true, // without it the scrape of a target that answers so fails
		FallbackContentType:                     c.config.ScrapeFallbackProtocol.HeaderMediaType(),
	}
}

func (s *parsing) takeAll(body []byte) error {
	if excerpt := s.skim(body); excerpt != nil {
		defer s.loop.claim.recycle(excerpt)
		s.parser, _ = s.newParser(excerpt) // The page has got a parser with the same arguments.
		return s.takeLines(body)
	}
	s.findEntry.next = 0
	for {
		if err := s.takeNext(nil); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// takeNext takes the parser's next item. If the parser reads an excerpt, original is the page from that line on.
func (s *parsing) takeNext(original []byte) error {
	kind, err := s.parser.Next()
	if err != nil {
		return err
	}
	r := reading{protobuf: s.protobuf}
	var at *int64
	switch kind {
	case textparse.EntrySeries:
		r.text, at, r.v = s.parser.Series()
	case textparse.EntryHistogram:
		r.text, at, r.h, r.fh = s.parser.Histogram()
	case textparse.EntryType, textparse.EntryHelp, textparse.EntryUnit:
		return s.takeMetadata(kind)
	default:
		return nil
	}
	s.scraped++
	if original != nil {
		r.text = original[:len(r.text)]
	}
	key := textKey(r.text)
	i := s.entryOf(key)
	isNew := i < 0
	if isNew {
		i = len(s.cache.entries)
		if err := s.appendEntry(key); err != nil {
			return err
		}
	}
	s.learner.sample(r.text, &s.cache.entries[i])
	return s.takeEntry(i, &r, at, isNew)
}

// entryOf returns the index of the entry with that key, or -1.
func (s *parsing) entryOf(key uint64) int {
	entries := s.cache.entries
	return s.findEntry.find(key, len(entries), func(i int) uint64 { return entries[i].key })
}

// takeEntry takes a sample of the entry at an index. at is its own timestamp, if it has one.
func (s *parsing) takeEntry(i int, r *reading, at *int64, isNew bool) error {
	c := s.cache
	r.at = s.at
	ownTime := at != nil && c.config.HonorTimestamps
	if ownTime {
		r.at = *at
	}
	e := &c.entries[i]
	again := e.seen
	accepted, err := s.takeSample(i, r, ownTime, again)
	if again || !accepted {
		s.learner.giveUp() // the entries are not the page's lines, or its metadata is not all sent
	}
	if isNew && !accepted {
		c.labels.plain = c.labels.plain[:e.place] // A dropped series counts as accepted, so this one has a place.
		c.entries = slices.Delete(c.entries, i, i+1)
		return err
	}
	overLimit := s.overSamples || s.overBuckets
	if isNew && !e.dropped() && !overLimit {
		s.added++
	}
	if !again {
		e.seen = true
		s.order = append(s.order, int32(i))
	}
	if err == nil && accepted && (isNew || again) {
		return s.charge(e, isNew)
	}
	return err
}

// charge counts a line that is new, or that names its series once more.
func (s *parsing) charge(e *entry, isNew bool) error {
	bytes := s.cache.entryFootprint(e)
	if !e.dropped() {
		size := int64(len(s.cache.labelsOf(e)))
		bytes.add(footprint{kept: size / packedRatio, work: labelCopies * size})
	}
	if !isNew {
		bytes = footprint{work: bytes.work}
	}
	return s.loop.claim.grow(bytes)
}

// takeSample reports whether the sample was accepted, or dropped by relabelling. again says
// that the page has named its entry before.
func (s *parsing) takeSample(i int, r *reading, ownTime, again bool) (bool, error) {
	e := &s.cache.entries[i]
	if e.dropped() {
		return true, nil
	}
	if again && !ownTime {
		s.refuse(i, r, reasonDuplicate)
		delete(s.cache.origins, e.key)
		s.kept++
		return false, nil
	}
	if s.loop.scraper.options.Features.StartTimestamps && !r.skimmed {
		r.start = s.parser.StartTimestamp()
	}
	s.readExemplars(r)
	ofNative := s.to.nativeExemplars(r)
	if s.family.open != nil && !belongs(s.cache.nameOf(e), s.family.open) {
		s.family.open = nil
	}
	var accepted bool
	var err error
	if s.cache.origins == nil {
		accepted, err = s.add(i, r, ownTime)
	} else {
		accepted, err = s.addFromOrigin(i, r, ownTime)
	}
	if err != nil {
		return false, err
	}
	s.kept++
	if accepted && !r.skipped {
		if s.family.open != nil {
			s.to.describe(*s.family.open)
			s.family.open = nil
		}
		if len(s.exemplars) > 0 {
			_ = s.to.addExemplars(string(r.text), s.exemplars) // one that breaks a rule does not fail the scrape
		} else if r.exemplar != nil {
			s.to.addPlainExemplar(i, r)
		} else if ofNative.count > 0 {
			s.to.addNativeExemplars(i, r, ofNative)
		}
	}
	return accepted, nil
}

func (s *parsing) readExemplars(r *reading) {
	s.exemplars = s.exemplars[:0]
	for !r.skimmed {
		n := len(s.exemplars)
		x := &append(s.exemplars, exemplar.Exemplar{})[n] // a variable would be allocated for each sample
		if !s.parser.Exemplar(x) {
			break
		}
		if !x.HasTs {
			if r.h != nil || r.fh != nil {
				s.to.refuseExemplar(string(r.text), series.ReasonInvalidExemplar, "a native histogram needs exemplars with a timestamp")
				continue // it could not be told from its repeats
			}
			x.Ts = r.at
		}
		s.exemplars = slices.Grow(append(s.exemplars, *x), 1)
	}
	slices.SortFunc(s.exemplars, exemplar.Compare)
}

// appendEntry adds an entry for the series at which the parser stands.
func (s *parsing) appendEntry(key uint64) error {
	c, e := s.cache, entry{key: key, place: noPlace}
	var exposed labels.Labels
	s.parser.Labels(&exposed)
	if ls := c.relabel(exposed); !ls.IsEmpty() {
		if !ls.Has(series.MetricName) {
			return fmt.Errorf("missing metric name (%s label)", series.MetricName)
		}
		if !ls.IsValid(c.config.MetricNameValidationScheme) {
			return fmt.Errorf("invalid metric name or label names: %s", ls)
		}
		if err := checkLabelLimits(ls, c.config); err != nil {
			s.loop.metrics.overLabelLimits.Inc()
			return err
		}
		s.to.encoded = series.AppendLabels(s.to.encoded[:0], ls)
		if !c.labels.fits(s.to.encoded) {
			return errLabelBytes
		}
		c.labels.add(&e, s.to.encoded)
	}
	c.entries = append(c.entries, e)
	return nil
}

// checkLabelLimits returns Prometheus's errors.
func checkLabelLimits(ls labels.Labels, c *config.ScrapeConfig) error {
	over := func(n int, limit uint) bool { return limit > 0 && uint(n) > limit }
	metric := ls.Get(series.MetricName)
	if over(ls.Len(), c.LabelLimit) {
		return fmt.Errorf("label_limit exceeded (metric: %.50s, number of labels: %d, limit: %d)", metric, ls.Len(), c.LabelLimit)
	}
	return ls.Validate(func(l labels.Label) error {
		switch {
		case over(len(l.Name), c.LabelNameLengthLimit):
			return fmt.Errorf("label_name_length_limit exceeded (metric: %.50s, label name: %.50s, length: %d, limit: %d)",
				metric, l.Name, len(l.Name), c.LabelNameLengthLimit)
		case over(len(l.Value), c.LabelValueLengthLimit):
			return fmt.Errorf("label_value_length_limit exceeded (metric: %.50s, label name: %.50s, value: %.50q, length: %d, limit: %d)",
				metric, l.Name, l.Value, len(l.Value), c.LabelValueLengthLimit)
		}
		return nil
	})
}

// takeMetadata takes a comment of type, help or unit.
func (s *parsing) takeMetadata(comment textparse.Entry) error {
	var name, text []byte
	var kind model.MetricType
	switch comment {
	case textparse.EntryType:
		name, kind = s.parser.Type()
	case textparse.EntryHelp:
		name, text = s.parser.Help()
	default:
		name, text = s.parser.Unit()
	}
	return s.takeComment(comment, name, text, kind)
}

// takeComment takes the kind of a family, or the text of its help or unit.
func (s *parsing) takeComment(comment textparse.Entry, name, text []byte, kind model.MetricType) error {
	list := s.cache.families.list
	i := s.findFamily.next - 1 // a family's comments follow one another
	if i < 0 || list[i].Metric != string(name) {
		i = s.findFamily.find(textKey(name), len(list), func(i int) uint64 { return maphash.String(textSeed, list[i].Metric) })
	}
	var m series.Metadata
	var owned bool
	var before footprint
	if i < 0 {
		i = len(list)
		s.family.open = nil
		m = series.Metadata{Metric: string(name), Type: model.MetricTypeUnknown}
	} else {
		s.family.open = list[i].Metadata
		m = *s.family.open
		owned = list[i].owned
		before = list[i].footprint()
	}
	switch {
	case comment == textparse.EntryType:
		m.Type = kind
	case comment == textparse.EntryHelp && m.Help != string(text):
		m.Help = string(text)
	case comment == textparse.EntryUnit && m.Unit != string(text):
		m.Unit = string(text)
	}
	if s.family.open == nil || m != *s.family.open {
		s.family.open, owned = s.loop.scraper.memory.metadata.intern(m)
		s.learner.giveUp() // samples before this comment get other metadata from the same page next time
	}
	s.family.declared = s.family.open
	s.cache.families.set(i, s.family.open, owned)
	if after := s.cache.families.list[i].footprint(); after.kept > before.kept {
		return s.loop.claim.grow(footprint{kept: after.kept - before.kept, work: after.work - before.work})
	}
	return nil
}
