package csv

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// decode decodes a table and returns what it holds, a sample a line, and the errors.
func decode(t testing.TB, format, table string, o Options) string {
	t.Helper()
	var err error
	if o.Columns, err = ParseFormat(format); err != nil {
		t.Fatal(err)
	}
	return decodeWith(table, o)
}

func decodeWith(table string, o Options) string {
	var d Decoder
	d.Begin(o)
	var b series.Batch
	var s strings.Builder
	for rest := []byte(table); len(rest) > 0; {
		n := d.cells.row(rest, true)
		if err := d.Line(&b, []byte(strings.TrimRight(string(rest[:n]), "\r\n"))); err != nil {
			fmt.Fprintln(&s, err)
		}
		rest = rest[n:]
	}
	for i, row := range b.Rows {
		for j := row.Samples.Start; j < row.Samples.End; j++ {
			fmt.Fprintf(&s, "%s %d %v\n", b.Labels(i), b.Timestamps[j], b.Values[j])
		}
	}
	return s.String()
}

func TestRows(t *testing.T) {
	for _, c := range []struct{ format, table, want string }{
		// VictoriaMetrics's own examples.
		{"2:metric:ask,3:metric:bid,1:label:ticker,4:label:market", "GOOG,1.23,4.56,NYSE\n",
			"{__name__=\"ask\", market=\"NYSE\", ticker=\"GOOG\"} 7 1.23\n{__name__=\"bid\", market=\"NYSE\", ticker=\"GOOG\"} 7 4.56\n"},
		{"1:time:unix_s,2:metric:m", "1700000000,1\n1700000000.25,2\n", "{__name__=\"m\"} 1700000000000 1\n{__name__=\"m\"} 1700000000250 2\n"},
		{"1:time:unix_ms,2:metric:m", "1700000000001,1", "{__name__=\"m\"} 1700000000001 1\n"},
		{"1:time:unix_ns,2:metric:m", "1700000000001999999,1", "{__name__=\"m\"} 1700000000001 1\n"},
		{"1:time:rfc3339,2:metric:m", "2023-11-14T22:13:20Z,1\n2023-11-14 23:13:20+01:00,2\n", "{__name__=\"m\"} 1700000000000 1\n{__name__=\"m\"} 1700000000000 2\n"},
		{"1:time:custom:2006-01-02 15:04:05,2:metric:m", "2023-11-14 22:13:20,1", "{__name__=\"m\"} 1700000000000 1\n"},
		{"2:metric:m,1:time:custom:Jan 2, 2006 15:04", "\"Nov 14, 2023 22:13\",1", "{__name__=\"m\"} 1699999980000 1\n"},
		// A day and a time of day.
		{"1:time:custom:02.01.2006,2:time:custom:15:04:05,3:metric:m", "14.11.2023,22:13:20,1", "{__name__=\"m\"} 1700000000000 1\n"},
		// Names, empty cells and rows, quotes.
		{"1:metric:m,2:label:l", "value,label\n1,a\n\n,b\n,\n-,c\n\"2\",\"x, \"\"y\"\"\nz\"\n", "{__name__=\"m\", l=\"a\"} 7 1\n{__name__=\"m\", l=\"x, \\\"y\\\"\\nz\"} 7 2\n"},
		{"1:label:__name__,2:metric:m", "up,1\n,2", "{__name__=\"up\"} 7 1\n{__name__=\"m\"} 7 2\n"},
		// What is wrong with a row costs that row.
		{"1:time:unix_s,2:metric:m", "1,1\n2\n3,x\ny,4\n,5\n6,6\n", "malformed row: it has 1 columns, the format names column 2\n" +
			"malformed row: column 2: \"x\" is no number\nmalformed row: column 1: \"y\" is no time in the notation unix_s\nmalformed row: it has no time\n" +
			"{__name__=\"m\"} 1000 1\n{__name__=\"m\"} 6000 6\n"},
		{"1:metric:m", "5xx\n5\n", "{__name__=\"m\"} 7 5\n"}, // the first row may have names
		{"1:metric:m", "\"1,234\"\n5\n", "malformed row: column 1: \"1,234\" is no number\n{__name__=\"m\"} 7 5\n"},
		{"1:metric:m", "5\n\"1,234\"\n", "malformed row: column 1: \"1,234\" is no number\n{__name__=\"m\"} 7 5\n"},
	} {
		if got := decode(t, c.format, c.table, Options{Now: 7}); got != c.want {
			t.Errorf("%s\n%s\n got %s\nwant %s", c.format, c.table, got, c.want)
		}
	}
	got := decode(t, "1:metric:m,2:label:l", "1,a", Options{Now: 7, Labels: []labels.Label{{Name: "l", Value: "z"}}})
	if got != "{__name__=\"m\", l=\"z\"} 7 1\n" {
		t.Error(got)
	}
}

func TestNumbersAsPeopleWriteThem(t *testing.T) {
	for _, c := range []struct {
		cell, point, comma string
	}{
		{"21", "21", "21"}, {"21.5", "21.5", "-"}, {"21,5", "-", "21.5"}, {"1.234", "1.234", "1234"}, {"1,234", "1234", "1.234"},
		{"0,123", "-", "0.123"}, {"1.234,5", "-", "1234.5"}, {"1,234,567.8", "1234567.8", "-"}, {"1 234,5", "-", "1234.5"}, {"1\u202f234", "1234", "1234"},
		{"1'234.5", "1234.5", "-"}, {"-1,5e3", "-", "-1500"}, {"\u22125", "-5", "-5"}, {"NaN", "NaN", "NaN"}, {"12,34", "-", "12.34"}, {"1,2345", "-", "1.2345"},
		{"1.2.3", "-", "-"}, {"", "-", "-"}, {"x", "-", "-"}, {"1 23", "-", "-"}, {",", "-", "-"},
	} {
		for separator, want := range map[byte]string{'.': c.point, ',': c.comma} {
			got := "-"
			if v, ok := number([]byte(c.cell), separator); ok {
				got = float(v)
			}
			if got != want {
				t.Errorf("%q with %c: %s, want %s", c.cell, separator, got, want)
			}
		}
	}
}

func TestFormatsThatSayNothing(t *testing.T) {
	for text, want := range map[string]string{
		"": "missing", "1:metric": "must be <column>", "0:metric:m": "from 1 to", "70000:metric:m": "from 1 to", "x:metric:m": "number of a column",
		"1:value:m": `"value" is neither`, "1:metric:": "needs a name", "1:label:a": "no column is a metric", "1:metric:a,1:metric:b": "named twice",
		"1:time:iso,2:metric:m": "times are", "1:time:custom:,2:metric:m": "times are", "1:time:unix_s,2:time:unix_s,3:time:unix_s,4:metric:m": "3 columns are times",
	} {
		if _, err := ParseFormat(text); !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	const text = "1:time:custom:Jan 2, 2006 15:04,3:label:room,4:metric:t"
	if columns, err := ParseFormat(text); err != nil || FormatText(columns) != text {
		t.Errorf("%v, %v", columns, err)
	}
}

func TestAQuotationMarkTooManyCostsLittle(t *testing.T) {
	table := "1,a\n2,\"b\n" + strings.Repeat("3,c\n", 30_000)
	if n := Split([]byte(table[4:])); n != len("2,\"b\n") {
		t.Errorf("the row has %d bytes", n)
	}
	if n := Split([]byte("1,\"a\nb\"\n2\n")); n != len("1,\"a\nb\"\n") {
		t.Errorf("the row has %d bytes", n)
	}
}

func TestARowDoesNotBecomeTooLarge(t *testing.T) {
	var format, row strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&format, "%d:metric:m%d,", i+1, i)
		row.WriteString("1,")
	}
	format.WriteString("2001:label:l")
	row.WriteString(strings.Repeat("x", 60_000))
	if got := decode(t, format.String(), row.String(), Options{}); !strings.Contains(got, ErrTooLarge.Error()) {
		t.Errorf("%.200s", got)
	}
}

func TestZones(t *testing.T) {
	zone := time.FixedZone("", 3600)
	got := decode(t, "1:time:custom:2006-01-02 15:04 MST,2:metric:m", "2023-11-14 22:13 UTC,1\n2023-11-14 22:13 XYZ,2\n", Options{Zone: zone})
	if !strings.HasSuffix(got, "{__name__=\"m\"} 1699999980000 1\n") || !strings.HasPrefix(got, "malformed row: column 1") {
		t.Error(got)
	}
	if got := decode(t, "1:time:custom:2006-01-02 15:04,2:metric:m", "2023-11-14 23:13,1\n", Options{Zone: zone}); got != "{__name__=\"m\"} 1699999980000 1\n" {
		t.Error(got)
	}
}

func FuzzRows(f *testing.F) {
	f.Add("1,2,\"a\nb\"\n", byte(','), byte('.'))
	f.Add("1.234,5;2024-01-02;x", byte(';'), byte(','))
	columns, err := ParseFormat("1:metric:m,2:time:custom:2006-01-02,3:label:l")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, table string, delimiter, decimal byte) {
		if delimiter == '"' || delimiter == '\n' || delimiter == '\r' || delimiter == 0 || delimiter >= 0x80 || decimal != '.' && decimal != ',' {
			return
		}
		decodeWith(table, Options{Columns: columns, Delimiter: delimiter, Decimal: decimal})
		_, _ = Survey(strings.NewReader(table), Hints{})
	})
}
