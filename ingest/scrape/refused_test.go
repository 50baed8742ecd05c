package scrape

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/series"
)

// refusedTwice checks that the one target shows a refusal, and had one before.
func (r *rig) refusedTwice(reason series.Reason, name string) func() error {
	return func() error {
		active := r.scraper.Active()
		if len(active) != 1 {
			return fmt.Errorf("%d targets", len(active))
		}
		got := active[0].Refused
		for _, one := range got.Last.All() {
			counted := testutil.ToFloat64(r.scraper.metrics.refused.WithLabelValues(string(reason)))
			if one.Reason == reason && strings.Contains(one.Series, name) && got.Samples > one.Samples && counted >= 2 {
				return nil
			}
		}
		return fmt.Errorf("%d refused, last: %s", got.Samples, got.Last)
	}
}

// always fails unless all samples of the one series of a selector have a value.
func (r *rig) always(selector string, want float64) {
	r.t.Helper()
	if _, err := r.last(selector); err != nil {
		r.t.Error(err)
	}
	for name, points := range r.selected(selector) {
		for _, one := range points {
			if one.v != want && !one.stale() { // a busy machine can fail a scrape
				r.t.Errorf("%s is %v, want %v", name, one.v, want)
			}
		}
	}
}

const dropPath = "  metric_relabel_configs: [{action: labeldrop, regex: path}]\n"

func TestTheFirstSampleOfAScrapeCounts(t *testing.T) {
	for name, c := range map[string]struct {
		page, metric string
		want         float64
	}{
		"the exporter's own up":     {"up 0\n", "up", 0},
		"another report series":     {"scrape_samples_scraped 0\n", "scrape_samples_scraped", 0},
		"a dropped label":           {"hits{path=\"a\"} 1\nhits{path=\"b\"} 7\nhits{path=\"c\"} 3\n", "hits", 1},
		"labels in another order":   {"m{a=\"1\",b=\"2\"} 1\nm{b=\"2\",a=\"1\"} 9\n", "m", 1},
		"a label with no value":     {"m{a=\"\"} 1\nm 9\n", "m", 1},
		"the same line a few times": {"m 1\nm 9\n", "m", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t, job(dropPath, serve(t, c.page).address()), nil)
			eventually(t, r.refusedTwice(reasonDuplicate, c.metric))
			r.always(c.metric, c.want)
		})
	}
}

func TestSeriesThatWriteRelabelConfigsJoinKeepTheFirstSample(t *testing.T) {
	rules, err := relabel.Parse([]byte(relabel.Key + ": [{action: labeldrop, regex: path}]"))
	if err != nil {
		t.Fatal(err)
	}
	var relabeler *relabel.Relabeler
	r := start(t, "", func(o *Options) {
		o.Stored = func(ls series.Labels) (series.Labels, bool) { return relabeler.Stored(ls) }
	})
	relabeler = relabel.New(r.db, rules, relabel.Options{})
	r.scraper.to = relabeler
	r.apply(job("", serve(t, "hits{path=\"a\"} 1\nhits{path=\"b\"} 7\n").address()))
	eventually(t, r.refusedTwice(reasonDuplicate, "hits"))
	r.always("hits", 1)
	if !relabeler.SetRules(relabel.Rules{}) || relabeler.SetRules(relabel.Rules{}) {
		t.Error("SetRules does not tell what changed")
	}
	r.scraper.StoredChanged()
	eventually(t, r.is(`hits{path="b"}`, 7))
}

// TestCollidingCountersWithOwnTimestampsDoNotReset has the shape of cAdvisor's page.
func TestCollidingCountersWithOwnTimestampsDoNotReset(t *testing.T) {
	var scrapes atomic.Int64
	began := time.Now().Add(-time.Minute).UnixMilli()
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		n := scrapes.Add(1)
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintf(w, "cpu_total{path=\"a\"} %d %d\ncpu_total{path=\"b\"} %d %d\n", 5000+n, began+1000*n-100, 10+n, began+1000*n-500)
	}))
	defer target.Close()
	r := start(t, job(dropPath, strings.TrimPrefix(target.URL, "http://")), nil)
	eventually(t, r.refusedTwice(reasonOutOfOrder, "cpu_total"))
	for _, points := range r.selected("cpu_total") {
		for _, one := range points {
			if want := float64(5000 + (one.at-began+100)/1000); one.v != want {
				t.Errorf("%v at %d, want %v", one.v, one.at-began, want)
			}
		}
	}
}

func TestALaterScrapeDoesNotChangeASample(t *testing.T) {
	at := time.Now().Add(-time.Minute).UnixMilli()
	p := serve(t, fmt.Sprintf("g 10 %d\n", at))
	r := start(t, job("", p.address()), nil)
	eventually(t, func() error { return errors.Join(r.is("g", 10)(), r.is("scrape_series_added", 0)()) })
	if got := r.scraper.Active()[0].Refused; got.Samples != 0 {
		t.Errorf("a repeat was refused: %s", got.Last)
	}
	p.set(fmt.Sprintf("g 50 %d\n", at))
	eventually(t, r.refusedTwice(reasonDuplicate, "g"))
	p.set(fmt.Sprintf("g 70 %d\n", at-1))
	eventually(t, r.refusedTwice(reasonOutOfOrder, "g"))
	p.set(fmt.Sprintf("g 90 %d\n", at+time.Hour.Milliseconds()))
	eventually(t, r.refusedTwice(series.ReasonTooFarAhead, "g"))
	r.always("g", 10)

	p.set(fmt.Sprintf("g 70 %d\n", at-1))
	late := r.parse(job("", p.address()))
	late.AcceptLate(time.Hour)
	if err := r.scraper.Apply(t.Context(), late); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		for _, points := range r.selected("g") {
			if len(points) == 2 && points[0].v == 70 {
				return nil
			}
		}
		return errors.New("the window admits no late sample")
	})

	r.apply("")
	r.scraper.sweep()
	if n := len(r.scraper.refusals.committed); n != 0 {
		t.Errorf("%d targets are remembered", n)
	}
}
