package influx

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/decimal"
)

// What can be wrong with a line; ErrMalformed is said with the details.
var (
	ErrMalformed = errors.New("malformed line")
	// ErrTooLarge means that the series of one line would take too much memory:
	// every field repeats all tags.
	ErrTooLarge = errors.New("line expands to too much data")
)

// Options are what a request says about all of its lines.
type Options struct {
	// Database becomes the label db of lines that have no such tag; empty: none.
	Database string
	// Policy is a retention policy. It becomes the label rp of lines that have no such tag, unless it is empty or DefaultPolicy.
	Policy string
	// Precision is the unit of the timestamps.
	Precision Precision
	// Now is the time, in milliseconds, of lines that have none.
	Now int64
	// NowNanos is what Now has lost to become milliseconds.
	NowNanos int32
	// Labels are added to every line, in place of tags with their names.
	Labels []labels.Label
	// Rules are the limits of label sets.
	Rules series.LabelRules
}

// Decoder decodes lines one after another and keeps its memory for the next one.
// The zero value decodes with the zero Options.
type Decoder struct {
	// Strings counts the fields that were skipped because they are strings, and no numbers in quotes.
	Strings int
	// Changed says what else was not stored as it was written, since Begin.
	Changed Changes
	// Nanos is what the time of the last line has lost to become milliseconds.
	Nanos int32
	// Guessed says that a timestamp without a stated unit was not read as nanoseconds, since Begin.
	Guessed bool

	options  Options
	given    []tag // of the options
	database tag   // of the options, or else of the export
	policy   tag   // of the options
	export   export
	simple   bool // the rules allow all that is short

	measurement []byte
	tags        []tag // in order of name; those of the options included
	fields      []field
	escapes     bool   // whether the line has any
	ascii       bool   // whether the whole line is
	unescaped   []byte // what the slices above point to where there were escapes
	row         []byte // the labels of a field, encoded
}

type tag struct {
	key         uint64 // the start of name, as a number that sorts as names do
	name, value []byte
}

type field struct {
	name  []byte
	value float64
}

// The labels that name the database and the retention policy.
const (
	databaseLabel = "db"
	policyLabel   = "rp"
)

// Begin makes o the options of the lines that follow.
func (d *Decoder) Begin(o Options) {
	o.Rules = o.Rules.WithDefaults()
	d.Changed, d.Guessed, d.export = Changes{}, false, export{}
	d.options, d.given = o, d.given[:0]
	d.simple = o.Rules.NameBytesMax >= shortBytes && o.Rules.ValueBytesMax >= shortBytes && o.Rules.BytesMax >= 2*shortBytes*o.Rules.LabelsMax
	if o.Policy == DefaultPolicy {
		o.Policy = ""
	}
	d.policy = newTag([]byte(policyLabel), []byte(o.Policy))
	d.database = newTag([]byte(databaseLabel), []byte(o.Database))
	for _, l := range o.Labels {
		d.given = append(d.given, newTag([]byte(l.Name), []byte(l.Value)))
	}
}

// MemoryBytes returns how much memory d keeps for reuse.
func (d *Decoder) MemoryBytes() int {
	return int(unsafe.Sizeof(tag{}))*cap(d.tags) + int(unsafe.Sizeof(field{}))*cap(d.fields) + cap(d.unescaped) + cap(d.row)
}

// Line decodes one line into a row of dst for each field that is a number. An
// empty line, a comment and the head of an export add nothing.
func (d *Decoder) Line(dst *series.Batch, line []byte) error {
	line = trimLeft(line)
	if len(line) == 0 || d.export.statement(line) {
		return nil
	}
	if line[0] == '#' {
		return d.comment(line[1:])
	}
	if d.export.broken {
		return errAfterBreak
	}
	d.tags, d.fields, d.unescaped = d.tags[:0], d.fields[:0], d.unescaped[:0]
	d.escapes = bytes.IndexByte(line, '\\') >= 0
	n := indexUnescaped(line, ' ')
	if n == len(line) {
		return fmt.Errorf("%w: no fields", ErrMalformed)
	}
	if err := d.readKey(line[:n]); err != nil {
		return err
	}
	rest, err := d.readFields(trimLeft(line[n:]))
	if err != nil {
		return cmp.Or(d.export.checkSkipped(line), err)
	}
	timestamp, err := d.timestamp(rest)
	if err != nil {
		return err
	}
	if len(d.fields) == 0 {
		return nil
	}
	if err := d.keepApart(); err != nil {
		return err
	}
	d.useNameTag()
	d.ascii = isASCII(line)
	return d.emit(dst, timestamp, d.ascii || utf8.Valid(line[:n]))
}

// readKey reads the measurement and the tags.
func (d *Decoder) readKey(key []byte) error {
	n := indexUnescaped(key, ',')
	d.measurement = d.plain(key[:n])
	for n < len(key) {
		key = key[n+1:]
		n = indexUnescaped(key, ',')
		equals := indexUnescaped(key[:n], '=')
		if equals == n {
			return fmt.Errorf("%w: tag %q has no value", ErrMalformed, clip(key[:n]))
		}
		if d.escapes && swallowsTag(key[equals+1:n]) {
			return fmt.Errorf("%w: in tag %q, the second of two backslashes escapes the comma before the next tag: "+
				"a value cannot end with a backslash", ErrMalformed, clip(key[:n]))
		}
		name, value := d.plain(key[:equals]), d.plain(key[equals+1:n])
		if len(name) > 0 && len(value) > 0 {
			d.tags = append(d.tags, newTag(name, value))
		}
	}
	return nil
}

// plain returns s, a name or a tag's value, without escapes.
func (d *Decoder) plain(s []byte) []byte {
	if !d.escapes {
		return s
	}
	return unescape(s, &d.unescaped)
}

func newTag(name, value []byte) tag { return tag{sortKey(name), name, value} }

// readFields reads the fields and returns what follows them.
func (d *Decoder) readFields(b []byte) (rest []byte, err error) {
	for {
		n := fieldName(b)
		if n == 0 || n == len(b) || b[n] != '=' {
			return nil, fmt.Errorf("%w: want a field as name=value at %q", ErrMalformed, clip(b))
		}
		name := d.plain(b[:n])
		b = b[n+1:]
		if len(b) > 0 && b[0] == '"' {
			if n = stringEnd(b); n < 0 {
				return nil, fmt.Errorf("%w: the string of field %q does not end", ErrMalformed, clip(name))
			}
			d.quotedField(name, b[1:n-1])
		} else {
			n = valueEnd(b)
			value, ok := d.number(b[:n])
			if !ok {
				return nil, fmt.Errorf("%w: field %q has the value %q, which is no number, truth value or quoted string", ErrMalformed, clip(name), clip(b[:n]))
			}
			d.fields = append(d.fields, field{name, value})
		}
		switch b = b[n:]; {
		case len(b) == 0 || b[0] == ' ':
			return b, nil
		case b[0] != ',':
			return nil, fmt.Errorf("%w: want a comma or a space at %q", ErrMalformed, clip(b))
		}
		b = b[1:]
	}
}

// quotedField takes a string field. Scripts and gateways often put their readings in quotes.
func (d *Decoder) quotedField(name, text []byte) {
	if decimal.IsPlain(text) {
		if value, ok := decimal.Float(text); ok {
			d.fields = append(d.fields, field{name, value})
			return
		}
	}
	d.Strings++
}

// fieldName returns the length of the name that b starts with: up to the first
// byte that no name has unless it is escaped.
func fieldName(b []byte) int {
	for i := ordinaryBytes(b); i < len(b); i++ {
		switch b[i] {
		case '=', ',', ' ':
			return i
		case '\\':
			if i+1 < len(b) && isEscaped(b[i+1]) {
				i++
			}
		}
	}
	return len(b)
}

// valueEnd returns the length of the value that b starts with, which is no string.
func valueEnd(b []byte) int {
	n := ordinaryBytes(b)
	for n < len(b) && b[n] != ',' && b[n] != ' ' {
		n++
	}
	return n
}

// stringEnd returns the length of the quoted string that b starts with, -1 when
// it does not end.
func stringEnd(b []byte) int {
	for i := 1; i < len(b); i++ {
		switch b[i] {
		case '"':
			return i + 1
		case '\\':
			i++
		}
	}
	return -1
}

// number reads a value that is not a string.
func (d *Decoder) number(b []byte) (float64, bool) {
	if len(b) == 0 {
		return 0, false
	}
	switch last := b[len(b)-1]; last {
	case 'i':
		v, ok := decimal.Int(b[:len(b)-1])
		if ok && !fitsFloat(uint64(max(v, -v))) {
			d.Changed.Integers = true
		}
		return float64(v), ok
	case 'u':
		const exactDigits = 15 // A float holds them all, and strconv is several times slower.
		if len(b) <= exactDigits+1 && b[0] != '-' {
			v, ok := decimal.Int(b[:len(b)-1])
			return float64(v), ok
		}
		v, err := strconv.ParseUint(string(b[:len(b)-1]), 10, 64)
		if err == nil && !fitsFloat(v) {
			d.Changed.Integers = true
		}
		return float64(v), err == nil
	case 't', 'T', 'e', 'E', 'f', 'F':
		switch string(b) {
		case "t", "T", "true", "True", "TRUE":
			return 1, true
		case "f", "F", "false", "False", "FALSE":
			return 0, true
		}
	}
	return decimal.Float(b)
}

// timestamp reads what follows the fields.
func (d *Decoder) timestamp(b []byte) (int64, error) {
	b = bytes.Trim(b, " \t\r")
	if len(b) == 0 {
		d.Nanos = d.options.NowNanos
		return d.options.Now, nil
	}
	t, ok := decimal.Int(b)
	if ok {
		unit := d.options.Precision.unitOf(t)
		d.Guessed = d.Guessed || d.options.Precision.unstated && !unit.unstated
		d.Nanos = unit.cutNanos(t)
		t, ok = unit.toMillis(t)
	}
	if !ok {
		return 0, fmt.Errorf("%w: %q is no timestamp", ErrMalformed, clip(b))
	}
	return t, nil
}

// clip bounds what a message shows of a line.
func clip(b []byte) []byte {
	const shown = 64
	return b[:min(len(b), shown)]
}
