package remotewrite

// shortFieldEnd returns the end of the field at b[i:] if it has the tag t and fewer than 128
// bytes; otherwise 0. Its contents begin at i+2.
func shortFieldEnd(b []byte, i int, t byte) int {
	if len(b)-i < 2 || b[i] != t || b[i+1] >= 0x80 || i+2+int(b[i+1]) > len(b) {
		return 0
	}
	return i + 2 + int(b[i+1])
}

func shortSeriesEnd(body []byte, i int) int { return shortFieldEnd(body, i, 5<<3|wireBytes) }

// usualSeriesV2 decodes the short series field b[start:] in one pass, if it has packed label
// references, one sample and perhaps metadata, in this order. It leaves any other series,
// and the wording of every error, to seriesV2.
func (d *Decoder) usualSeriesV2(b []byte, start int) error {
	from := start + 2
	refsEnd := shortFieldEnd(b, from, tagRefsV2)
	sampleEnd := shortFieldEnd(b, refsEnd, tagSampleV2)
	if refsEnd == 0 || sampleEnd == 0 {
		return d.seriesV2(b, from, start)
	}
	var m metadataRefs
	s, ok := sampleOf(b[:sampleEnd], refsEnd+2, true)
	if ok && sampleEnd < len(b) {
		ok = shortFieldEnd(b, sampleEnd, tagMetadataV2) == len(b) && m.read(b, sampleEnd+2) &&
			uint(max(m.help, m.unit)) < uint(len(d.symbols.Places))
	}
	if !ok {
		return d.seriesV2(b, from, start)
	}
	if d.refs = d.refs[:0]; d.readRefs(b, from+1, tagRefsV2) < 0 {
		return d.seriesV2(b, from, start)
	}
	one := contents{samples: 1}
	number := d.dst.Known().MatchSymbols(d.refs, &d.symbols)
	if number == 0 {
		return d.rowV2(b, refsEnd, start, one, m)
	}
	if err := d.charge(one.bytes()); err != nil {
		return err
	}
	if d.discard = false; s.start == 0 {
		d.dst.AddKnownSample(number, s.timestamp, s.value)
	} else {
		d.dst.AddKnownRow(number)
		d.dst.AddSample(s.timestamp, s.start, s.value)
	}
	if m.none() {
		return nil
	}
	return d.metadataV2(d.metricSymbol(), false, m)
}
