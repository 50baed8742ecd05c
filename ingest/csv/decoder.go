package csv

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/csvtext"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/decimal"
)

// What can be wrong with a row; ErrMalformed is said with the details.
var (
	ErrMalformed = errors.New("malformed row")
	// ErrTooLarge means that the series of one row would take too much memory: every
	// metric repeats all labels.
	ErrTooLarge = errors.New("the row expands to too much data")
)

// Options are what is known of all rows. The zero value reads what VictoriaMetrics
// reads, once it has columns.
type Options struct {
	Columns   []Column
	Delimiter byte // default: a comma
	// Decimal is the decimal separator, . or , and allows the others, spaces and
	// apostrophes between thousands. Default: a point, and no thousands separator.
	Decimal byte
	// Units allows numbers with a unit, a percent sign or a currency, which become numbers of their base unit.
	Units bool
	// Annotated reads the CSV of InfluxDB 1 or 2, and ignores Columns. AsLabels are the headers of its
	// columns that are labels whatever they hold.
	Annotated bool
	AsLabels  []string
	// Width is how many cells a row has; 0: any number. A wider row is an error if it would lose a number.
	Width int
	// Narrow is how many cells a row needs if it may leave out its last columns; 0: it may not.
	Narrow int
	// Skip is how many rows are above the data. By default the first row is left out if
	// it has names where values should be.
	Skip int
	// Zone is that of times that name none; default UTC.
	Zone *time.Location
	// Now is the time, in milliseconds, of rows without one.
	Now int64
	// Labels are added to every series, in place of those with their names.
	Labels []labels.Label
	// Rules are the limits of label sets.
	Rules series.LabelRules
	// Unmarked, if set, counts the labels that lose the apostrophe which an export has put
	// before text such as =1+1. Without it they keep it.
	Unmarked *atomic.Int64
}

// Decoder decodes the rows of one table after another. Begin makes it ready.
type Decoder struct {
	// Strings counts the values of InfluxDB, and the cells beyond Width, that were skipped because they are strings.
	Strings int
	// Nanos tells the time of the last row from other times that become the same millisecond.
	Nanos int32
	// RepeatedHour counts the rows whose time the clock shows twice.
	RepeatedHour int

	table      annotated
	nameColumn int                // that of the label __name__, or -1; it is set with units
	units      map[unitKey]string // the base unit of each metric's first value
	o          Options
	rows       int    // that were taken
	header     []byte // the last row above the data
	headerRow  int    // the last row that has repeated it
	cells      splitter

	clockHasOffset bool  // A column of times of day says their zone.
	hasHalves      bool  // The last column of times has AM or PM.
	firstRow       error // what is wrong with the first row as data, while that row counts as a header and none has followed

	labels  []label
	samples []sample
}

// unitKey names a metric: by its column, and by its row's label __name__ if there is one.
type unitKey struct {
	column int
	name   string
}

type label struct{ name, value []byte }

type sample struct {
	column int
	value  float64
}

// Begin makes o the options of the rows that follow.
func (d *Decoder) Begin(o Options) {
	if o.Delimiter == 0 {
		o.Delimiter = ','
	}
	if o.Zone == nil {
		o.Zone = time.UTC
	}
	d.o, d.rows = o, 0
	d.header = nil
	d.headerRow = 0
	d.cells.delimiter = o.Delimiter
	d.cells.timeless = !o.Annotated && !slices.ContainsFunc(o.Columns, func(c Column) bool { return c.Kind == Time })
	d.clockHasOffset = slices.ContainsFunc(o.Columns, func(c Column) bool {
		return strings.Contains(c.moment.layout, "07") && !strings.Contains(c.moment.layout, "06")
	})
	d.hasHalves = slices.ContainsFunc(o.Columns, Column.isHalf)
	d.firstRow = nil
	d.table = annotated{}
	d.units = nil
}

// Line decodes one row. A row without values is nothing.
func (d *Decoder) Line(dst *series.Batch, line []byte) error {
	d.rows++
	if d.rows == d.o.Skip {
		d.header = bytes.Clone(line)
	}
	if d.rows <= d.o.Skip || len(bytes.TrimSpace(line)) == 0 {
		return nil
	}
	d.firstRow = nil
	cells, err := d.cells.split(line)
	if err != nil {
		return err
	}
	if d.o.Annotated {
		return d.annotatedLine(dst, cells)
	}
	if d.rows == 1 && d.named(cells) && !d.nearlyData(cells) {
		_, d.firstRow = d.read(cells)
		return nil
	}
	if d.rows == 1 && d.lostLineEnds(cells) {
		return fmt.Errorf("%w: it looks like several rows without their line ends, which curl -d removes: use --data-binary", ErrMalformed)
	}
	if d.o.Width > 0 && len(cells) > d.o.Width && !blank(cells[d.o.Width:]) {
		if err := d.surplus(line, cells); err != nil {
			return err
		}
	}
	at, err := d.read(cells)
	if err != nil && d.o.Skip > 0 && d.named(cells) {
		return d.skipRepeatedHeader(line, cells, err)
	}
	if err != nil || len(d.samples) == 0 {
		return err
	}
	return d.emit(dst, at)
}

// skipRepeatedHeader returns the error of a row without times and values, unless the row is the header again.
// HWiNFO ends a file with its header, and a row that names the device of each column.
func (d *Decoder) skipRepeatedHeader(line []byte, cells [][]byte, err error) error {
	column := slices.IndexFunc(d.o.Columns, func(c Column) bool { return c.Kind == Time })
	if column < 0 || column >= len(cells) {
		return err
	}
	if bytes.Equal(line, d.header) {
		d.headerRow = d.rows
		return nil
	}
	if d.headerRow == d.rows-1 && len(cells[column]) == 0 {
		return nil
	}
	return err
}

// surplus refuses a row that has numbers beyond the last column, and counts the strings there.
func (d *Decoder) surplus(line []byte, cells [][]byte) error {
	if d.o.Delimiter == ',' && splitNumber.Match(line) {
		return fmt.Errorf("%w: it has %d columns and other rows %d: a number with a comma needs quotes", ErrMalformed, len(cells), d.o.Width)
	}
	if slices.ContainsFunc(cells[d.o.Width:], numeric) {
		return fmt.Errorf("%w: it has %d columns and other rows %d: only a format can name the others", ErrMalformed, len(cells), d.o.Width)
	}
	for _, c := range cells[d.o.Width:] {
		if !Missing(c) {
			d.Strings++
		}
	}
	return nil
}

// splitNumber matches a cell of digits before a cell that begins with one.
var splitNumber = regexp.MustCompile(`(^|,)[^,0-9]{0,4}[0-9]+,[0-9]`)

// named reports whether cells are the names of columns: where there are values and
// times below, there is nothing else.
func (d *Decoder) named(cells [][]byte) bool {
	names := 0
	for i, c := range d.o.Columns {
		if i >= len(cells) || c.Kind != Metric && c.Kind != Time || Missing(cells[i]) {
			continue
		}
		var ok bool
		if c.Kind == Metric {
			_, _, ok = d.o.value(c, cells[i])
		} else {
			_, ok = c.moment.parse(cells[i], d.o.Zone)
		}
		if ok {
			return false
		}
		names++
	}
	return names > 0
}

// read takes the labels and the values of a row, and returns its time.
func (d *Decoder) read(cells [][]byte) (at int64, err error) {
	d.labels, d.samples = d.labels[:0], d.samples[:0]
	var moments [3]time.Time
	seen := 0
	for i, c := range d.o.Columns {
		switch {
		case c.Kind == Ignored:
			continue
		case i >= len(cells):
			if blank(cells) {
				return 0, nil
			}
			if d.o.Narrow > 0 && len(cells) >= d.o.Narrow {
				continue
			}
			return 0, fmt.Errorf("%w: it has %d columns, the format names column %d", ErrMalformed, len(cells), len(d.o.Columns))
		case c.Kind == Label:
			if len(cells[i]) > 0 {
				d.labels = append(d.labels, label{[]byte(c.Name), d.unmark(cells[i])})
			}
		case Missing(cells[i]):
		case c.Kind == Metric:
			v, err := d.measure(cells, i)
			if err != nil {
				return 0, err
			}
			d.samples = append(d.samples, sample{i, v})
		default:
			t, ok := c.moment.parse(cells[i], d.o.Zone)
			if !ok {
				return 0, fmt.Errorf("%w: column %d: %q is no time in the notation %s", ErrMalformed, i+1, clip(cells[i]), c.Name)
			}
			moments[seen] = t
			seen++
		}
	}
	return d.moment(moments[:seen])
}

// value reads a cell of a metric, and returns its base unit.
func (o *Options) value(c Column, cell []byte) (v float64, unit string, ok bool) {
	if v, ok = number(cell, o.Decimal); ok || !o.Units {
		return v, "", ok
	}
	q, ok := quantityOf(cell, c.Name)
	if !ok {
		return 0, "", false
	}
	v, ok = q.value(o.Decimal)
	return v, q.unit, ok
}

// measure reads the value in a column. All values of a metric must have one base unit.
func (d *Decoder) measure(cells [][]byte, column int) (float64, error) {
	c := d.o.Columns[column]
	v, unit, ok := d.o.value(c, cells[column])
	if !ok {
		return 0, fmt.Errorf("%w: column %d: %q is no number", ErrMalformed, column+1, clip(cells[column]))
	}
	if !d.o.Units || unit == "" && unitless(v) {
		return v, nil
	}
	var want string
	if c.unit != nil {
		want = *c.unit
	} else {
		want = d.firstUnit(cells, column, unit)
	}
	if unit != want {
		return 0, fmt.Errorf("%w: column %d: %q has %s, and other values have %s",
			ErrMalformed, column+1, clip(cells[column]), unitText(unit), unitText(want))
	}
	return v, nil
}

// unitless reports whether a value is the same in all units.
func unitless(v float64) bool { return v == 0 || math.IsNaN(v) || math.IsInf(v, 0) }

// firstUnit returns the base unit of a metric's first value, which may be the one at hand.
func (d *Decoder) firstUnit(cells [][]byte, column int, unit string) string {
	key := unitKey{column: column}
	if d.units == nil {
		d.units = map[unitKey]string{}
		d.nameColumn = slices.IndexFunc(d.o.Columns, func(c Column) bool { return c.Kind == Label && c.Name == series.MetricName })
	}
	if d.nameColumn >= 0 && d.nameColumn < len(cells) {
		key.name = string(clip(cells[d.nameColumn]))
	}
	if first, known := d.units[key]; known {
		return first
	}
	if len(d.units) < columnsMax {
		d.units[key] = unit
	}
	return unit
}

func (d *Decoder) unmark(cell []byte) []byte {
	text, marked := csvtext.Unmark(cell)
	if !marked || d.o.Unmarked == nil {
		return cell
	}
	d.o.Unmarked.Add(1)
	return text
}

// moment joins what the cells of a row say of its time.
func (d *Decoder) moment(all []time.Time) (int64, error) {
	wanted := 0
	for _, c := range d.o.Columns {
		if c.Kind == Time {
			wanted++
		}
	}
	switch {
	case len(d.samples) == 0:
		return 0, nil
	case wanted == 0:
		return d.o.Now, nil
	case len(all) < wanted:
		return 0, fmt.Errorf("%w: it has no time", ErrMalformed)
	case wanted == 1:
		return d.millis(all[0]), nil
	}
	var half time.Time
	if d.hasHalves {
		half, all = all[len(all)-1], all[:len(all)-1]
	}
	day, clock := all[0], all[len(all)-1]
	if day.Year() == 0 { // layouts without a year
		day, clock = clock, day
	}
	hour := clock.Hour()
	if d.hasHalves {
		hour = hour%12 + half.Hour()
	}
	zone := day.Location()
	if d.clockHasOffset {
		_, offset := clock.Zone()
		zone = time.FixedZone("", offset)
	}
	year, month, date := day.Date()
	return d.millis(time.Date(year, month, date, hour, clock.Minute(), clock.Second(), clock.Nanosecond(), zone)), nil
}

// millis returns the timestamp of a row, and records what the timestamp cannot tell.
func (d *Decoder) millis(t time.Time) int64 {
	d.Nanos = int32(t.Nanosecond() % 1e6)
	if d.o.InRepeatedHour(t) {
		d.RepeatedHour++
	}
	return t.UnixMilli()
}

// expandedBytesMax bounds what one row becomes.
const expandedBytesMax = 64 << 20

// emit adds a row for each value.
func (d *Decoder) emit(dst *series.Batch, at int64) error {
	size, given := 0, false
	for _, l := range d.labels {
		size += len(l.name) + len(l.value)
		given = given || string(l.name) == series.MetricName
	}
	if size*len(d.samples) > expandedBytesMax {
		return fmt.Errorf("%w: %d values with %d bytes of labels each", ErrTooLarge, len(d.samples), size)
	}
	for _, s := range d.samples {
		dst.BeginLabels()
		if !given {
			d.addLabel(dst, []byte(series.MetricName), []byte(d.o.Columns[s.column].Name))
		}
		for _, l := range d.o.Columns[s.column].labels {
			d.addLabel(dst, []byte(l.Name), []byte(l.Value))
		}
		for _, l := range d.labels {
			d.addLabel(dst, l.name, l.value)
		}
		for _, l := range d.o.Labels {
			dst.AddLabel([]byte(l.Name), []byte(l.Value))
		}
		if reason, detail := dst.BeginRow(d.o.Rules); reason != "" {
			dst.Refused.Add(reason, 1, 0, 0, func() (string, string) { return dst.PendingLabels(), detail })
			continue
		}
		dst.AddSample(at, 0, s.value)
	}
	return nil
}

func (d *Decoder) addLabel(dst *series.Batch, name, value []byte) {
	if !slices.ContainsFunc(d.o.Labels, func(l labels.Label) bool { return l.Name == string(name) }) {
		dst.AddLabel(name, value)
	}
}

// parse reads a time. Without a zone of its own it is in the given one.
func (n notation) parse(cell []byte, zone *time.Location) (time.Time, bool) {
	cell = bytes.TrimSpace(cell)
	if n.unit == 0 {
		if n.layout == time.RFC3339 && len(cell) > len(time.DateOnly) && cell[len(time.DateOnly)] == ' ' { // which it allows
			cell = slices.Concat(cell[:len(time.DateOnly)], []byte{'T'}, cell[len(time.DateOnly)+1:])
		}
		if n.interval {
			cell = startOfInterval(cell)
		}
		if strings.HasSuffix(n.layout, "PM") {
			cell = withPlainMeridiem(cell)
		}
		t, err := time.ParseInLocation(n.layout, string(cell), zone)
		return t, err == nil && (!n.named || knownZone(t))
	}
	if v, ok := decimal.Int(cell); ok {
		per := int64(time.Second / n.unit)
		second, rest := v/per, v%per
		return time.Unix(second, rest*int64(n.unit)).In(zone), math.Abs(float64(second)) < maxSeconds
	}
	v, ok := decimal.Float(cell)
	v *= n.unit.Seconds()
	if !ok || !(math.Abs(v) < maxSeconds) {
		return time.Time{}, false
	}
	// The millisecond is the nearest one. The microseconds serve only to tell times apart.
	micros := time.Duration(math.Round(math.Abs(v)*1e6)) % 1000 * time.Microsecond
	return time.UnixMilli(int64(math.Round(v * 1000))).Add(micros).In(zone), true
}

// knownZone reports whether the name of t's zone says how far it is from UTC. Package
// time takes any name, and no offset for those that it does not know.
func knownZone(t time.Time) bool {
	name, offset := t.Zone()
	return offset != 0 || name == "UTC" || name == "GMT"
}

// maxSeconds is far beyond what can be stored and well within what times can hold.
const maxSeconds = 1e12

// clip bounds what a message shows of a cell.
func clip(b []byte) []byte {
	const shown = 64
	return b[:min(len(b), shown)]
}

// splitter cuts rows into cells and keeps its memory for the next one.
type splitter struct {
	delimiter byte
	timeless  bool // The table has no column of times.
	cells     [][]byte
	text      []byte // of cells that had quotes
	formulas  []int  // the columns of cells such as ="0123"
}

func (s *splitter) split(line []byte) ([][]byte, error) {
	s.cells = s.cells[:0]
	s.formulas = s.formulas[:0]
	if bytes.IndexByte(line, '"') >= 0 {
		return s.quoted(line)
	}
	for {
		n := bytes.IndexByte(line, s.delimiter)
		if n < 0 {
			s.cells = append(s.cells, bytes.TrimSpace(line))
			return s.cells, nil
		}
		s.cells = append(s.cells, bytes.TrimSpace(line[:n]))
		line = line[n+1:]
	}
}

// quoted splits a row that has quotation marks.
func (s *splitter) quoted(line []byte) ([][]byte, error) {
	if bytes.Contains(line, []byte(`="`)) {
		line = s.withoutTextFormulas(line)
	}
	r := csv.NewReader(bytes.NewReader(line))
	r.Comma, r.TrimLeadingSpace, r.FieldsPerRecord = rune(s.delimiter), s.delimiter != '\t', -1
	cells, err := r.Read()
	if err == nil {
		_, err = r.Read()
		if err == nil {
			err = errors.New("a quotation mark is missing")
		}
	}
	if !errors.Is(err, io.EOF) {
		if parse, ok := errors.AsType[*csv.ParseError](err); ok {
			err = parse.Err
		}
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if s.joinsRows(line, len(cells)) {
		return nil, fmt.Errorf("%w: a quotation mark is closed only in a later row", ErrMalformed)
	}
	s.unwrapQuotedFormulas(cells)
	s.text = append(s.text[:0], strings.Join(cells, "")...)
	rest := s.text
	for _, c := range cells {
		s.cells = append(s.cells, bytes.TrimSpace(rest[:len(c)]))
		rest = rest[len(c):]
	}
	return s.cells, nil
}

// quotedBytesMax is how far a cell that has line feeds may reach into the next lines.
// It bounds what a quotation mark too many can cost.
const quotedBytesMax = 64 << 10

// Split returns the length of the first row of b, its line feed included; -1 when b has
// none that ends it. A line feed between quotation marks does not. If such a row is malformed,
// the caller resumes at its second line; Decoder.Split needs no such care.
func Split(b []byte) int {
	first := bytes.IndexByte(b, '\n')
	if first < 0 {
		return -1
	}
	end, marks := first, bytes.Count(b[:first], []byte{'"'})
	for marks&1 == 1 {
		n := bytes.IndexByte(b[end+1:], '\n')
		switch {
		case end > first+quotedBytesMax:
			return first + 1
		case n < 0 && len(b) > first+quotedBytesMax:
			return first + 1
		case n < 0:
			return -1
		}
		marks += bytes.Count(b[end+1:end+1+n], []byte{'"'})
		end += n + 1
	}
	return end + 1
}
