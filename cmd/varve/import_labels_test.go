package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestImportDropsLabelsAndWarnsOfSplitSeries(t *testing.T) {
	url := serveVarve(t)
	at := time.Now().Add(-time.Hour).UnixMilli()
	load := func(page string, flags ...string) string {
		t.Helper()
		at++
		out, err := importInto(t, strings.ReplaceAll(page, "\n", fmt.Sprintf(" 1 %d\n", at)), append([]string{"text", "-", "--url=" + url}, flags...)...)
		if err != nil {
			t.Fatalf("%s, %v", out, err)
		}
		return out
	}
	page := func(more string) string {
		return fmt.Sprintf("up{job=\"j\",instance=\"a\"%[1]s}\nup{job=\"j\",instance=\"b\"%[1]s}\n", more)
	}
	const external = `,site="eu",replica="0"`
	for _, c := range []struct {
		what, page, flags string
		warnings          []string
	}{
		{"into an empty server", page(""), "", nil},
		{"without the external labels", page(external), "--drop-label=site --drop-label=replica", nil},
		{"a list of labels", page(external), "--drop-label=site=eu,replica", nil},
		{"one series with a new label", "temperature{floor=\"1\"}\n", "", nil},
		{"a label that differs", "t{room=\"a\"}\nt{room=\"b\"}\n", "", nil},
		{"a label that is new", "other{zone=\"z\"}\nmore{zone=\"z\"}\n", "", []string{`zone="z"`}},
		{"a label that the stored ones have", "other{zone=\"z\"}\n", "", nil},
		{"a misspelt label", page(""), "--drop-label=sight", []string{"no series has the label sight"}},
		{"two replicas", "r{replica=\"0\"}\nr{replica=\"1\"}\n", "--drop-label=replica", []string{"mixed"}},
	} {
		out := load(c.page, strings.Fields(c.flags)...)
		if strings.Count(out, "warning") != len(c.warnings) || len(c.warnings) > 0 && !strings.Contains(out, c.warnings[0]) {
			t.Errorf("%s: %s", c.what, out)
		}
	}
	if got := answerOf(t, url, "/api/v1/series?match[]=up"); strings.Count(got, "instance") != 2 || strings.Contains(got, "site") {
		t.Errorf("the series were split: %s", got)
	}
	load("own{site=\"us\"}\n", "--drop-label=site=eu")
	if got := answerOf(t, url, "/api/v1/series?match[]=own"); !strings.Contains(got, `"site":"us"`) {
		t.Errorf("another value was dropped: %s", got)
	}
	// The server knows the name site by now, and the second time replica too.
	if out := load(page(external)); strings.Count(out, "share the label") != 2 || !strings.Contains(out, "--drop-label=site") || !strings.Contains(out, `replica="0"`) {
		t.Errorf("with the external labels: %s", out)
	}
	if out := load(page(external), "--json"); !strings.Contains(out, `"Warnings"`) || !strings.Contains(out, "--drop-label=replica") {
		t.Errorf("once more: %s", out)
	}

	state := "--state=" + filepath.Join(t.TempDir(), "state")
	load(page(external), state)
	if _, err := importInto(t, "", "text", "-", "--url="+url, state, "--drop-label=site"); !strings.Contains(fmt.Sprint(err), "choose another file") {
		t.Errorf("a state of an import with other labels: %v", err)
	}
	for _, label := range []string{"__name__", "=x", "a="} {
		if _, err := importInto(t, "", "text", "-", "--url="+url, "--drop-label="+label); !errors.Is(err, errUsage) {
			t.Errorf("--drop-label=%s: %v", label, err)
		}
	}
}

func TestImportOfOtherFormatsDoesNotWarnOfExternalLabels(t *testing.T) {
	url := "--url=" + serveVarve(t)
	if out, err := importInto(t, "up 1\n", "text", "-", url); err != nil {
		t.Fatalf("%s, %v", out, err)
	}
	if out, err := importInto(t, "air,floor=first degrees=21\n", "influx", "-", url); err != nil || strings.Contains(out, "warning") {
		t.Errorf("influx: %s, %v", out, err)
	}
	file := filepath.Join(t.TempDir(), "air.csv")
	table := "time,room,degrees\n" + time.Now().Add(-time.Hour).Format(time.RFC3339) + ",kitchen,21\n"
	if err := os.WriteFile(file, []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out, errs := ask(t, "import", "csv", file, url, "--yes"); code != exitOK || strings.Contains(out, "warning") {
		t.Errorf("csv: exit %d, %s%s", code, out, errs)
	}
}

func TestImportSaysThatItMayHaveReplacedStoredSamples(t *testing.T) {
	url := "--url=" + serveVarve(t)
	at := time.Now().Add(-time.Hour).UnixMilli()
	for _, c := range []struct{ sample, want string }{{"a 2", ""}, {"b 2", ""}, {"a 3", "such as a. The report does not count"}} {
		out, err := importInto(t, fmt.Sprintln(c.sample, at), "text", "-", url)
		if err != nil || strings.Contains(out, "unchecked") != (c.want != "") || !strings.Contains(out, c.want) {
			t.Errorf("%s: %s, %v", c.sample, out, err)
		}
	}
}

func TestImportThatFailsDoesNotClaimToHaveLostNothing(t *testing.T) {
	source := httptest.NewServer(http.NotFoundHandler())
	defer source.Close()
	out, err := importInto(t, "", "remote-read", source.URL+"/api/v1/read", "--start=-1h", "--url="+serveVarve(t))
	if err == nil || strings.Contains(out, "nothing") || !strings.Contains(out, "incomplete") {
		t.Errorf("%s, %v", out, err)
	}
}

func TestImportStoresBothReplicasOfAPair(t *testing.T) {
	url := serveVarve(t, func(c *config.Config) { c.Ingest.HA.ReplicaLabel = "replica" })
	const advice = "or a bucket with --replica-label=replica"
	const page = "m{cluster=\"eu\",replica=\"a\"} 1\nm{cluster=\"eu\",replica=\"b\"} 2\n"
	if out, err := importInto(t, page, "text", "-", "--url="+url); err != nil || !strings.Contains(out, advice) {
		t.Errorf("%s, %v", out, err)
	}
	if got := answerOf(t, url, "/api/v1/series?match[]=m"); strings.Count(got, "replica") != 2 {
		t.Errorf("stored %s", got)
	}
	if out, err := importInto(t, page, "text", "-", "--url="+url, "--drop-label=replica"); !errors.Is(err, errLost) ||
		strings.Contains(out, advice) || !strings.Contains(out, "has the values 1 and 2") {
		t.Errorf("without the label: %s, %v", out, err)
	}
}
