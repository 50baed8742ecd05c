package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// historyFile returns lines of OpenMetrics, in which T1 to T3 are times of three days.
func historyFile(t *testing.T, text string) Source { return historyAs(t, OpenMetrics, text) }

func historyAs(t *testing.T, format Format, text string) Source {
	t.Helper()
	for day := range 3 {
		text = strings.ReplaceAll(text, fmt.Sprint("T", day+1), fmt.Sprint(daysAgo(2.5-float64(day)).Unix()))
	}
	path := filepath.Join(t.TempDir(), "history")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	from, err := OpenLines(path, nil, format, LineOptions{Now: midnight})
	if err != nil {
		t.Fatal(err)
	}
	return from
}

func nodeWithHistory(t *testing.T, text string) *node {
	t.Helper()
	n := newLabelledNode(t, map[string]string{"site": "x"})
	mustImport(t, historyFile(t, text), n.target(), Options{})
	return n
}

// withExemplars is contents, and the exemplars of m.
func (n *node) withExemplars(t *testing.T) collected {
	t.Helper()
	var found any
	if err := n.target().ask(t.Context(), "query_exemplars", url.Values{"query": {"m"}}, &found); err != nil {
		t.Fatal(err)
	}
	c := n.contents(t)
	c[fmt.Sprint(found)] = true
	return c
}

// correcting plans and applies a correction.
type correcting func(*Target) error

func renaming(t *testing.T, selector, text string) correcting {
	t.Helper()
	rules, err := ParseRenameRules([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return func(server *Target) error {
		c, err := PlanRename(t.Context(), selecting(t, selector, time.Time{}, midnight), rules, server, Options{})
		if err == nil {
			_, err = c.Apply(t.Context())
		}
		return err
	}
}

func replacing(t *testing.T, f Filter, text string) correcting {
	return replacingBy(t, f, historyFile(t, text))
}

func replacingBy(t *testing.T, f Filter, file Source) correcting {
	return func(server *Target) error {
		c, err := PlanReplacement(t.Context(), f, file, server, Options{})
		if err == nil {
			_, err = c.Apply(t.Context())
		}
		return err
	}
}

// intercepted sends the requests of a client.
type intercepted func(*http.Request) (*http.Response, error)

func (f intercepted) RoundTrip(q *http.Request) (*http.Response, error) { return f(q) }

func (n *node) through(f intercepted) *Target {
	return &Target{URL: n.url, HTTP: &http.Client{Transport: f}, Sleep: func(context.Context, time.Duration) error { return nil }}
}

const (
	nativeValue = "{count:3,sum:6,schema:0,zero_threshold:0.001,zero_count:0,positive_spans:[0:2],positive_buckets:[1,2]}"
	prdToProd   = "- {source_labels: [env], regex: prd, target_label: env, replacement: prod}"
)

//test:unraced
func TestACorrectionCanBeKilledAtEveryStep(t *testing.T) {
	history := `m{env="prd"} 1 T1 st@7 # {trace="a"} 0.5 T1
m{env="prd"} NaN T2
m{env="prod"} 3 T3
m{env="dev"} 50 T1
m{env="dev"} 60 T2
m{env="dev"} 70 T3
m{env="dev",pod="a"} 8 T2
`
	for i := range 130 { // more than a chunk
		history += fmt.Sprintf("long{env=\"prd\"} %d T1.%03d st@%d\n", i, i, 1+i/50)
	}
	const histogram = "# TYPE h histogram\nh{env=\"prd\"} " + nativeValue + " T2 st@9\n"
	history += histogram
	for name, c := range map[string]struct {
		run   correcting
		edits []string
	}{
		"value":         {renaming(t, `{env=~".+"}`, prdToProd), []string{"prd", "prod"}},
		"further label": {renaming(t, `h`, "- {target_label: site, replacement: x}"), []string{`h{env="prd"}`, `h{env="prd",site="x"}`}},
		"one of two": {
			renaming(t, "m", "- {source_labels: [env, pod], regex: dev;, action: keep}\n- {target_label: __name__, replacement: k}"),
			[]string{`m{env="dev"}`, `k{env="dev"}`},
		},
		"poorer format": {replacingBy(t, Filter{}, historyAs(t, Exposition, "m{env=\"prd\"} 0 T1000\n")), []string{"} 1 T1 st", "} 0 T1 st"}},
		"replacement": {
			replacing(t, Filter{End: midnight}, "m{env=\"dev\"} 6 T2\n"+strings.NewReplacer("sum:6", "sum:5", " st@9", "").Replace(histogram)),
			[]string{"60 T2", "6 T2", "m{env=\"dev\"} 70 T3\n", "", "sum:6", "sum:5"},
		},
	} {
		want := nodeWithHistory(t, strings.NewReplacer(c.edits...).Replace(history)).withExemplars(t)
		if len(want.without("histogram", "trace", "start=7000")) != len(want)-3 {
			t.Fatalf("the import has left something out: %v", want)
		}
		// The server gets so many requests. The command dies before it sends another.
		for requests, killed := int32(1), true; killed && !t.Failed(); requests++ {
			t.Run(fmt.Sprint(name, " ", requests), func(t *testing.T) {
				n := nodeWithHistory(t, history)
				var sent atomic.Int32
				err := c.run(n.through(func(q *http.Request) (*http.Response, error) {
					if sent.Add(1) > requests {
						return nil, io.ErrClosedPipe
					}
					return http.DefaultTransport.RoundTrip(q)
				}))
				if killed = sent.Load() > requests; killed != (err != nil) {
					t.Fatalf("killed: %v, error: %v", killed, err)
				}
				if err := c.run(n.target()); err != nil {
					t.Fatal(err)
				}
				n.withExemplars(t).want(t, "repeated", want)
				if left := n.gaps.List(""); len(left) > 0 {
					t.Errorf("gaps are left: %v", left)
				}
			})
		}
	}
}

func TestARefusedCorrectionChangesNothing(t *testing.T) {
	n := nodeWithHistory(t, "m{env=\"prd\"} 1 T1\nm{env=\"prd\"} 1 T3\nm{env=\"prod\"} 1 T2\nk{env=\"prd\"} 2 T1\nk{env=\"prod\"} 1 T1\n"+
		"# TYPE h histogram\nh "+nativeValue+" T2\n")
	before := n.contents(t)
	for want, run := range map[string]correcting{
		"both become":                     renaming(t, "m", "- {action: labeldrop, regex: env}"),
		`another sample of {__name__="m"`: renaming(t, "m", prdToProd),
		`another sample of {__name__="k"`: renaming(t, `k{env="prd"}`, prdToProd),
		"a repeated command":              renaming(t, "m", "- {source_labels: [env], target_label: env, replacement: x$1}"),
		"without a metric name":           renaming(t, "m", "- {action: labelkeep, regex: env}"),
		"malformed_line":                  replacing(t, Filter{}, "m 1 T1\nm x\n"),
		"the values 1 and 2":              replacing(t, Filter{}, "m 1 T1\nm 2 T1\n"),
		"exceeds --start":                 replacing(t, Filter{Start: daysAgo(1)}, "m 1 T1\n"),
		"no samples":                      replacing(t, Filter{}, ""),
		"has native histograms":           replacing(t, Filter{}, "h 1 T2\n"),
		"too_old":                         replacing(t, Filter{End: midnight}, "m{env=\"prd\"} 1 5\n"),
	} {
		if err := run(n.target()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		n.contents(t).want(t, want, before)
	}
	thinned := thinnedNode(t)
	for _, run := range []correcting{renaming(t, "g", "- {target_label: a, replacement: b}"), replacing(t, Filter{Start: daysAgo(5)}, "g 1 T3\n")} {
		if err := run(thinned.target()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "windows") {
			t.Errorf("days of windows: %v", err)
		} else if want := "--start=" + timeText(daysAgo(2.5).UnixMilli()+2*edgeMargin); !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestARenameLosesNoLateSampleInSilence(t *testing.T) {
	for _, c := range []struct{ before, late, want string }{
		{"query_exemplars", `m{env="prd"} 2 T2.5`, "does not return the sample"},
		{"query_exemplars", `m{env="prd",pod="a"} 2 T2`, "have arrived"},
		{"delete_series", `m{env="prd"} 2 T2.5`, "without a copy"},
	} {
		n := nodeWithHistory(t, "m{env=\"prd\"} 1 T2\nm{env=\"prd\"} 3 T3\n")
		err := renaming(t, "m", prdToProd)(n.through(func(q *http.Request) (*http.Response, error) {
			if strings.HasSuffix(q.URL.Path, c.before) {
				mustImport(t, historyFile(t, c.late), n.target(), Options{})
			}
			return http.DefaultTransport.RoundTrip(q)
		}))
		if err == nil || !strings.Contains(err.Error(), c.want) || c.before != "delete_series" && len(n.contents(t).without("prod")) != 3 {
			t.Errorf("%+v: %v, stored %v", c, err, n.contents(t))
		}
	}
}

func TestAStaleMarkerDoesNotEndTheSeriesThatFollows(t *testing.T) {
	store := func(n *node, env, values string, times ...int64) {
		for i, v := range strings.Fields(values) {
			line := fmt.Sprintf(`{"metric":{"__name__":"m","env":%q},"values":[%s],"timestamps":[%d]}`, env, v, daysAgo(1).UnixMilli()+times[i])
			from, err := OpenLines("-", strings.NewReader(line), JSONLines, LineOptions{})
			if err != nil {
				t.Fatal(err)
			}
			mustImport(t, from, n.target(), Options{})
		}
	}
	n, want := newNode(t), newNode(t)
	store(n, "prd", "1 null 2 null", 1, 2, 3, 5)
	store(n, "prod", "3", 4)
	store(want, "prod", "1 null 2 3", 1, 2, 3, 4)
	if err := renaming(t, "m", prdToProd)(n.target()); err != nil {
		t.Fatal(err)
	}
	n.contents(t).want(t, "renamed", want.contents(t))
}

func TestAPendingDeletionIsNoSuccess(t *testing.T) {
	n := nodeWithHistory(t, "m 9 T1\n")
	err := replacing(t, Filter{}, "m 1 T1\n")(n.through(func(q *http.Request) (*http.Response, error) {
		reply, err := http.DefaultTransport.RoundTrip(q)
		if err == nil && strings.HasSuffix(q.URL.Path, "delete_series") {
			reply.StatusCode = http.StatusAccepted
		}
		return reply, err
	}))
	if !errors.Is(err, errPending) {
		t.Error(err)
	}
	n.contents(t).want(t, "written anyway", all(t, historyFile(t, "m 1 T1\n")))
}

func TestAReplacementKeepsTheStaleMarkersThatItsFileCannotHold(t *testing.T) {
	const line = `{"metric":{"__name__":"m"},"values":[%s],"timestamps":[T1000,T1001,T2000,T3000]}`
	n := newNode(t)
	mustImport(t, historyAs(t, JSONLines, fmt.Sprintf(line, "9,null,null,9")), n.target(), Options{})
	noError(t, replacingBy(t, Filter{}, historyAs(t, Exposition, "m 1 T1000\nm 2 T2000\nm 3 T3000\n"))(n.target()))
	n.contents(t).want(t, "replaced", all(t, historyAs(t, JSONLines, fmt.Sprintf(line, "1,null,2,3"))))
}

func TestARenameEndsItsCopyWhereTheOldSeriesGoesOn(t *testing.T) {
	n := nodeWithHistory(t, "m{env=\"prd\"} 1 T1\nm{env=\"prd\"} 2 T3\nm{env=\"prd\"} 3 T3.5\n")
	rules, err := ParseRenameRules([]byte(prdToProd))
	noError(t, err)
	var deletions atomic.Int32
	failing := n.through(func(q *http.Request) (*http.Response, error) {
		if strings.HasSuffix(q.URL.Path, "delete_series") && deletions.Add(1) == 2 {
			return nil, io.ErrClosedPipe
		}
		return http.DefaultTransport.RoundTrip(q)
	})
	c, err := PlanRename(t.Context(), selecting(t, "m", time.Time{}, daysAgo(0.5)), rules, failing, Options{})
	noError(t, err)
	if _, err := c.Apply(t.Context()); !errors.Is(err, io.ErrClosedPipe) {
		t.Fatal(err)
	}
	const line = `{"metric":{"__name__":"m","env":%q},"values":[%s],"timestamps":[%s]}` + "\n"
	for _, want := range []string{ // The first run only completes the interrupted one, although its end is later.
		fmt.Sprintf(line+line, "prod", "1,2,null", "T1000,T3000,T3500", "prd", "3", "T3500"),
		fmt.Sprintf(line, "prod", "1,2,3", "T1000,T3000,T3500"),
	} {
		noError(t, renaming(t, "m", prdToProd)(n.target()))
		n.contents(t).want(t, "renamed", all(t, historyAs(t, JSONLines, want)))
	}
}

func TestACorrectionRefusesTimesThatTheTenantMayNotWrite(t *testing.T) {
	n := nodeWithHistory(t, "m{env=\"prd\"} 1 T1\nm{env=\"prd\"} 2 T3\n")
	before := n.contents(t)
	err := renaming(t, "m", prdToProd)(n.through(func(q *http.Request) (*http.Response, error) {
		if !strings.HasSuffix(q.URL.Path, "edges") {
			return http.DefaultTransport.RoundTrip(q)
		}
		body := fmt.Sprintf(`{"data":{"now":%d,"writable":%d}}`, midnight.UnixMilli(), daysAgo(1).UnixMilli())
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
	}))
	if err == nil || !strings.HasSuffix(err.Error(), "--start=2025-06-04T01:05:00Z") {
		t.Error(err)
	}
	n.contents(t).want(t, "refused", before)
}

func TestARenameEndsTheOldSeriesWhereItsCopyBegins(t *testing.T) {
	const line = `{"metric":{"__name__":"m","env":%q},"values":[%s],"timestamps":[%s]}` + "\n"
	n := nodeWithHistory(t, "m{env=\"prd\"} 1 T3\nm{env=\"prd\"} 2 T3.25\nm{env=\"prd\"} 3 T3.75\n")
	rules, err := ParseRenameRules([]byte(prdToProd))
	noError(t, err)
	middle := selecting(t, "m", daysAgo(0.5).Add(time.Millisecond), daysAgo(0.5).Add(time.Second/2))
	run := func(server *Target) error {
		c, err := PlanRename(t.Context(), middle, rules, server, Options{})
		noError(t, err)
		_, err = c.Apply(t.Context())
		return err
	}
	var deleted atomic.Bool
	killed := n.through(func(q *http.Request) (*http.Response, error) {
		if deleted.Load() {
			return nil, io.ErrClosedPipe
		}
		deleted.CompareAndSwap(false, strings.HasSuffix(q.URL.Path, "delete_series"))
		return http.DefaultTransport.RoundTrip(q)
	})
	if run(killed) == nil {
		t.Fatal("the command was not killed")
	}
	want := fmt.Sprintf(line+line, "prd", "1,null,3", "T3000,T3250,T3750", "prod", "2,null", "T3250,T3750")
	for range 2 {
		noError(t, run(n.target()))
		n.contents(t).want(t, "the middle", all(t, historyAs(t, JSONLines, want)))
	}
	middle.Start = time.Time{}
	noError(t, run(n.target()))
	noError(t, renaming(t, "m", prdToProd)(n.target()))
	n.contents(t).want(t, "the rest", all(t, historyAs(t, JSONLines, fmt.Sprintf(line, "prod", "1,2,3", "T3000,T3250,T3750"))))
}

func TestThePreviewOfAReplacementCountsNoExpiredSample(t *testing.T) {
	server := newNode(t).through(func(q *http.Request) (*http.Response, error) {
		if !strings.HasSuffix(q.URL.Path, "edges") {
			return http.DefaultTransport.RoundTrip(q)
		}
		body := fmt.Sprintf(`{"data":{"byWidth":{"0":[{"oldest":%d}]}}}`, daysAgo(1).UnixMilli())
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
	})
	c, err := PlanReplacement(t.Context(), Filter{Start: daysAgo(3)}, historyFile(t, "m 1 T1\nm 2 T3\n"), server, Options{})
	noError(t, err)
	if got := c.Preview().written; got.floats != 1 {
		t.Errorf("the preview writes %s", got)
	}
}

func TestARenameWarnsOfAnOverlapAfterItsEnd(t *testing.T) {
	rules, err := ParseRenameRules([]byte(prdToProd))
	noError(t, err)
	const old, fresh = "m{env=\"prd\"} 2 T2.5\n", "m{env=\"prod\"} 2 T2.6\n"
	for later, warns := range map[string]bool{old: false, fresh: false, old + fresh: true} {
		n := nodeWithHistory(t, "m{env=\"prd\"} 1 T2\n"+later)
		c, err := PlanRename(t.Context(), selecting(t, `{env="prd"}`, time.Time{}, daysAgo(1.5)), rules, n.target(), Options{})
		noError(t, err)
		warnings, err := c.Apply(t.Context())
		if err != nil || strings.Contains(fmt.Sprint(warnings), "a sum counts both") != warns {
			t.Errorf("with %s: %v, %v", later, warnings, err)
		}
	}
}
