package scrape

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/prometheus/prometheus/model/textparse"
	"google.golang.org/protobuf/encoding/protowire"
)

// A page in protobuf spares the parser its known series too:
//
//  1. protoPage reads the values, and gives each sample a mark. If it cannot, the whole page goes to the parser.
//  2. A page with the marks and the metadata of the last one repeats its layout.
//  3. In any other page, a metric is known if the last page had the marks of all its samples.
//  4. The parser reads the other metrics, and the families that protoPage has declined, when their turn comes.
//     So all labels are the parser's, and every error is its own, at its own place.

// readProtobuf takes step 1, unless the pass has taken it with success.
func (p *pass) readProtobuf(body []byte) bool {
	if !p.hasProto {
		o := p.parserOptions()
		p.hasProto = p.to.proto.read(body, protoOptions{
			itemsMax:     skimLines * p.cache.size(),
			converted:    o.ConvertClassicHistogramsToNHCB,
			ignoreNative: o.IgnoreNativeHistograms,
			keepClassic:  o.KeepClassicOnClassicAndNativeHistograms,
			starts:       p.loop.scraper.options.Features.StartTimestamps,
		})
		p.loop.claim.hold(p.to.proto.bytes())
	}
	return p.hasProto
}

// matchProtobuf reports whether a page has the layout.
func (p *pass) matchProtobuf(body []byte) bool {
	c, page := p.cache, &p.to.proto
	if !c.layout.known || !p.readProtobuf(body) {
		return false
	}
	return page.complete && page.shape == c.layout.spans && len(page.samples) == len(c.entries)
}

// repeatProtobuf is repeat for protobuf.
func (p *pass) repeatProtobuf(body []byte) error {
	c := p.cache
	r := reading{protobuf: true, page: body}
	for i := range p.to.proto.samples {
		one := &p.to.proto.samples[i]
		p.scraped++
		e := &c.entries[i]
		e.seen = true
		if e.dropped() {
			continue
		}
		ownTime := one.at != 0 && c.config.HonorTimestamps
		p.to.proto.setValue(&r, one)
		r.at = p.at
		if ownTime {
			r.at = one.at
		}
		exemplars := p.to.nativeExemplars(&r)
		accepted, err := p.add(i, &r, ownTime)
		if err != nil {
			return err
		}
		if accepted && exemplars.count > 0 {
			p.to.addNativeExemplars(i, &r, exemplars)
		}
		if accepted && one.exemplar.to != 0 && !c.layout.hasExemplar(i, one.exemplar.of(body)) {
			r.exemplar = one.exemplar.of(body)
			p.to.addPlainExemplar(i, &r)
		}
		p.kept++
	}
	return nil
}

// protoParsing takes steps 3 and 4.
type protoParsing struct {
	*parsing
	body    []byte
	options textparse.ParserOptions
	marks   []fingerprint // of the entries in the pass's order
}

// takeProtobuf takes a page that readProtobuf has accepted, and returns its layout. marks are those of the last page.
func (s *parsing) takeProtobuf(body []byte, marks []fingerprint) (layout, error) {
	page := &s.to.proto
	s.findMarks(marks)
	p := protoParsing{parsing: s, body: body, options: s.parserOptions(), marks: marks[:0]}
	if n := len(s.cache.entries); cap(marks) < n || cap(marks) > 2*n {
		p.marks = make([]fingerprint, 0, n)
	}
	samples := page.samples
	for i := range page.families {
		f := &page.families[i]
		if err := p.takeFamily(f, samples[:f.samples]); err != nil {
			return layout{}, err
		}
		samples = samples[f.samples:]
	}
	repeatable := page.complete && !s.learner.gaveUp && s.cache.origins == nil
	return layout{known: repeatable, protobuf: true, contentType: s.contentType, spans: page.shape, marks: p.marks}, nil
}

// findMarks gives each sample the index of its entry, or -1.
func (s *parsing) findMarks(marks []fingerprint) {
	for i := range s.to.proto.samples {
		one := &s.to.proto.samples[i]
		one.entry = int32(s.findEntry.find(uint64(one.mark), len(marks), func(i int) uint64 { return uint64(marks[i]) }))
	}
	s.findEntry = finder{table: s.findEntry.table[:0]} // From here on it finds keys.
}

// noteMark follows each sample, and keeps its mark if the sample has put an entry into the order.
func (p *protoParsing) noteMark(mark fingerprint) {
	if len(p.marks) < len(p.order) {
		p.marks = append(p.marks, mark)
	}
}

func (p *protoParsing) takeFamily(f *protoFamily, samples []protoSample) error {
	if len(samples) == 0 {
		return p.parseFamily(f)
	}
	name := f.name.of(p.body)
	err := p.takeComment(textparse.EntryHelp, name, f.help.of(p.body), "")
	if unit := f.unit.of(p.body); err == nil && len(unit) > 0 {
		err = p.takeComment(textparse.EntryUnit, name, unit, "")
	}
	if err == nil {
		err = p.takeComment(textparse.EntryType, name, nil, protoKinds[f.kind].name)
	}
	for err == nil && len(samples) > 0 {
		count, known := firstMetrics(samples)
		if f.hasNative && count < len(samples) {
			// The parser and exemplarCursor cannot take over each other's position.
			count, known = len(samples), false
		}
		if known {
			err = p.takeKnownSamples(samples[:count])
		} else {
			err = p.parseMetrics(f, samples[:count])
		}
		samples = samples[count:]
	}
	return err
}

// firstMetrics counts the samples of the leading metrics that are all known, or all not.
func firstMetrics(samples []protoSample) (count int, known bool) {
	for count < len(samples) {
		end, found := count, true
		for ; end < len(samples) && samples[end].metric == samples[count].metric; end++ {
			found = found && samples[end].entry >= 0
		}
		if count > 0 && found != known {
			break
		}
		count, known = end, found
	}
	return count, known
}

func (p *protoParsing) takeKnownSamples(samples []protoSample) error {
	for i := range samples {
		one := &samples[i]
		p.scraped++
		r := reading{skimmed: true, protobuf: true, page: p.body}
		p.to.proto.setValue(&r, one)
		if one.exemplar.to != 0 {
			r.exemplar = one.exemplar.of(p.body)
		}
		var at *int64
		if one.at != 0 {
			at = &one.at
		}
		if err := p.takeEntry(int(one.entry), &r, at, false); err != nil {
			return err
		}
		p.noteMark(one.mark)
		p.findEntry.next = int(one.entry) + 1
	}
	return nil
}

func (p *protoParsing) openParser(families []byte) {
	o := p.options
	p.parser = textparse.NewProtobufParser(families, o.IgnoreNativeHistograms, o.KeepClassicOnClassicAndNativeHistograms,
		o.ConvertClassicHistogramsToNHCB, o.EnableTypeAndUnitLabels, nil)
}

// parseFamily has the parser read a family whose samples have no marks.
func (p *protoParsing) parseFamily(f *protoFamily) error {
	p.openParser(f.whole.of(p.body))
	for {
		if err := p.takeNext(nil); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		p.noteMark(fingerprint(0).with(uint64(len(p.marks)))) // Equal placeholders would crowd the table of a finder.
	}
}

// parseMetrics has the parser read adjacent metrics as a family of their own.
func (p *protoParsing) parseMetrics(f *protoFamily, samples []protoSample) error {
	head := protowire.AppendBytes([]byte{1<<3 | wireBytes}, f.name.of(p.body))
	head = append(head, 3<<3|wireVarint, byte(f.kind))
	head = protowire.AppendBytes(append(head, 5<<3|wireBytes), f.unit.of(p.body))
	metrics := p.body[samples[0].metric.from:samples[len(samples)-1].metric.to]

	claim, size := &p.loop.claim, len(head)+len(metrics)
	excerpt := binary.AppendUvarint(claim.buffer(binary.MaxVarintLen32+size), uint64(size))
	defer claim.recycle(excerpt)
	defer claim.release(excerpt)
	p.openParser(append(append(excerpt, head...), metrics...))

	var err error
	for item := textparse.EntryInvalid; err == nil && item != textparse.EntryType; { // takeFamily has taken the metadata.
		item, err = p.parser.Next()
	}
	for i := 0; err == nil && i < len(samples); i++ {
		err = p.takeNext(nil)
		p.noteMark(samples[i].mark)
	}
	return err
}
