package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/server/config"
)

func seriesOf(t *testing.T, address, query string) []labels.Labels {
	t.Helper()
	var answer struct{ Data []labels.Labels }
	if err := json.Unmarshal([]byte(answerOf(t, address, "/api/v1/series?"+query)), &answer); err != nil {
		t.Fatal(err)
	}
	return answer.Data
}

// importSeries imports a sample for each series of a list, and returns the report.
func importSeries(t *testing.T, address, list string, at time.Time, flags ...string) string {
	t.Helper()
	sample := fmt.Sprintf(" 1 %d\n", at.UnixMilli())
	out, err := importInto(t, strings.Join(strings.Fields(list), sample)+sample, append(flags, "text", "-", "--url="+address)...)
	if err != nil {
		t.Fatal(out, err)
	}
	return out
}

// followAdvice runs the commands of a report as a shell would.
func followAdvice(t *testing.T, report string) {
	t.Helper()
	for _, line := range regexp.MustCompile(`(?m)^ +varve correct .*`).FindAllString(report, -1) {
		args := []string{"correct", "--yes"}
		for _, m := range regexp.MustCompile(`(--\w+=)(?:<\(echo '(.*?)'\)|'(.*?)'|(\S+))`).FindAllStringSubmatch(line, -1) {
			if m[2] != "" {
				m[2] = fileWithText(t, "rules.yml", m[2])
			}
			args = append(args, strings.Join(m[1:], ""))
		}
		if code, out, errs := ask(t, args...); code != exitOK {
			t.Fatalf("%s: exit %d, %s%s", line, code, out, errs)
		}
	}
}

func TestImportPrintsWhatJoinsHistoryAndLiveSeries(t *testing.T) {
	var history, live string
	for _, pair := range [][2]string{
		{`p_value`, `p_value{db="home"}`},
		{`v_value{db="home"}`, `v_value{db="home/autogen"}`},
		{`t{room="a"} t{room="b"}`, `t{room="a",db="home"} t{room="b",db="shed"}`},
		{`single{db="home"}`, `single_watts{db="home"}`},
		{`up{job="j",site="eu"}`, `up{job="j"}`},
		{`h_bucket{le="0.5"} h_bucket{le="1"}`, `h_bucket{le="0.5",dc="x"} h_bucket{le="1.0",dc="x"}`},
		{`s{job="j",quantile="0"} s{job="k",quantile="0"}`, `s{job="j",quantile="0.0"} s{job="k",quantile="0"}`},
		{`a.b{service.name="s",service.instance.id="1",http.method="GET",process.pid="7"}`, `a_b_seconds_total{job="s",instance="1",http_method="GET"}`},
		{`a.b{service.name="s",service.instance.id="2",http.method="PUT",process.pid="8"}`, `a_b_seconds_total{job="s",instance="2",http_method="PUT"}`},
		{`c.d{service.name="s",scope.name="x"}`, `c.d{service.name="s",job="s"}`},
	} {
		history, live = history+" "+pair[0], live+" "+pair[1]
	}
	address := serveVarve(t, func(c *config.Config) { c.Web.EnableAdminAPI = true })
	then := time.Now().Add(-time.Hour)
	first := importSeries(t, address, history, then)
	for _, want := range []string{"such as p_value", "such as h_bucket", "NoTranslation", "--compare-labels"} {
		if !strings.Contains(first, want) {
			t.Errorf("before the switch, the report lacks %q:\n%s", want, first)
		}
	}
	importSeries(t, address, live, time.Now().Add(-time.Minute))
	_, dry, _ := strings.Cut(importSeries(t, address, history+" unsent", then, "--compare-labels"), "warning")
	report := importSeries(t, address, history, then)
	if dry == "" || !strings.HasSuffix(report, dry) {
		t.Errorf("the comparison says %s\nand the import %s", dry, report)
	}
	followAdvice(t, report)
	for _, end := range []time.Time{then.Add(time.Minute), time.Now()} {
		got := seriesOf(t, address, fmt.Sprintf("match[]=%s&end=%d", url.QueryEscape(`{__name__!=""}`), end.Unix()))
		if len(got) != len(strings.Fields(live)) {
			t.Errorf("up to %s the server has %s, after\n%s", end, got, report)
		}
	}
}

func TestImportTakesNoOtherSeriesForASuccessor(t *testing.T) {
	address := serveVarve(t)
	ofSuccessors := regexp.MustCompile(`history and live|varve correct|may not continue|compared with the live|not checked`)
	for what, pair := range map[string][2]string{
		"churn":              {`a{job="j",pod="1"}`, `a{job="j",pod="2"}`},
		"another job":        {`b{job="j"} b`, `b{job="k",zone="z"}`},
		"a new sibling":      {`c{le="1"}`, `c{le="1"} c{le="1",code="500"}`},
		"an earlier change":  {`d d{pod="1"}`, `d{pod="2"}`},
		"the parts of a sum": {`e`, `e{cpu="0"} e{cpu="1"}`},
		"another metric":     {`f`, `f_failed f_total`},
		"another policy":     {`g{db="home/hourly"}`, `g{db="home"}`},
		"labels of its own":  {`h{room="a"}`, `h{host="b"}`},
	} {
		importSeries(t, address, pair[1], time.Now().Add(-time.Minute))
		if out := importSeries(t, address, pair[0], time.Now().Add(-time.Hour)); ofSuccessors.MatchString(out) {
			t.Errorf("%s: %s", what, out)
		}
	}
}

func TestImportFindsASuccessorAmongManySeries(t *testing.T) {
	address := serveVarve(t)
	var live strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&live, `m{db="home",id="%04d"} `, i)
	}
	importSeries(t, address, live.String(), time.Now())
	if out := importSeries(t, address, `m{id="2999"}`, time.Now().Add(-time.Hour)); !strings.Contains(out, "--set=db=home") {
		t.Error(out)
	}
}

func TestImportThatCannotReadSaysThatItHasNotChecked(t *testing.T) {
	address, err := url.Parse(serveVarve(t))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/api/v1/write", httputil.NewSingleHostReverseProxy(address))
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	front := httptest.NewServer(mux)
	defer front.Close()
	out := importSeries(t, front.URL, `a{site="eu"} b{site="eu"}`, time.Now(), "--gap=false")
	if strings.Count(out, "live") != 1 || !strings.Contains(out, "not checked") || strings.Contains(out, "site") {
		t.Error(out)
	}
}
