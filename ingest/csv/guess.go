package csv

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/prometheus/common/model"
)

// What Survey cannot find out.
var (
	// ErrUnknown means that a file does not look like a table of samples.
	ErrUnknown = errors.New("the columns cannot be detected")
	// ErrEncoding means that a text is not in UTF-8.
	ErrEncoding = errors.New("the text is not in UTF-8")
	// ErrUnits means that the values of a column cannot be converted to one unit.
	ErrUnits = errors.New("a column has values in different units")
	// ErrZone means that Hints need a zone. An abbreviation may stand for several zones, and says nothing of summer time.
	ErrZone = errors.New("the times are not in UTC")
)

// Hints are what is known of a file already. The zero value knows nothing.
type Hints struct {
	Delimiter byte
	Decimal   byte
	Dates     Dates
	Zone      *time.Location // default UTC, unless a header names another zone
	AsLabels  []string       // the headers or numbers of columns that are labels whatever they hold
	Metric    string         // the name of series whose headers have only labels; default value
	Now       time.Time      // Dates after it are not likely; default: any year of two digits is taken to stand last.
}

// Guess is what Survey made of a file.
type Guess struct {
	Options
	Headers  []string // what stands above the columns; nil: nothing does
	Examples []string // a cell of each column
	Rows     int
	Line     int // of the first row
	// Titles are the first titlesMax lines above the data that have numbers and are not the header.
	Titles []Title
	Doubts Doubts

	zoneTitle   Title // the first zone that a line above the data names
	textColumns []int // those whose cell in the first row is like ="0123", unless all cells are
}

// Title is a line above the data, which is not imported.
type Title struct {
	Line int
	Text string
}

const titlesMax = 10

// Meaning returns an example of a column and how it is read.
func (g *Guess) Meaning(column int) string {
	text, c := g.Examples[column], g.Columns[column]
	read := text
	switch c.Kind {
	case Time:
		if t, ok := c.moment.parse([]byte(text), g.Zone); ok && t.Year() == 0 {
			read = t.Format("15:04:05")
		} else if ok {
			read = t.Format(time.RFC3339)
		}
	case Metric:
		if v, _, ok := g.value(c, []byte(text)); ok {
			read = float(v)
		}
	}
	if read == text {
		return text
	}
	return text + " is " + read
}

const (
	headBytes   = 256 << 10 // by which the shape of a file is found out
	rowBytesMax = 16 << 20
)

// Survey reads a whole file and finds out how it is to be decoded. It returns an
// *Ambiguity for cells that have two meanings, and *Undecided for columns that have.
func Survey(r io.Reader, h Hints) (Guess, error) {
	zoneGiven := h.Zone != nil
	if !zoneGiven {
		h.Zone = time.UTC
	}
	in := bufio.NewReaderSize(r, headBytes)
	head, err := in.Peek(headBytes)
	if err != nil && err != io.EOF {
		return Guess{}, err
	}
	g := Guess{Options: Options{Delimiter: h.Delimiter, Decimal: h.Decimal, Zone: h.Zone, AsLabels: h.AsLabels}}
	shape := shapeOf(head, err == io.EOF, h.Dates, &g)
	if shape == nil {
		return g, fmt.Errorf("%w: no row has a time and something else; times are written as 2024-01-31 15:04:05, for example", ErrUnknown)
	}
	if g.Annotated {
		err := g.surveyAnnotated(func(see func(int, [][]byte)) error { return g.visit(in, see) })
		return g, err
	}
	g.Units = true
	g.Width = shape.width
	g.Narrow = shape.narrow
	for _, c := range shape.names {
		g.Headers = append(g.Headers, string(c))
	}
	columns := make([]survey, shape.width)
	moments := candidates(h.Dates)
	for i := range columns {
		if shape.names != nil {
			columns[i].header = string(shape.names[i])
			_, _, columns[i].series = parseSeries(columns[i].header)
		}
		columns[i].moments = moments
	}
	numberings := g.newNumberings(columns)
	other := 0  // the line of a header with other names
	header := 0 // the last line that has repeated the header
	if err := g.visit(in, func(line int, cells [][]byte) {
		if shape.isHeader(cells) {
			header = line
		}
		// HWiNFO ends a file with its header, and a row that names the device of each column. Neither is data.
		belowHeader := header > 0 && line == header+1
		if line == header || belowHeader && shape.hasOnlyText(cells) {
			g.Rows--
			return
		}
		if other == 0 && shape.renames(cells) {
			other = line
		}
		for i := range min(len(cells), len(columns)) {
			columns[i].add(line, cells[i], &h)
		}
		numberings.addRow(columns, cells)
	}); err != nil {
		return g, err
	}
	if other > 0 {
		return g, fmt.Errorf("%w: line %d is a header with other names, so each table needs its own file", ErrUnknown, other)
	}
	err = g.decide(columns, h)
	// The formats that an *Undecided offers need the zone too.
	if !zoneGiven && (err == nil || errors.As(err, new(*Undecided))) {
		err = cmp.Or(g.checkZone(columns), err)
	}
	return g, err
}

// visit reads the rows below those to skip.
func (g *Guess) visit(in io.Reader, see func(line int, cells [][]byte)) error {
	rows := bufio.NewScanner(in)
	rows.Buffer(make([]byte, 64<<10), rowBytesMax)
	cells := splitter{delimiter: g.Delimiter}
	rows.Split(func(b []byte, atEnd bool) (int, []byte, error) {
		if n := cells.row(b, atEnd); n > 0 {
			return n, b[:n], nil
		}
		return 0, nil, nil
	})
	line := 1
	for n := 0; rows.Scan(); n++ {
		row := rows.Bytes()
		if !utf8.Valid(row) {
			return fmt.Errorf("%w: line %d has %q", ErrEncoding, line, invalid(row))
		}
		if n < g.Skip {
			g.noteZone(line, row)
		}
		if n >= g.Skip {
			if n == g.Skip {
				g.Line = line
			}
			if got, err := cells.split(bytes.TrimRight(row, "\r\n")); err == nil && !blank(got) {
				g.Rows++
				if g.Rows == 1 && len(cells.formulas) < filled(got) {
					g.textColumns = slices.Clone(cells.formulas)
				}
				see(line, got)
			}
		} else if got := splitHeader(bytes.TrimSpace(row), g.Delimiter); len(g.Titles) < titlesMax &&
			slices.ContainsFunc(got, plainNumber) &&
			!slices.EqualFunc(got, g.Headers, func(cell []byte, name string) bool { return string(cell) == name }) {
			g.Titles = append(g.Titles, Title{line, string(clip(bytes.TrimSpace(row)))})
		}
		line += bytes.Count(row, []byte("\n"))
	}
	return rows.Err()
}

// invalid returns the word around the first byte that is not UTF-8.
func invalid(row []byte) []byte {
	at := 0
	for at < len(row) {
		r, n := utf8.DecodeRune(row[at:])
		if r == utf8.RuneError && n == 1 {
			break
		}
		at += n
	}
	const around = 12
	return bytes.TrimSpace(row[max(0, at-around):min(len(row), at+around)])
}

// metricNames are the headers of a column that says which metric a row is of.
var metricNames = regexp.MustCompile(`(?i)^(__name__|metric|metric[ _]?name|measurement|parameter|variable|series|field|name)$`)

// identifiers are the headers of columns whose numbers are names.
var identifiers = regexp.MustCompile(`(?i)(^|[ _.-])(id|nr|no|number|code|serial|uuid)\.?$`)

// counters are the headers of columns that count rows.
var counters = regexp.MustCompile(`(?i)^(#|row|index|line|record|no\.?|nr\.?)$`)

// decide says what each column is.
func (g *Guess) decide(columns []survey, h Hints) error {
	g.Columns = make([]Column, len(columns))
	for i := range columns {
		g.Examples = append(g.Examples, columns[i].example)
	}
	day, err := g.findDays(columns, h.Now)
	if err != nil {
		return err
	}
	unsureClock := g.findClock(columns, day)
	g.findHalves(columns)
	used := map[string]bool{}
	metrics, named := 0, -1
	var numeric []*survey
	for i := range columns {
		s := &columns[i]
		wanted := g.wantsLabel(s.header, i) || s.numbering.namesDevices() || i == unsureClock
		if g.Columns[i].Kind != Ignored || s.cells == 0 || s.numbers > 0 && counters.MatchString(s.header) && !wanted {
			continue
		}
		if g.endsInterval(columns, i) && !wanted {
			continue
		}
		c := Column{Kind: Label}
		isName := identifiers.MatchString(s.header) || slices.Contains(g.textColumns, i) && !s.fractions
		if s.isNumber() && !isName && !wanted {
			c = metricColumn(s, i, h.Metric)
			metrics++
			numeric = append(numeric, s)
		} else if s.series && !wanted {
			return fmt.Errorf("%w: column %d is a series, but %q is no number", ErrUnknown, i+1, s.example)
		} else if metricNames.MatchString(s.header) && named < 0 {
			named = i
		}
		if c.Name == "" {
			c.Name = nameOf(s.header, i, used)
		}
		g.Columns[i] = c
	}
	if metrics == 0 {
		return g.withoutMetric(columns)
	}
	if metrics == 1 && named >= 0 {
		g.Columns[named].Name = "__name__" // Each metric may have its own unit.
	} else if err := g.findUnits(columns); err != nil {
		return err
	}
	g.review(columns)
	if err := g.findDecimal(numeric); err != nil {
		return err
	}
	if unsureClock >= 0 {
		return g.askAboutClock(&columns[unsureClock], unsureClock)
	}
	return g.askAboutIntervals(columns)
}

// intervalEnds are the headers of the columns that say when a row's interval ends.
var intervalEnds = regexp.MustCompile(`(?i)(^|[ _(])(to|until|end|stop|bis|ende|tot|fin)($|[ _)]|date|time)`)

// endsInterval reports whether a column is of the second pair in From date;From time;To date;To time.
// As labels, that pair would make a series of each sample.
func (g *Guess) endsInterval(columns []survey, column int) bool {
	from := slices.IndexFunc(g.Columns, func(c Column) bool { return c.Kind == Time })
	day, clock := from+2, from+3
	inSecondPair := column == day || column == clock
	if !inSecondPair || clock >= len(columns) || g.Columns[from+1].Kind != Time {
		return false
	}
	return columns[day].isTime(false) && columns[clock].isTime(true) && intervalEnds.MatchString(columns[day].header)
}

// wantsLabel reports whether the hints make a column a label.
func (g *Guess) wantsLabel(header string, column int) bool {
	return slices.Contains(g.AsLabels, header) || slices.Contains(g.AsLabels, itoa(column+1))
}

// metricColumn returns the column of some numbers. It has a name if its header is a series.
func metricColumn(s *survey, column int, metric string) Column {
	c := Column{Kind: Metric, Whole: !s.fractions && s.known.cells == 0}
	name, own, ok := parseSeries(s.header)
	if !ok {
		return c
	}
	c.Name = cmp.Or(name, metric, "value")
	if !model.LegacyValidation.IsValidMetricName(c.Name) {
		c.Name = nameOf(c.Name, column, map[string]bool{})
	}
	c.labels = own
	c.Whole = false
	return c
}

// findUnits finds the base unit of each metric.
func (g *Guess) findUnits(columns []survey) error {
	for i := range g.Columns {
		if g.Columns[i].Kind != Metric {
			continue
		}
		unit, err := columns[i].baseUnit()
		if err != nil {
			return fmt.Errorf("column %d: %w", i+1, err)
		}
		g.Columns[i].unit = &unit
		g.nameBaseUnit(i, &columns[i])
	}
	return nil
}

// findDays finds the column of times. It may have only days.
func (g *Guess) findDays(columns []survey, now time.Time) (day int, err error) {
	day = -1
	for i := range columns {
		// A number may also be a value: notations with a day go first.
		if s := &columns[i]; s.isTime(false) && (day < 0 || s.outranks(&columns[day])) {
			day = i
		}
	}
	if day < 0 {
		return 0, fmt.Errorf("%w: none has times in one notation", ErrUnknown)
	}
	g.Columns[day] = columns[day].timeColumn()
	ambiguity, doubt := columns[day].settled(now)
	if ambiguity != nil {
		return 0, ambiguity
	}
	if doubt != nil {
		g.warn("the year has two digits, and %q is read as %s: if it means %s, add --dates=%s",
			doubt.Cell, doubt.Readings[0], doubt.Readings[1], doubt.Orders[1])
	}
	return day, nil
}

// findDecimal finds the decimal separator, which is one for the whole file.
func (g *Guess) findDecimal(columns []*survey) error {
	points, commas := 0, 0
	var either *Ambiguity
	for _, s := range columns {
		points += s.points
		commas += s.commas
		if either == nil || s.either != nil && s.either.Line < either.Line {
			either = s.either
		}
	}
	switch {
	case g.Decimal != 0:
	case either != nil && points == 0 && commas == 0:
		return either
	case points > 0 && commas > 0:
		return fmt.Errorf("%w: some numbers have a decimal point and others a decimal comma", ErrUnknown)
	case commas > 0:
		g.Decimal = ','
	default:
		g.Decimal = '.'
	}
	return nil
}

func itoa(n int) string      { return strconv.Itoa(n) }
func quote(s string) string  { return strconv.Quote(s) }
func float(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
