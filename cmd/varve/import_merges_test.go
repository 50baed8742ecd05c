package main

import (
	"errors"
	"fmt"
	"net/http"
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
	lines := points("hit n=1 %d%04d00000\n")
	check(errLost)(importInto(t, "", "influx", fileWithText(t, "a.lp", lines), url))
	check(nil)(importInto(t, lines, "influx", "-", url, "--keep-greatest"))
	check(errLost)(importInto(t, lines+"nonsense\n", "influx", "-", url, "--keep-greatest"))
	check(errLost)(importInto(t, points("om 1 %d.%04d\n"), "openmetrics", "-", url))
	check(nil)(importTable(t, nil, fileWithText(t, "a.csv", points("%d.%04d,1\n")), url, "--format=1:time:unix_s,2:metric:v", "--keep-greatest"))

	lastDigit := regexp.MustCompile(`\d\n`) // It becomes the value.
	for _, c := range []struct{ path, kind, body string }{
		{"/write", "text/plain", lines},
		{"/api/v1/import/prometheus", "application/openmetrics-text", points("om 1 %d.%04d\n") + "# EOF\n"},
		{"/api/v1/import/csv?format=1:time:unix_s,2:metric:v", "text/csv", points("%d.%04d,1\n")},
		{"/api/v1/import/csv?format=1:time:unix_s,2:metric:w", "text/csv", lastDigit.ReplaceAllString(points("%d.%04d\n"), ",$0")},
	} {
		reply, err := http.Post(address+c.path, c.kind, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		reply.Body.Close()
		if reply.StatusCode != http.StatusNoContent || !strings.Contains(fmt.Sprint(reply.Header), "8000 samples (same_millisecond)") {
			t.Errorf("%s: %v", c.path, reply)
		}
	}
	if got := answerOf(t, address, "/api/v1/status/refused"); !strings.Contains(got, "same_millisecond") {
		t.Errorf("refused: %s", got)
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
