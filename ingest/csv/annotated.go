package csv

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/decimal"
)

// AnnotatedFormat is the format of InfluxDB's exports, whose tables say what their columns are.
const AnnotatedFormat = "influx"

// annotated is the table at hand of InfluxDB's annotated CSV. Its series get the names that line protocol gives them.
//
//	#group,false,false,true,true,false,false,true,true,true
//	#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,dateTime:RFC3339,double,string,string,string
//	#default,_result,,,,,,,,
//	,result,table,_start,_stop,_time,_value,_field,_measurement,host
//	,,0,2024-01-31T00:00:00Z,2024-02-01T00:00:00Z,2024-01-31T10:45:00Z,15.4,used,mem,a
type annotated struct {
	groups, types, defaults []string // the annotations, which are optional
	header                  []string // nil until it is read
	problem                 error    // of the header; each row has it
	// Columns, or -1.
	measurement, field, failure int

	influxQL bool // The table is of InfluxDB 1.
}

// isAnnotated reports whether cells are an annotation, or the header of a response of Flux.
func isAnnotated(cells [][]byte) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(cells, func(c []byte) bool { return string(c) == name })
	}
	word, _, _ := strings.Cut(string(cells[0]), " ")
	return word == "#group" || word == "#datatype" || word == "#default" ||
		has("_time") && (has("result") && has("table") || has("_value") && has("_field"))
}

// annotatedLine decodes an annotation, a header or a record.
func (d *Decoder) annotatedLine(dst *series.Batch, cells [][]byte) error {
	a := &d.table
	switch first := cells[0]; {
	case blank(cells):
		return nil
	case influxQLTime(cells) > 0:
		d.readInfluxQLHeader(cells)
		return nil
	case a.influxQL && !isAnnotated(cells):
		return d.influxQLRecord(dst, cells)
	case bytes.HasPrefix(first, []byte("#")):
		if a.header != nil {
			*a = annotated{}
		}
		switch word, _, _ := strings.Cut(string(first), " "); word {
		case "#group":
			a.groups = texts(cells)
		case "#datatype":
			a.types = texts(cells)
		case "#default":
			a.defaults = texts(cells)
		}
		return nil
	case a.header == nil && (a.types != nil || a.groups != nil || a.defaults != nil), isAnnotated(cells):
		if a.header != nil { // Without annotations, only a header begins a table.
			*a = annotated{}
		}
		d.readHeader(texts(cells))
		return nil
	case a.header == nil && len(cells) > 2 && slices.ContainsFunc(cells, numeric):
		return fmt.Errorf("%w: no header of InfluxDB is above it", ErrMalformed)
	case a.header == nil:
		return nil // a title
	case a.problem != nil:
		return a.problem
	case len(cells) < len(a.header):
		return fmt.Errorf("%w: it has %d columns, and its header %d", ErrMalformed, len(cells), len(a.header))
	case a.failure >= 0:
		return fmt.Errorf("%w: InfluxDB ended the export with the error %q", ErrMalformed, clip(cells[a.failure]))
	}
	return d.annotatedRecord(dst, cells)
}

func texts(cells [][]byte) (all []string) {
	for _, c := range cells {
		all = append(all, string(c))
	}
	return all
}

// annotation returns what an annotation says of a column.
func annotation(row []string, column int) string {
	if column == 0 || column >= len(row) {
		return ""
	}
	return row[column]
}

// readHeader makes the columns of a table.
func (d *Decoder) readHeader(header []string) {
	a := &d.table
	a.header = header
	a.measurement = slices.Index(header, "_measurement")
	a.field = slices.Index(header, "_field")
	a.failure = -1
	pivoted := !slices.Contains(header, "_value")
	d.o.Columns = make([]Column, len(header))
	for i, name := range header {
		kind := annotation(a.types, i)
		numbers := slices.Contains([]string{"double", "long", "unsignedLong", "boolean"}, kind)
		grouped := annotation(a.groups, i) == "true"
		switch {
		case slices.Contains(d.o.AsLabels, name):
			d.o.Columns[i] = Column{Kind: Label, Name: name}
		case name == "_time":
			d.o.Columns[i] = Column{Kind: Time, Name: "rfc3339", moment: notationOf(time.RFC3339)}
		case slices.Contains([]string{"", "result", "table", "_start", "_stop", "_measurement", "_field"}, name):
		case name == "_value", !grouped && (numbers || pivoted && a.field < 0 && slices.Contains(a.groups, "true")):
			d.o.Columns[i] = Column{Kind: Metric, Name: name}
		default:
			d.o.Columns[i] = Column{Kind: Label, Name: name}
		}
	}
	switch {
	case len(a.types) > 0 && a.types[0] != "#datatype":
		a.problem = fmt.Errorf("%w: the annotations are those for influx write, and not of an export", ErrUnknown)
	case slices.Contains(header, "error") && slices.Contains(header, "reference") && !slices.Contains(header, "_time"):
		a.failure = slices.Index(header, "error")
	case !slices.Contains(header, "_time"):
		a.problem = fmt.Errorf("%w: InfluxDB's table has no column _time", ErrUnknown)
	case !slices.ContainsFunc(d.o.Columns, func(c Column) bool { return c.Kind == Metric }):
		a.problem = fmt.Errorf("%w: InfluxDB's table has no column _value, and no #datatype of numbers", ErrUnknown)
	}
}

// annotatedRecord decodes a record.
func (d *Decoder) annotatedRecord(dst *series.Batch, cells [][]byte) error {
	a := &d.table
	for i := range a.header {
		if len(cells[i]) == 0 {
			cells[i] = []byte(annotation(a.defaults, i))
		}
	}
	for i := range d.o.Columns {
		c := &d.o.Columns[i]
		if c.Kind != Metric || len(cells[i]) == 0 {
			continue
		}
		kind := annotation(a.types, i)
		_, isNumber := number(cells[i], d.o.Decimal)
		switch word := strings.ToLower(string(cells[i])); {
		case kind != "string" && word == "true":
			cells[i] = []byte("1")
		case kind != "string" && word == "false":
			cells[i] = []byte("0")
		case kind == "string" && decimal.IsPlain(cells[i]): // Line protocol stores a number in quotes too.
		case kind == "string", kind == "" && !isNumber && a.isString(cells[i]):
			cells[i] = nil
			d.Strings++
		}
		c.Name = a.metricName(cells, i)
	}
	at, err := d.read(cells)
	if err != nil || len(d.samples) == 0 {
		return err
	}
	if a.influxQL && a.header[1] == tagsHeader {
		if d.labels, err = appendTags(d.labels, cells[1]); err != nil {
			return err
		}
	}
	return d.emit(dst, at)
}

// isString reports whether a cell that has no type and is no number is a string, and not a damaged number.
func (a *annotated) isString(cell []byte) bool {
	if a.influxQL {
		return !plainNumber(cell)
	}
	return !bytes.ContainsAny(cell[:1], "-0123456789")
}

// metricName joins the measurement and the field.
func (a *annotated) metricName(cells [][]byte, column int) string {
	field := a.header[column]
	if field == "_value" && !a.influxQL {
		field = "value"
		if a.field >= 0 && len(cells[a.field]) > 0 {
			field = string(cells[a.field])
		}
	}
	if a.measurement < 0 || len(cells[a.measurement]) == 0 {
		return field
	}
	return string(cells[a.measurement]) + "_" + field
}

// surveyAnnotated counts the records, and shows the columns of the first table that has numbers.
func (g *Guess) surveyAnnotated(rows func(see func(line int, cells [][]byte)) error) error {
	var d Decoder
	d.Begin(g.Options)
	var b series.Batch
	var problem error
	records := 0
	err := rows(func(line int, cells [][]byte) {
		b.Reset()
		g.findTagColumns(&d, cells)
		var examples []string
		if records == 0 {
			examples = texts(cells) // Decoding clears the strings.
		}
		if err := d.annotatedLine(&b, cells); problem == nil && err != nil {
			problem = fmt.Errorf("line %d: %w", line, err)
		}
		if len(b.Rows) > 0 && records == 0 {
			g.Line = line
			g.Columns = slices.Clone(d.o.Columns)
			g.Headers = d.table.header
			g.Examples = examples
		}
		records += min(len(b.Rows), 1)
	})
	g.Rows = records
	g.showTags()
	switch {
	case err != nil || records > 0:
		return err
	case errors.Is(problem, ErrUnknown):
		return problem
	case problem != nil:
		return fmt.Errorf("%w: %w", ErrUnknown, problem)
	}
	return fmt.Errorf("%w: InfluxDB's tables have no row with a time and a number", ErrUnknown)
}
