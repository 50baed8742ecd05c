//test:unraced
package csv

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/ingest/influx"
	"github.com/varve-db/varve/series"
)

// outcome surveys and decodes a table in which each @ is another time. It returns the number of
// errors, and each sample without its time.
func outcome(table string) string {
	for i := 0; strings.Contains(table, "@"); i++ {
		table = strings.Replace(table, "@", fmt.Sprintf("2024-01-31T10:%02d:00Z", i), 1)
	}
	g, err := Survey(strings.NewReader(table), Hints{})
	if err != nil {
		return err.Error()
	}
	lost := 0
	var samples []string
	short := strings.NewReplacer(`{__name__="`, "", `", `, " ", `="`, "=", `"`, "")
	for line := range strings.Lines(decodeWith(table, g.Options)) {
		if name, rest, ok := strings.Cut(line, "} "); ok {
			samples = append(samples, short.Replace(name)+" "+strings.Fields(rest)[1])
		} else {
			lost++
		}
	}
	return fmt.Sprintf("lost %d: %s", lost, strings.Join(samples, "; "))
}

func TestLeadingRowsAreStoredOrLost(t *testing.T) {
	const wide, both = "@,1,5\n@,2,5\n@,3,5\n", "a 1; b 5; a 2; b 5; a 3; b 5"
	for name, c := range map[string]struct{ table, want string }{
		"short":               {"time,a,b\n@,8\n\n@,9\n" + wide, "lost 2: " + both},
		"long":                {"time,a,b\n@,7,8,9\n" + wide, "lost 1: " + both},
		"long with fractions": {"time,a,b\n@,7.5,8.5,9.5\n" + wide, "lost 1: " + both},
		"only a time":         {"time,a,b\n@\n" + wide, "lost 1: " + both},
		"no time":             {"time,a,b\n,8,9\n2024-13-45,8,9\n" + wide, "lost 2: " + both},
		"no time and short":   {"time,a,b\n2024-13-45,8\n,7,8,9\n" + wide, "lost 2: " + both},
		"a stray quote":       {"time,a,b\n@,\"8,9\n" + wide, "lost 1: " + both},
		"a narrow header":     {"time,a\n@,9\n" + wide, "lost 0: a 9; " + strings.ReplaceAll(both, "b", "column_3")},
		"a wide header":       {"time,a,b,c\n" + wide + "@,6,7,8\n@,9\n", "lost 1: " + both + "; a 6; b 7; c 8"},
		"no header":           {"@,9\n" + wide, "lost 1: " + strings.NewReplacer("a", "column_2", "b", "column_3").Replace(both)},
		"a header that grows": {"time,a\n@,9\ntime,a,b\n" + wide, "lost 2: " + both},
		"titles":              {"5\" disks\n2024-02-01\n2024-02-01,Report\nserial,12\n\ntime,a,b\n,1/s,°C\n" + wide, "lost 0: " + both},
		"numbers as names":    {"Report,,\ntime,1,2\n@,3,4\n", "lost 0: _1 3; _2 4"},
		"another table": {"time,a\n@,1\n@,2\ntime,b\n@,3\n",
			"the columns cannot be detected: line 4 is a header with other names, so each table needs its own file"},
	} {
		if got := outcome(c.table); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestAStrayQuoteCostsItsRow(t *testing.T) {
	const rest = "v n=a 1; v n=c 3"
	for name, c := range map[string]struct{ rows, want string }{
		"never closed":         {"@,\"b,2\n@,c,3\n", "lost 1: " + rest},
		"inside a cell":        {"@,5\",2\n@,c,3\n", "lost 1: " + rest},
		"before a valid cell":  {"@,\"b,2\n@,\"c\",3\n", "lost 1: " + rest},
		"twice":                {"@,\"b,2\n@,c,3\n@,\"d,4\n", "lost 2: " + rest},
		"closed by another":    {"@,\"b,2\n@,c,3\n@,d\",4\n", "lost 2: " + rest},
		"closed at the end":    {"@,\"b,2\n@,c,3\n@,d,4\"", "lost 2: " + rest},
		"a cell with lines":    {"@,\"b, 1\n2, c\",2\n", `lost 0: v n=a 1; v n=b, 1\n2, c 2`},
		"a cell with a time":   {"@,\"b\n@,c\",2", `lost 0: v n=a 1; v n=b\n2024-01-31T10:02:00Z,c 2`},
		"before such a cell":   {"@,\"b,2\n@,\"c\nd\",3\n", `lost 1: v n=a 1; v n=c\nd 3`},
		"with carriage return": {"@,\"b,2\r\n@,c,3\r\n@,d\",4\r\n", "lost 2: " + rest},
	} {
		for _, delimiter := range []string{",", ";"} {
			with := strings.NewReplacer(",", delimiter)
			if got := with.Replace(outcome(with.Replace("time,n,v\n@,a,1\n" + c.rows))); got != with.Replace(c.want) {
				t.Errorf("%s, with %s\n got %s\nwant %s", name, delimiter, got, c.want)
			}
		}
	}
}

func TestStrayQuotesJoinNoRowsWithoutTimes(t *testing.T) {
	columns, err := ParseFormat("1:label:n,2:metric:v")
	if err != nil {
		t.Fatal(err)
	}
	for table, want := range map[string][2]int{
		"a,1\n\"b,2\nc,3\nd\",4\n": {2, 2},
		"a,1\n\"b\nc\",4\n":        {2, 0},
	} {
		got := decodeWith(table, Options{Columns: columns})
		if stored, lost := strings.Count(got, "} "), strings.Count(got, "malformed"); [2]int{stored, lost} != want {
			t.Errorf("%q gives\n%s", table, got)
		}
	}
}

func TestTitlesWithNumbersAreNamed(t *testing.T) {
	g, err := Survey(strings.NewReader("Report\n2024-13-45,8\ntime,1,2\n2024-01-31,3,4\n2024-02-01,3,4\n"), Hints{})
	if err != nil || len(g.Titles) != 1 || g.Titles[0] != (Title{2, "2024-13-45,8"}) {
		t.Errorf("%+v, %v", g.Titles, err)
	}
}

func TestInfluxDB1GivesTheSeriesOfLineProtocol(t *testing.T) {
	const at = "1700000000000000000"
	for name, c := range map[string]struct{ table, lines string }{
		"grouped": {"name,tags,time,usage,idle\ncpu,\"host=a,dc=x\",@,1.5,2\n", "cpu,host=a,dc=x usage=1.5,idle=2 @"},
		"escapes": {"name,tags,time,v\nm,\"a\\ b=c\\,d\\=e,f=\",@,1\n", `m,a\ b=c\,d\=e v=1 @`},
		"shell":   {"name,tags,time,v\nm,\"a=b, c,d=e\",2023-11-14T22:13:20Z,1\n", `m,a=b\,\ c,d=e v=1 @`},
		"types":   {"name,tags,time,up,note,ip,none\nm,a=b,1700000000,true,x,10.0.0.1,\n", `m,a=b up=true,note="x" @`},
		"tables":  {"name,tags,time,v\nm,a=b,@,1\n\nname,tags,time,w,v\nn,a=c,1700000000000,2,3\n", "m,a=b v=1 @\nn,a=c w=2,v=3 @"},
		"columns": {"name,tags,time,host,v\nm,,@,101,1\nm,,@,web,2\n", "m,host=101 v=1 @\nm,host=web v=2 @"},
	} {
		var d influx.Decoder
		precision, err := influx.ParsePrecision("ns")
		if err != nil {
			t.Fatal(err)
		}
		d.Begin(influx.Options{Precision: precision})
		var b series.Batch
		for line := range strings.SplitSeq(strings.ReplaceAll(c.lines, "@", at), "\n") {
			if err := d.Line(&b, []byte(line)); err != nil {
				t.Fatal(name, err)
			}
		}
		var want strings.Builder
		for i := range b.Rows {
			fmt.Fprintf(&want, "%s %d %v\n", b.Labels(i), b.Timestamps[i], b.Values[i])
		}
		if got := read(t, strings.ReplaceAll(c.table, "@", at), Hints{}); got != want.String() || got == "" {
			t.Errorf("%s\n got %s\nwant %s", name, got, &want)
		}
	}
	if got := outcome("name,tags,time,v\nm,red,@,1\n"); got != "lost 0: m tags=red 1" {
		t.Errorf("a table of another program: %s", got)
	}
	if got := outcome("name;tags;time;v\n;;;%\nm;a=b;@;1,5\nm;a=b;@;2\n"); got != "lost 2: m_v a=b 2" {
		t.Errorf("saved by a spreadsheet: %s", got)
	}
	got := decodeWith("m,"+at+",1\nname,time,v\nm,"+at+",2\n", Options{Annotated: true})
	if got != "malformed row: no header of InfluxDB is above it\n{__name__=\"m_v\"} 1700000000000 2\n" {
		t.Errorf("without the column tags: %s", got)
	}
}
