package transfer

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// daysAgo returns a time before the nodes' midnight, 2025-06-05.
func daysAgo(days float64) time.Time {
	return midnight.Add(-time.Duration(days * 24 * float64(time.Hour)))
}

// goneTimes are the times of which thinnedNode has only windows of g.
const goneTimes = "2025-05-30..2025-06-02T12:00Z"

// thinnedNode has six days of g and two of young, a sample a minute, and windows of an hour.
// Samples of g and young are kept for two and a half days.
func thinnedNode(t *testing.T) *node {
	t.Helper()
	n := newNode(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var lines strings.Builder
	for name, days := range map[string]float64{"g": 6, "young": 2} {
		for at := daysAgo(days).Add(time.Second); at.Before(midnight); at = at.Add(time.Minute) {
			fmt.Fprintf(&lines, "%s 1 %d\n", name, at.UnixMilli())
		}
	}
	from, err := OpenLines("-", strings.NewReader(lines.String()), "text", LineOptions{Now: midnight})
	must(err)
	mustImport(t, from, n.target(), Options{})
	must(n.db.SetDownsampling([]time.Duration{time.Hour}))
	must(n.db.Flush(t.Context()))
	_, err = n.db.Seal(t.Context())
	must(err)
	_, err = n.db.Downsample(t.Context())
	must(err)
	n.db.SetLifetimes([]tsdb.Lifetime{{
		Applies:   func(_ series.TenantID, resolution uint8) bool { return resolution == 0 },
		Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, series.MetricName, "g|young")}},
		Keep:      60 * time.Hour,
	}})
	return n
}

func selecting(t *testing.T, selector string, start, end time.Time) Filter {
	t.Helper()
	selectors, err := ParseSelectors([]string{selector})
	if err != nil {
		t.Fatal(err)
	}
	return Filter{Start: start, End: end, Selectors: selectors}
}

func TestExportNamesDaysOfWindows(t *testing.T) {
	n := thinnedNode(t)
	for _, c := range []struct {
		name  string
		f     Filter
		gone  string
		lines bool
	}{
		{"everything", Filter{}, goneTimes, true},
		{"old days", selecting(t, "g", daysAgo(9), daysAgo(4.5)), "2025-05-30..2025-06-01", false},
		{"behind the cutoff, on its day", selecting(t, "g", daysAgo(2.25), midnight), "", true},
		{"a series that began later", selecting(t, "young", daysAgo(9), daysAgo(3.5)), "", false},
		{"no such series", selecting(t, "none", time.Time{}, time.Time{}), "", false},
	} {
		e, err := Export(t.Context(), n.target(), c.f, "-", io.Discard)
		if err != nil || e.Gone != c.gone || (e.Lines > 0) != c.lines || (e.Missing() != nil) != (c.gone != "") {
			t.Errorf("%s: got %+v, %v; want %q gone", c.name, e, err, c.gone)
		}
	}
}

func TestImportsFromVarveCountDaysOfWindows(t *testing.T) {
	n, f := thinnedNode(t), selecting(t, "g", daysAgo(8), midnight)
	read, err := OpenRemoteRead(n.url+"/api/v1/read", http.DefaultClient, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	exported, err := OpenVictoria(n.url, http.DefaultClient, nil, f, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, from := range []Source{read, exported} {
		r, err := Import(t.Context(), from, newNode(t).target(), Options{})
		if err != nil || r.Samples != 60*60 || len(r.Lost) != 1 || r.Lost[0].N != 4 || r.Lost[0].When != goneTimes {
			t.Errorf("%s: got %+v, %v", from.Name(), r, err)
		}
	}
}

// TestRemoteReadSaysWhatIsGone asks as Prometheus does, which reads no header.
func TestRemoteReadSaysWhatIsGone(t *testing.T) {
	n := thinnedNode(t)
	for _, kind := range []prompb.ReadRequest_ResponseType{prompb.ReadRequest_SAMPLES, prompb.ReadRequest_STREAMED_XOR_CHUNKS} {
		for _, c := range []struct {
			from, to float64
			params   string
			status   int
			gone     string
		}{
			{2, 0, "", http.StatusOK, ""},
			{2, 0, "?deny_partial_response=1", http.StatusOK, ""},
			{9, 0, "", http.StatusPartialContent, goneTimes},
			{9, 0, "?deny_partial_response=1", http.StatusUnprocessableEntity, goneTimes},
			{9, 5.5, "", http.StatusUnprocessableEntity, "2025-05-30..2025-05-31"},
		} {
			raw, err := (&prompb.ReadRequest{
				Queries: []*prompb.Query{{
					StartTimestampMs: daysAgo(c.from).UnixMilli(), EndTimestampMs: daysAgo(c.to).UnixMilli(),
					Matchers: []*prompb.LabelMatcher{{Name: series.MetricName, Value: "g"}},
				}},
				AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{kind},
			}).Marshal()
			if err != nil {
				t.Fatal(err)
			}
			reply, err := http.Post(n.url+"/api/v1/read"+c.params, "application/x-protobuf", bytes.NewReader(snappy.Encode(nil, raw)))
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(reply.Body)
			reply.Body.Close()
			if err != nil || reply.StatusCode != c.status || reply.Header.Get(headerGone) != c.gone ||
				c.status >= 400 && !bytes.Contains(body, []byte(c.gone)) {
				t.Errorf("%s %+v: got %s, %q, %.100q, %v", kind, c, reply.Status, reply.Header.Get(headerGone), body, err)
			}
		}
	}
}

func TestFederationSaysWhatIsGone(t *testing.T) {
	n := thinnedNode(t)
	for _, keep := range []time.Duration{time.Hour, time.Second} {
		n.db.SetLifetimes([]tsdb.Lifetime{{Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == 0 }, Keep: keep}})
		reply, err := http.Get(n.url + "/federate?match[]=g")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		gone := keep == time.Second
		if err != nil || (reply.Header.Get(headerGone) != "") != gone || bytes.Contains(body, []byte("varve_federation_incomplete")) != gone {
			t.Errorf("samples kept for %s: got %q, %q, %v", keep, reply.Header.Get(headerGone), body, err)
		}
	}
}

func TestBackfillStoresOnlyWholeResults(t *testing.T) {
	n := thinnedNode(t)
	path := filepath.Join(t.TempDir(), "rules.yml")
	const rules = `groups:
- name: minutes
  rules:
  - {record: rough, expr: "max_over_time(g[1m])"}
  - {record: unable, expr: "quantile_over_time(0.9, g[10m])"}
  - {record: follows, expr: "absent(rough)"}
  - {record: odd, expr: "quantile(2, vector(1))"}
- name: hours
  interval: 1h
  rules:
  - {record: exact, expr: "count_over_time(g[1h])"}
`
	if err := os.WriteFile(path, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	from, err := OpenRules([]string{path}, n.target(), Filter{Start: daysAgo(4), End: daysAgo(1)}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	to := newNode(t)
	r, err := Import(t.Context(), from, to.target(), Options{})
	if err != nil || len(r.Lost) != 1 || r.Lost[0].Reason != "incomplete_input" || !strings.HasPrefix(r.Lost[0].When, "2025-06-01..") {
		t.Fatalf("got %+v, %v", r, err)
	}
	stored := map[string]int{}
	for line := range to.contents(t) {
		var name string
		var at int64
		if _, err := fmt.Sscanf(line, "{__name__=%q} %d", &name, &at); err != nil {
			t.Fatal(line, err)
		}
		stored[name]++
		if (name == "rough" || name == "unable") && at < daysAgo(2.5).UnixMilli() {
			t.Fatalf("stored of windows: %s", line)
		}
	}
	const lastDay = 24*60 - 15 // but for the steps that look back into the day before
	if stored["rough"] < lastDay || stored["unable"] < lastDay || stored["follows"] != 0 || stored["odd"] != 3*24*60+1 || stored["exact"] != 3*24+1 {
		t.Errorf("stored %v", stored)
	}
}

func TestJoinTimes(t *testing.T) {
	for _, c := range [][3]string{
		{"", "a..b", "a..b"}, {"a..b", "", "a..b"}, {"a..b", "a..b", "a..b"}, {"a..b", "b..c, d..e", "a..c, d..e"}, {"a..b", "c..d", "a..b, c..d"},
	} {
		if got := joinTimes(c[0], c[1]); got != c[2] {
			t.Errorf("%q and %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
