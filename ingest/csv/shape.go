package csv

import (
	"bytes"
	"regexp"
	"slices"
	"time"
)

// shape is what the first rows of a file say.
type shape struct {
	width  int
	narrow int      // the lesser of the header's width and that of most rows, if they differ
	time   int      // the first column that has times
	names  [][]byte // above the data; nil: none
}

// delimiters are tried in this order: a comma may also be in numbers.
var delimiters = []byte{'\t', ';', '|', ','}

// shapeOf finds the delimiter, unless g has one, and the first row of data; nil if no row has a time.
func shapeOf(head []byte, whole bool, order Dates, g *Guess) *shape {
	try := delimiters
	if g.Delimiter != 0 {
		try = []byte{g.Delimiter}
	}
	tables := make([][][][]byte, len(try))
	for i, d := range try {
		tables[i] = cellsOf(head, whole, d)
		if isInflux(tables[i]) {
			g.Delimiter = d
			g.Annotated = true
			return &shape{}
		}
	}
	for i, d := range try {
		if s := shapeWith(tables[i], order, g); s != nil {
			g.Delimiter = d
			return s
		}
	}
	return nil
}

// cellsOf returns the cells of each row. A row with invalid quotes is cut at its delimiters: it may be a header or data.
func cellsOf(head []byte, whole bool, delimiter byte) (rows [][][]byte) {
	s := splitter{delimiter: delimiter}
	for len(head) > 0 {
		n := s.row(head, whole || len(rows) == 0)
		if n < 0 {
			break
		}
		row := bytes.TrimRight(head[:n], "\r\n")
		head = head[n:]
		s.text = nil // The cells of earlier rows keep theirs.
		cells, err := s.split(row)
		if err != nil || bytes.IndexByte(row, '{') >= 0 && slices.ContainsFunc(cells, opensBrace) {
			cells = splitHeader(row, delimiter)
		}
		rows = append(rows, slices.Clone(cells))
	}
	return rows
}

// opensBrace reports whether a cell is a series that was cut between two labels.
func opensBrace(cell []byte) bool {
	_, _, ok := parseSeries(string(cell) + "}")
	return ok && bytes.IndexByte(cell, '}') < 0
}

// isInflux reports whether one of the first rows begins an export of InfluxDB.
func isInflux(rows [][][]byte) bool {
	const titleRowsMax = 8
	for i, cells := range rows[:min(len(rows), titleRowsMax)] {
		if len(cells) > 1 && isAnnotated(cells) || isInfluxQL(rows[i:]) {
			return true
		}
	}
	return false
}

// shapeWith finds the usual width of rows, the header, and the rows to skip.
func shapeWith(rows [][][]byte, order Dates, g *Guess) *shape {
	widths := map[int]int{}
	s := &shape{}
	for _, cells := range rows {
		if !blank(cells) {
			if widths[len(cells)]++; widths[len(cells)] > widths[s.width] {
				s.width = len(cells)
			}
		}
	}
	if s.width < 2 {
		return nil
	}
	all := slices.DeleteFunc(candidates(""), func(c candidate) bool { return c.rival && c.order != order })
	isTime := func(cell []byte) bool {
		return len(cell) > 0 && slices.ContainsFunc(all, func(m candidate) bool {
			t, ok := m.parse(cell, time.UTC)
			return ok && !m.clock && (m.unit == 0 || plausible(t))
		})
	}
	for i, cells := range rows {
		if len(cells) != s.width {
			continue
		}
		if s.time = slices.IndexFunc(cells, isTime); s.time >= 0 && !datedTitle(rows[i:], s.time, isTime) {
			g.Skip = s.readTop(rows[:i+1], isTime)
			return s
		}
	}
	return nil
}

// datedTitle reports whether the first of some rows, which has a time in a column, is a title such as "Start,2024-01-31".
// It has no value, and a header follows before any data does.
func datedTitle(rows [][][]byte, column int, isTime func([]byte) bool) bool {
	const belowMax = 32
	if slices.ContainsFunc(rows[0][:column], numeric) || slices.ContainsFunc(rows[0][column+1:], numeric) {
		return false
	}
	for i := 1; i < min(len(rows)-1, belowMax); i++ {
		at := slices.IndexFunc(rows[i], timeHeaders.Match)
		if at >= 0 && at != column && at < len(rows[i+1]) && isTime(rows[i+1][at]) {
			return true
		}
	}
	// The header may have any words. Then it must differ from a note between rows that lack their values.
	for i := 1; i < min(len(rows)-1, belowMax) && !isData(rows[i], isTime); i++ {
		onlyNames := filled(rows[i]) > 1 && !hasValues(rows[i]) && !slices.ContainsFunc(rows[i], isTime)
		otherShape := filled(rows[i]) > filled(rows[0]) || slices.IndexFunc(rows[i+1], isTime) != column
		next := rows[i+1 : min(i+3, len(rows))]
		if onlyNames && otherShape && slices.ContainsFunc(next, func(c [][]byte) bool { return isData(c, isTime) }) {
			return true
		}
	}
	return false
}

// isData reports whether a row has a time, and a number beside it.
func isData(cells [][]byte, isTime func([]byte) bool) bool {
	at := slices.IndexFunc(cells, isTime)
	return at >= 0 && (slices.ContainsFunc(cells[:at], numeric) || slices.ContainsFunc(cells[at+1:], numeric))
}

// readTop finds the header among rows, of which the last is usual data, and returns how many rows are above all data.
func (s *shape) readTop(rows [][][]byte, isTime func([]byte) bool) int {
	first := len(rows) - 1
	timed := make([]bool, len(rows))
	header := -1
	for i, cells := range rows[:first] {
		timed[i] = s.time < len(cells) && isTime(cells[s.time])
		switch {
		case timed[i] && (slices.ContainsFunc(cells[:s.time], numeric) || slices.ContainsFunc(cells[s.time+1:], numeric)):
			first = min(first, i)
		case !timed[i] && len(cells) == s.width && s.betterNames(cells, isTime):
			header = i
			s.names = cells
		}
	}
	// Damaged rows lie between the header and the data: they lack their time or their values.
	for i := first - 1; i >= 0 && i != header; i-- {
		belowNames := header >= 0 && header < i && !slices.ContainsFunc(s.names, numeric)
		if timed[i] && (header < i && i > 0 || filled(rows[i]) > 1) || belowNames && hasValues(rows[i]) {
			first = i
		} else if !blank(rows[i]) {
			break
		}
	}
	s.findOtherHeader(rows[:first], len(rows[first]))
	return first
}

// betterNames reports whether a row is rather the header than the one above it. Units may follow the names, and titles precede them.
func (s *shape) betterNames(cells [][]byte, isTime func([]byte) bool) bool {
	if more := filled(cells) - filled(s.names); more != 0 || s.names == nil {
		return more > 0
	}
	if slices.ContainsFunc(s.names, isTime) { // a title such as "Date,2024-01-31"
		return true
	}
	namesTime := timeHeaders.Match(cells[s.time]) || timeWords.Match(cells[s.time])
	return namesTime && !timeHeaders.Match(s.names[s.time])
}

// timeWords are found in longer headers of a column of times, such as "Start Interval Date/Time".
var timeWords = regexp.MustCompile(`(?i)date|time|datum|zeit`)

// timeHeaders are the usual headers of a column of times.
var timeHeaders = regexp.MustCompile(`(?i)^((date|time|stamp|datum|zeit|ts)[ _/]?)+$`)

// findOtherHeader looks for a header that is narrower or wider than most rows. It names its column of
// times as such, or is as wide as the first row of data.
func (s *shape) findOtherHeader(above [][][]byte, firstWidth int) {
	if s.names != nil {
		return
	}
	var header [][]byte
	for _, cells := range above {
		if s.time < len(cells) && filled(cells) > 1 && (timeHeaders.Match(cells[s.time]) || len(cells) == firstWidth && header == nil) {
			header = cells
		}
	}
	if header == nil {
		return
	}
	s.narrow = min(s.width, len(header))
	s.width = max(s.width, len(header))
	s.names = make([][]byte, s.width)
	copy(s.names, header)
}

// renames reports whether a row is a second header, which gives the columns other names.
func (s *shape) renames(cells [][]byte) bool {
	return len(cells) == len(s.names) && len(cells[s.time]) > 0 && bytes.Equal(cells[s.time], s.names[s.time]) &&
		!slices.EqualFunc(cells, s.names, func(cell, name []byte) bool { return len(name) == 0 || bytes.Equal(cell, name) })
}

// isHeader reports whether a row repeats the header.
func (s *shape) isHeader(cells [][]byte) bool {
	return s.names != nil && slices.EqualFunc(cells, s.names, bytes.Equal)
}

// hasOnlyText reports whether a row has neither a time nor a value.
func (s *shape) hasOnlyText(cells [][]byte) bool {
	lacksTime := s.time < len(cells) && len(cells[s.time]) == 0
	return lacksTime && !hasValues(cells)
}

// filled counts the cells that are not empty.
func filled(cells [][]byte) (n int) {
	for _, c := range cells {
		n += min(len(c), 1)
	}
	return n
}

// hasValues reports whether a row has numbers without a unit. A row of units may have 1/s.
func hasValues(cells [][]byte) bool { return slices.ContainsFunc(cells, plainNumber) }

// plainNumber reports whether a cell is a number with either decimal separator.
func plainNumber(cell []byte) bool {
	_, point := number(cell, '.')
	_, comma := number(cell, ',')
	return point || comma
}

// numeric reports whether a cell is a number, with a unit or without.
func numeric(cell []byte) bool {
	if plainNumber(cell) {
		return true
	}
	q, ok := quantityOf(cell, "")
	if !ok {
		return false
	}
	_, point := q.value('.')
	_, comma := q.value(',')
	return point || comma
}
