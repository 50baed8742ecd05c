package offline

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
)

func builtinGroups(t *testing.T) []definition.Group {
	t.Helper()
	c := config.Defaults()
	c.Rules.HostAlerts, c.Rules.ServiceAlerts = true, true
	const want = "builtin:host-alerts: ok (groups: 2, rules: 12)\nbuiltin:service-alerts: ok (groups: 1, rules: 5)\n" +
		"builtin:targets: ok (groups: 3, rules: 12)\nbuiltin:collector: ok (groups: 1, rules: 10)\n"
	var out strings.Builder
	if _, err := (RuleFiles{}).Check(&out, c.RuleFiles()); err != nil || out.String() != want {
		t.Fatalf("%v: %s", err, &out)
	}
	files := c.RuleParser().Files(c.RuleFiles())
	return append(files[0].Groups, files[1].Groups...)
}

//test:unraced
func TestEachBuiltinAlertFires(t *testing.T) {
	paths := []string{"testdata/host_alerts_test.yml", "testdata/service_alerts_test.yml", "testdata/all_alerts_test.yml"}
	var out strings.Builder
	if err := (RuleFiles{}).Test(t.Context(), &out, paths, nil); err != nil {
		t.Errorf("%v: %s", err, &out)
	}
	var tests []byte
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		tests = append(tests, text...)
	}
	for _, g := range builtinGroups(t) {
		for _, r := range g.Rules {
			if !strings.Contains(string(tests), "alertname: "+r.Alert+"\n") {
				t.Errorf("%s has no test", r.Alert)
			}
		}
	}
}

// readCapture returns the samples of a shared capture, and the times of its first and last scrape.
func readCapture(t *testing.T, name string) (batch *series.Batch, start, end time.Time) {
	t.Helper()
	file, err := os.Open("../../testdata/captures/" + name + ".tsd.zst")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	captured, err := bench.ReadCapture(file)
	if err != nil {
		t.Fatal(err)
	}
	// Only metrics that a rule names are kept, so that the test is quick.
	var expressions strings.Builder
	for _, g := range builtinGroups(t) {
		for _, r := range g.Rules {
			expressions.WriteString(r.Expr)
		}
	}
	batch = new(series.Batch)
	for _, c := range captured {
		if metric, _, _ := strings.Cut(c.Name, "{"); !strings.Contains(expressions.String(), metric) {
			continue
		}
		// A thinned capture appends its phase in braces of its own.
		ls, err := parser.NewParser(parser.Options{}).ParseMetric(strings.Replace(c.Name, "}{", ",", 1))
		if err != nil {
			t.Fatal(err)
		}
		if reason, detail := batch.AddSeries(ls); reason != "" {
			t.Fatal(detail)
		}
		for i, at := range c.Timestamps {
			batch.AddSample(at, 0, c.Values[i])
		}
	}
	times := captured[0].Timestamps
	return batch, time.UnixMilli(times[0]), time.UnixMilli(times[len(times)-1])
}

//test:unraced
func TestBuiltinAlertsAreSilentOnTheCaptures(t *testing.T) {
	for _, name := range []string{"node_1s", "node_15s"} {
		batch, start, end := readCapture(t, name)
		if len(batch.Rows) < 30 || end.Sub(start) < 35*time.Minute {
			t.Fatalf("%s has %d series for %s", name, len(batch.Rows), end.Sub(start))
		}
		db, closeDB, err := RuleFiles{}.openScratch(t.Context(), end, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if outcome, err := db.Append(t.Context(), series.DefaultTenant, batch); err != nil || !outcome.Refused.Empty() {
			t.Fatalf("%v, refused: %s", err, outcome.Refused)
		}
		for _, defined := range builtinGroups(t) {
			g := rules.NewGroup(defined, db, rules.Settings{Interval: time.Minute})
			for at := start; at.Before(end); at = at.Add(time.Minute) {
				g.Evaluate(t.Context(), at)
				for _, r := range g.Status().Rules {
					// The captured host is busy for 20 minutes, which must not be long enough to fire.
					silent := r.State == "inactive" || r.Name == "HostCPUBusy" && r.State == "pending"
					if r.LastError != "" || !silent {
						t.Errorf("%s after %s: %s is %s, with the error %q", name, at.Sub(start), r.Name, r.State, r.LastError)
					}
				}
			}
		}
		if err := closeDB(); err != nil {
			t.Error(err)
		}
	}
}
