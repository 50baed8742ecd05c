//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
)

const (
	plainText   = "text/plain; version=0.0.4"
	openMetrics = "application/openmetrics-text; version=1.0.0; charset=utf-8"
)

// exporter is a target that misbehaves in one way, as real ones do.
type exporter struct {
	name  string // its path, and the label case of its series
	kind  string // content type
	body  string
	serve http.HandlerFunc // in place of kind and body

	fails string // what its page says when the scrape fails; "": it succeeds
	// value is that of the series fine, by which exporters that succeed are judged.
	value string
}

func exporters() []exporter {
	const fine = "fine 1\n"
	var cut bytes.Buffer
	packer := gzip.NewWriter(&cut)
	_, _ = io.WriteString(packer, strings.Repeat(fine, 1000)) // into memory
	_ = packer.Close()
	begun := func(w http.ResponseWriter, size int) {
		w.Header().Set("Content-Type", plainText)
		w.Header().Set("Content-Length", fmt.Sprint(size))
		_, _ = io.WriteString(w, fine)
		_ = http.NewResponseController(w).Flush()
	}
	var many strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&many, "many{i=\"%d\"} 1\n", i)
	}
	var turn atomic.Int64
	return []exporter{
		{name: "good", kind: plainText, body: fine, value: "1"},
		{name: "label_twice", kind: plainText, body: fine + "sent{node=\"a\",node=\"b\"} 1\n", fails: `label name "node" occurs twice`},
		{name: "exemplar_label_twice", kind: openMetrics, body: "# TYPE seen counter\nseen_total 1 # {id=\"1\",id=\"2\"} 1\n" + fine + "# EOF\n", value: "1"},
		{name: "series_twice", kind: plainText, body: fine + "fine 2\n", value: "1"},
		{name: "no_newline", kind: plainText, body: "other 1\nfine 1", value: "1"},
		{name: "json", kind: "application/json", body: `{"fine": 1}`, fails: `received unsupported Content-Type "application/json"`},
		{name: "html", kind: "text/html", body: "<html>", fails: `received unsupported Content-Type "text/html"`},
		{name: "html_as_text", kind: plainText, body: "<html><body>Log in</body></html>", fails: `expected a valid start token, got "<"`},
		{name: "slow", serve: func(w http.ResponseWriter, r *http.Request) {
			begun(w, 1000)
			<-r.Context().Done()
		}, fails: "context deadline exceeded"},
		{name: "cut", serve: func(w http.ResponseWriter, _ *http.Request) { begun(w, 1000) }, fails: "unexpected EOF"},
		{name: "cut_gzip", serve: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", plainText)
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(cut.Bytes()[:cut.Len()-9])
		}, fails: "unexpected EOF"},
		{name: "no_numbers", kind: plainText, body: "odd{v=\"1\"} nan\nodd{v=\"2\"} NaN\nodd{v=\"3\"} inf\nodd{v=\"4\"} -INF\nfine +Inf\n", value: "+Inf"},
		{name: "times", kind: plainText, body: "future 1 4102444800000\nfuture{n=\"1\"} 1 9223372036854775807\npast 1 0\npast{n=\"1\"} 1 1000\n" + fine, value: "1"},
		{name: "negative_counter", kind: plainText, body: "# TYPE fine counter\nfine -5\n", value: "-5"},
		{name: "too_many", kind: plainText, body: fine + many.String(), fails: "sample limit exceeded"},
		{name: "utf8", kind: plainText, body: fine + "odd{v=\"\xff\"} 1\n", fails: "invalid UTF-8"},
		{name: "types", serve: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", plainText)
			kinds := []string{"gauge", "counter", "histogram", "summary", "untyped"}
			fmt.Fprintf(w, "# TYPE fine %s\n%s", kinds[turn.Add(1)%int64(len(kinds))], fine)
		}, value: "1"},
		{name: "redirect", serve: func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/good", http.StatusFound) }, value: "1"},
		{name: "redirect_loop", serve: func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, r.URL.Path, http.StatusFound) }, fails: "stopped after 10 redirects"},
		{name: "empty", kind: plainText},
		{name: "no_eof", kind: openMetrics, body: fine, fails: "data does not end with # EOF"},
	}
}

// TestExportersThatMisbehave scrapes targets that each do something that they should
// not. Each page tells the cause, the others are stored, and the node starts again.
func TestExportersThatMisbehave(t *testing.T) {
	all := exporters()
	mux := http.NewServeMux()
	targets := httptest.NewServer(mux)
	defer targets.Close()
	config := "scrape_configs:\n- job_name: odd\n  scrape_interval: 1s\n  scrape_timeout: 1s\n  sample_limit: 1000\n  static_configs:\n"
	for _, e := range all {
		if e.serve == nil {
			e.serve = func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", e.kind)
				_, _ = io.WriteString(w, e.body)
			}
		}
		mux.HandleFunc("/"+e.name, e.serve)
		config += fmt.Sprintf("  - {targets: ['%s'], labels: {__metrics_path__: /%s, case: %s}}\n", targets.Listener.Addr(), e.name, e.name)
	}
	path := filepath.Join(t.TempDir(), "varve.yml")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	n := newNode(t, "--config.file="+path)
	began := time.Now()
	var wrong string
	if !eventually(15*time.Second, func() bool { wrong = n.misjudged(all); return wrong == "" }) {
		t.Fatal(wrong)
	}
	t.Logf("%d targets were judged after %v", len(all), time.Since(began))
	for _, step := range []string{"log", "flush"} {
		if step == "flush" {
			n.flush()
		}
		n.stopGracefully()
		if err := os.WriteFile(path, nil, 0o600); err != nil { // only what is stored counts
			t.Fatal(err)
		}
		n.restart()
		for _, e := range all {
			if got := n.lastFine(e); fmt.Sprint(got) != fmt.Sprint(e.wantFine()) {
				t.Errorf("after the %s: %s: fine is %v, want %v", step, e.name, got, e.wantFine())
			}
		}
		if n := n.vector(`count(last_over_time({case!="",__name__=~"sent|many|future|past"}[1h]))`); len(n) > 0 {
			t.Errorf("after the %s: %v series that must not be there", step, n)
		}
	}
}

// misjudged returns what is not yet, or not, as it should be.
func (n *node) misjudged(all []exporter) string {
	n.t.Helper()
	var page struct {
		ActiveTargets []struct {
			Labels            map[string]string
			Health, LastError string
		}
	}
	unmarshal(n.t, n.get("/api/v1/targets").want(n.t, "targets", 200).envelope(n.t).Data, &page)
	health, errors := map[string]string{}, map[string]string{}
	for _, target := range page.ActiveTargets {
		health[target.Labels["case"]], errors[target.Labels["case"]] = target.Health, target.LastError
	}
	for _, e := range all {
		wantHealth, wantUp := "up", "1"
		if e.fails != "" {
			wantHealth, wantUp = "down", "0"
		}
		if health[e.name] != wantHealth || !strings.Contains(errors[e.name], e.fails) || e.fails == "" && errors[e.name] != "" {
			return fmt.Sprintf("%s is %q with the error %q, want %s with %q", e.name, health[e.name], errors[e.name], wantHealth, e.fails)
		}
		if up := n.vector(fmt.Sprintf("max_over_time(up{case=%q}[1h])", e.name)); len(up) != 1 || up[0] != wantUp {
			return fmt.Sprintf("%s: up was %v at most, want %s", e.name, up, wantUp)
		}
		if got := n.lastFine(e); fmt.Sprint(got) != fmt.Sprint(e.wantFine()) {
			return fmt.Sprintf("%s: fine is %v, want %v", e.name, got, e.wantFine())
		}
	}
	return ""
}

// lastFine returns the last value of an exporter's series fine.
func (n *node) lastFine(e exporter) []string {
	n.t.Helper()
	return n.vector(fmt.Sprintf("last_over_time(fine{case=%q}[1h])", e.name))
}

func (e exporter) wantFine() []string {
	if e.value == "" {
		return nil
	}
	return []string{e.value}
}
