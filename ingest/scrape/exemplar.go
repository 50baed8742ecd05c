package scrape

import (
	"bytes"
	"unicode/utf8"

	"github.com/varve-db/varve/series"
)

// exemplarMark stands before the labels of an exemplar in OpenMetrics.
const exemplarMark = " # {"

// readExemplar reads the rest of a line behind exemplarMark, and adds the labels to a batch unless that is nil.
// It accepts less than the parser: at least one label, no quoted name, and values in ASCII without escapes.
func readExemplar(b []byte, to *series.Batch) (v lineValue, ok bool) {
	for {
		name, value, rest, ok := cutPlainLabel(b)
		delimited := len(rest) > 0 && (rest[0] == ',' || rest[0] == '}')
		if !ok || !delimited {
			return v, false
		}
		if to != nil {
			to.AddLabel(name, value)
		}
		b = rest[1:]
		if rest[0] == '}' {
			return readNumbers(b, true)
		}
	}
}

func cutPlainLabel(b []byte) (name, value, rest []byte, ok bool) {
	n := 0
	for n < len(b) && fitsLabelName(b[n], n) {
		n++
	}
	rest, ok = bytes.CutPrefix(b[n:], []byte(`="`))
	for i, c := range rest {
		needsParser := c == '\\' || c < ' ' || c >= utf8.RuneSelf
		if c == '"' || needsParser {
			return b[:n], rest[:i], rest[i+1:], ok && n > 0 && c == '"'
		}
	}
	return nil, nil, nil, false
}

// fitsLabelName reports whether an unquoted name may have c at a position.
func fitsLabelName(c byte, position int) bool {
	letter := c == '_' || (c|' ')-'a' < 26
	return letter || position > 0 && c-'0' <= 9
}

// addPlainExemplar adds an exemplar that the parser has not read to the row begun last, which is of the entry at i.
func (t *transaction) addPlainExemplar(i int, r *reading) {
	t.batch.BeginLabels()
	var x lineValue
	text := r.exemplar
	if r.protobuf {
		x, _ = readProtoExemplar(text, &t.batch) // protoPage has accepted it.
	} else {
		text = text[:bytes.IndexByte(text, '\n')]
		x, _ = readExemplar(text, &t.batch) // cutValue or match has accepted it.
	}
	if !x.hasAt {
		x.at = r.at // So the same text is another exemplar in the next scrape.
	} else if stored := t.cache.layout.exemplars; i < len(stored) {
		stored[i] = textKey(text)
	}
	if reason, detail := t.batch.AddExemplar(x.at, x.v, t.scraper.options.LabelRules); reason != "" {
		t.refuseExemplar(t.spelling(i, r), reason, detail)
	}
}

// hasExemplar reports whether an earlier scrape has stored this exemplar of the entry at i.
func (l *layout) hasExemplar(i int, text []byte) bool {
	return i < len(l.exemplars) && l.exemplars[i] == textKey(text)
}
