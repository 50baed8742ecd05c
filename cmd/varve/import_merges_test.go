package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func fileWithText(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestImportsCountPointsWithinAMillisecond(t *testing.T) {
	address := serveVarve(t)
	url := "--url=" + address
	second := time.Now().Unix() - 3600
	// Three points share each of 4,000 milliseconds, and the first point comes again.
	points := func(format string) string {
		var s strings.Builder
		for i := range 12_001 {
			ms := int64(i % 12_000 / 3)
			fmt.Fprintf(&s, format, second+ms/1000, ms%1000*10+int64(i%3))
		}
		return s.String()
	}
	check := func(want error) func(string, error) {
		return func(out string, err error) {
			t.Helper()
			if !errors.Is(err, want) || !strings.Contains(out, "samples     4000\n  repeated    1,") || !strings.Contains(out, "lost        8000 ") {
				t.Errorf("%v, want %v\n%s", err, want, out)
			}
		}
	}
	check(errLost)(importInto(t, points("om 1 %d.%04d\n"), "openmetrics", "-", url))
	check(errLost)(importInto(t, points("om 1 %d.%04d\n")+"nonsense\n", "openmetrics", "-", url, "--keep-greatest"))
	check(nil)(importTable(t, nil, fileWithText(t, "a.csv", points("%d.%04d,1\n")), url, "--format=1:time:unix_s,2:metric:v", "--keep-greatest"))
}

func TestAnImportOfLineProtocolKeepsPointsWithinAMillisecond(t *testing.T) {
	address := serveVarve(t)
	second := time.Now().Unix() - 3600
	var lines strings.Builder
	for i := range 12_000 { // Three points share every fourth millisecond.
		fmt.Fprintf(&lines, "hit n=%d %d\n", i%7, second*1e9+int64(i/3*4e6+i%3))
	}
	for _, source := range []string{fileWithText(t, "a.lp", lines.String()), "-"} {
		out, err := importInto(t, lines.String(), "influx", source, "--url="+address)
		if err != nil || !strings.Contains(out, "samples     12000\n") {
			t.Errorf("%v\n%s", err, out)
		}
	}
	if got := answerOf(t, address, "/api/v1/query?query=count_over_time(hit_n[2h])"); !strings.Contains(got, `"12000"`) {
		t.Error(got)
	}
}

func TestAnImportCountsEachLoserOnce(t *testing.T) {
	url := "--url=" + serveVarve(t)
	at := time.Now().Add(-time.Hour).UnixMilli()
	for _, c := range []struct {
		values []int
		flag   string
		want   error
		report string
	}{
		{[]int{950, 9, 9}, "--gap", errLost, `(?s)samples     1\n.*\n  lost        1 \(conflicting_values\)[^\n]*\n$`},
		{[]int{950}, "--gap", nil, "lost        nothing"},
		{[]int{9}, "--gap", errLost, `(?s)series      1\n  samples     0\n.*lost        1 \(duplicate\).*varve correct`},
		{[]int{9}, "--keep-greatest", nil, "lost        nothing"},
	} {
		var text strings.Builder
		for _, v := range c.values {
			fmt.Fprintln(&text, "meter", v, at)
		}
		out, err := importInto(t, text.String(), "text", "-", url, c.flag)
		if !errors.Is(err, c.want) || !regexp.MustCompile(c.report).MatchString(out) {
			t.Errorf("%v with %s: %v\n%s", c.values, c.flag, err, out)
		}
	}
}

func TestImportCSVExplainsWhatWouldMerge(t *testing.T) {
	autumn := fileWithText(t, "z.csv", "time,t\n2025-10-26 02:30:00,2\n2025-10-26 02:30:00,3\n")
	ids := fileWithText(t, "i.csv", "id,time,v\na,1761400001,1\nb,1761400002,1\nc,1761400003,1\nd,1761400004,1\ne,1761400005,1\n")
	for want, args := range map[string][]string{
		"The clock repeats that hour": {autumn, "--zone=Europe/Berlin", "--dry-run"},
		"label with --label=HEADER":   {autumn, "--zone=America/New_York", "--dry-run"},
		"That affects 2 rows":         {autumn, "--zone=Europe/Berlin", "--keep-greatest", "--yes", "--url=" + serveVarve(t)},
		"together lose 2 values":      {autumn, fileWithText(t, "y.csv", "time,t\n2025-10-26 02:30:00,4\n"), "--keep-greatest", "--dry-run"},
		"say --zone":                  {fileWithText(t, "x.csv", "Time (CET),t\n2025-10-26 02:30:00,4\n"), "--dry-run"},
		"--drop-label=id":             {ids, "--dry-run"},
	} {
		if out, err := importTable(t, nil, args...); !strings.Contains(out+fmt.Sprint(err), want) {
			t.Errorf("want %q: %v\n%s", want, err, out)
		}
	}
}
