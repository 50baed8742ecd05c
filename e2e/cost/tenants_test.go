//go:build e2e && linux

package cost

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file has the samples of BenchmarkScale.

const (
	wholeTenants, splitTargets = 200, 500
	splitTenant                = "platform"
	seriesOfSource             = 20
	// oldSamples is the length of each series of the metric old. The measured queries read it, and it never grows.
	oldSamples = 24
)

// source is a target of a tenant.
type source struct {
	tenant, instance string
	writes           int // that were acknowledged
}

func (s *source) appendLines(text []byte, metric string, value int, at time.Time) []byte {
	for i := range seriesOfSource {
		text = fmt.Appendf(text, "%s{job=\"app\",instance=%q,part=\"%d\"} %d %d\n", metric, s.instance, i, value, at.UnixMilli())
	}
	return text
}

const importPath = "/api/v1/import/prometheus"

// write sends one sample of each series of some sources of one tenant.
func write(to *node, at time.Time, sources ...*source) error {
	var text []byte
	for _, s := range sources {
		text = s.appendLines(text, "new", 1, at)
	}
	if _, err := to.send(http.MethodPost, importPath, string(text), "X-Scope-OrgID", sources[0].tenant); err != nil {
		return err
	}
	for _, s := range sources {
		s.writes++
	}
	return nil
}

func query(to *node, tenant, expression string) (string, error) {
	reply, err := to.send(http.MethodGet, "/api/v1/query?query="+url.QueryEscape(expression), "", "X-Scope-OrgID", tenant)
	if err == nil && !strings.Contains(string(reply), `"value"`) {
		err = fmt.Errorf("%s of %s is empty: %s", expression, tenant, reply)
	}
	return string(reply), err
}

// writeHistory writes and seals one earlier day.
func (f *fleet) writeHistory() {
	day := time.Now().Truncate(24 * time.Hour).Add(-24 * time.Hour)
	for _, s := range slices.Concat(f.whole, f.targets) {
		var text []byte
		for hour := range oldSamples {
			text = s.appendLines(text, "old", hour, day.Add(time.Duration(hour)*time.Hour))
		}
		_, err := f.all[0].send(http.MethodPost, importPath, string(text), "X-Scope-OrgID", s.tenant)
		check(f.b, err)
	}
	for _, step := range []string{"flush", "seal"} {
		_, err := f.all[0].call(http.MethodPost, "/api/v1/admin/tsdb/"+step)
		check(f.b, err)
	}
}

// tenants returns the sources of each tenant.
func (f *fleet) tenants() [][]*source {
	return append(slices.Collect(slices.Chunk(f.whole, 1)), f.targets)
}

func (f *fleet) writeAll() {
	at := time.Now()
	for _, sources := range f.tenants() {
		f.insist(func() error { return write(f.all[1], at, sources...) })
	}
}

func (f *fleet) audit() {
	for _, sources := range f.tenants() {
		f.insist(func() error { return f.count(f.all[1], sources...) })
	}
}

// count returns the error of a failed query. A wrong number of a tenant's samples ends the benchmark.
func (f *fleet) count(at *node, sources ...*source) error {
	want := 0
	for _, s := range sources {
		want += seriesOfSource * (oldSamples + s.writes)
	}
	reply, err := query(at, sources[0].tenant, "sum(count_over_time(old[4d])) + sum(count_over_time(new[4d])) or vector(0)")
	if err == nil && !strings.Contains(reply, fmt.Sprintf(`,"%d"]`, want)) {
		f.b.Fatalf("%s has written %d samples, and gets %s", sources[0].tenant, want, reply)
	}
	return err
}

// notAt returns the sources whose new samples a node does not store.
func (f *fleet) notAt(n *node, sources []*source) []*source {
	return slices.DeleteFunc(slices.Clone(sources), func(s *source) bool {
		line := regexp.MustCompile(fmt.Sprintf(`varve_tenant_samples_total\{tenant="(%s|other)"\} [1-9].*`, s.tenant))
		before, err := n.call(http.MethodGet, "/metrics")
		check(f.b, err)
		at := time.Now()
		f.insist(func() error { return write(n, at, s) })
		after, err := n.call(http.MethodGet, "/metrics")
		check(f.b, err)
		return !slices.Equal(line.FindAllString(string(before), -1), line.FindAllString(string(after), -1))
	})
}
