package scrape

import (
	"bytes"
	"math"

	"github.com/prometheus/prometheus/model/textparse"

	"github.com/varve-db/varve/series/decimal"
)

// layout says that the cache's entries spell the last page, apart from values and timestamps:
//
//	for each entry:  before  text  " "  value  [" " timestamp]  "\n"
//	then:            end
//
// The parser would find the same series and metadata in a page that repeats these bytes.
// The zero value matches no page.
type layout struct {
	known       bool
	openMetrics bool
	contentType string
	end         *string // nil: empty
}

// lineValue is the end of a sample's line.
type lineValue struct {
	v     float64
	at    int64
	hasAt bool
}

// match appends the value of each entry to values, and reports whether body has the layout.
func (l *layout) match(body []byte, entries []entry, values []lineValue) ([]lineValue, bool) {
	if !l.known {
		return values, false
	}
	for i := range entries {
		e := &entries[i]
		var ok bool
		if e.before != nil {
			if body, ok = cutText(body, *e.before); !ok {
				return values, false
			}
		}
		if body, ok = cutText(body, e.line.text); !ok {
			return values, false
		}
		var v lineValue
		if v, body, ok = cutValue(body, l.openMetrics); !ok {
			return values, false
		}
		values = append(values, v)
	}
	return values, isText(body, l.end)
}

func cutText(b []byte, text string) (rest []byte, ok bool) {
	if len(b) < len(text) || string(b[:len(text)]) != text {
		return nil, false
	}
	return b[len(text):], true
}

func isText(b []byte, text *string) bool {
	if text == nil {
		return len(b) == 0
	}
	return string(b) == *text
}

// cutValue reads the rest of a line behind its series. It accepts less than the parser: no
// exemplar, and no other space than one blank between the parts.
func cutValue(b []byte, openMetrics bool) (v lineValue, rest []byte, ok bool) {
	if len(b) >= 3 && b[0] == ' ' && b[1]-'0' <= 9 && b[2] == '\n' { // about half of all values
		return lineValue{v: float64(b[1] - '0')}, b[3:], true
	}
	end := bytes.IndexByte(b, '\n')
	if end < 2 || b[0] != ' ' {
		return v, nil, false
	}
	number, stamp := b[1:end], []byte(nil)
	if blank := bytes.IndexByte(number, ' '); blank >= 0 {
		number, stamp = number[:blank], number[blank+1:]
		v.hasAt = true
	}
	if v.v, ok = decimal.Float(number); ok && v.hasAt {
		v.at, ok = readTimestamp(stamp, openMetrics)
	}
	return v, b[end+1:], ok
}

func readTimestamp(b []byte, openMetrics bool) (int64, bool) {
	if openMetrics {
		seconds, ok := decimal.Float(b)
		return int64(seconds * 1000), ok && !math.IsNaN(seconds) && !math.IsInf(seconds, 0)
	}
	if len(b) == 0 || b[0]-'0' > 9 { // the text format has no signs
		return 0, false
	}
	return decimal.Int(b)
}

// repeat takes the values of a page that has the layout.
func (p *pass) repeat(values []lineValue) error {
	honor := p.cache.config.HonorTimestamps
	var r reading
	for i, v := range values {
		p.scraped++
		e := &p.cache.entries[i]
		e.seen = true
		if e.line.name == "" {
			continue
		}
		ownTime := v.hasAt && honor
		r.v = v.v
		r.at = p.at
		if ownTime {
			r.at = v.at
		}
		if _, err := p.add(i, &r, ownTime); err != nil {
			return err
		}
		p.kept++
	}
	return nil
}

// learner finds the layout of a page while it is parsed.
type learner struct {
	body        []byte // nil once the page is known to have no layout
	done        int    // bytes of it
	openMetrics bool
}

// newLearner learns only from the parsers that read each line by itself.
func newLearner(parser textparse.Parser, body []byte, startTimestamps bool) learner {
	switch parser.(type) {
	case *textparse.PromParser:
		return learner{body: body}
	case *textparse.OpenMetricsParser:
		if !startTimestamps { // which are the values of other lines
			return learner{body: body, openMetrics: true}
		}
	}
	return learner{}
}

func (l *learner) giveUp() { l.body = nil }

// sample takes the next series, whose text the parser has cut from the page.
func (l *learner) sample(text []byte, e *entry, s *shared) {
	if l.body == nil {
		return
	}
	from := cap(l.body) - cap(text)
	if from < l.done || from >= len(l.body) || len(text) == 0 || &l.body[from] != &text[0] {
		l.giveUp() // the parser reads a copy
		return
	}
	_, rest, ok := cutValue(l.body[from+len(text):], l.openMetrics)
	if !ok {
		l.giveUp()
		return
	}
	if before := l.body[l.done:from]; !isText(before, e.before) {
		var isNew bool
		e.before, isNew = s.comment(before)
		e.marks.set(ownsBefore, isNew)
	}
	l.done = len(l.body) - len(rest)
}

// layout returns what was learnt of a page that was parsed to its end.
func (l *learner) layout(contentType string, s *shared) layout {
	if l.body == nil {
		return layout{}
	}
	end, _ := s.comment(l.body[l.done:])
	return layout{known: true, openMetrics: l.openMetrics, contentType: contentType, end: end}
}

func (s *shared) comment(b []byte) (_ *string, isNew bool) {
	if len(b) == 0 {
		return nil, false
	}
	return s.comments.intern(string(b), len(b))
}
