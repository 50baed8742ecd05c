package rules

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/tsdb"
)

// vmalertSeries have a value for each of the minutes 0 to 30. The rules run 50 seconds after the last one.
var vmalertSeries = []string{
	`errors_total{host="a"} 0+6x30`,
	`bytes{host="a"} 9x30`, `bytes{host="b"} 1x30`,
	`new_total{host="a"} _x26 1x4`,
	`t_sum{host="a"} 0+20x30`, `t_count{host="a"} 0+10x30`, `t_sum{host="b"} 8x30`, `t_count{host="b"} 4x30`,
	`t_bucket{host="a",le="1"} 0x30`, `t_bucket{host="a",le="3"} 0+10x30`, `t_bucket{host="a",le="+Inf"} 0+10x30`,
	`t_bucket{host="b",le="1"} 0x30`, `t_bucket{host="b",le="3"} 4x30`, `t_bucket{host="b",le="+Inf"} 4x30`,
	`restarts_total{host="a"} 3x25 4x4`,
	`reset_total{host="a"} 500+10x25 0+10x4`,
	`kwh_total{host="a"} 5000+1x25 5024+1x4`,
	`polled_total{host="a"} 0 _x4 300 _x4 600 _x4 900 _x4 1200 _x4 1500 _x4 1800`,
	`free{host="a"} 900-10x30`,
	`watts{host="a"} 1000x30`,
}

// vmalertAlerts are expressions, each with the hosts and values of its alerts in vmalert 1.151.
var vmalertAlerts = [][2]string{
	{`rate(errors_total[1m]) > 0`, "a=0.1"},
	{`bytes / sum(bytes) > 0.6`, "a=0.9"},
	{`increase(new_total[10m]) > 0`, "a=1"},
	{`avg(rate(t_sum[5m]) / rate(t_count[5m])) > 1`, "=2"},
	{`increase(restarts_total[10m]) > 1`, ""},
	{`increase(restarts_total[10m]) == 1`, "a=1"},
	{`increase(reset_total[10m]) > 0`, "a=90"},
	{`increase(kwh_total[10m]) > 100`, ""},
	{`increase(errors_total) > 0`, "a=30"},
	{`increase(sum(errors_total)[10m:1m]) > 0`, "=60"},
	{`irate(errors_total[1m]) > 0`, "a=0.1"},
	{`rate(polled_total[5m]) > 0`, "a=1"},
	{`rate(errors_total[30s]) == 0`, ""},
	{`delta(free[1m]) < 0`, "a=-10"},
	{`integrate(watts[5m]) > 0`, "a=2.57e+05"},
	{`changes(restarts_total[10m]) > 0`, "a=1"},
	{`changes(restarts_total[5m]) > 0`, "a=1"},
	{`changes(errors_total[2m]) == 0`, ""},
	{`changes(polled_total[5m]) == 0`, ""},
	{`changes(new_total[10m]) > 0`, "a=1"},
	{`resets(reset_total[5m]) > 0`, "a=1"},
	{`idelta(polled_total[5m]) > 0`, "a=300"},
	{`deriv(free[5m]) < 0`, "a=-0.1667"},
	{`predict_linear(free[10m], 7200) < 0`, "a=-607.2"},
	{`rate(t_sum[5m]) / rate(t_count[5m]) != 1`, "a=2"},
	{`(sum(rate(t_sum{host="b"}[5m])) / sum(rate(t_count{host="b"}[5m])) or vector(0)) < 1`, "=0"},
	{`avg(histogram_quantile(0.5, rate(t_bucket[5m]))) > 1`, "=2"},
	{`absent(rate(t_sum{host="b"}[5m]) / rate(t_count[5m]))`, "=1"},
	{`bytes > avg(bytes)`, "a=9"},
	{`count_over_time(bytes{host="a"}[20m:]) > 0`, "a=4"},
	{`(none default 0) < 1`, "=0"},
}

var (
	vmalertOrigin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	vmalertTime   = vmalertOrigin.Add(30*time.Minute + 50*time.Second)
)

func eachVmalertSample(t *testing.T, visit func(name string, set labels.Labels, at int64, value float64)) {
	for _, line := range vmalertSeries {
		set, values, err := parser.NewParser(parser.Options{}).ParseSeriesDesc(line)
		must(t, err)
		for minute, v := range values {
			if !v.Omitted {
				visit(strings.Fields(line)[0], set, vmalertOrigin.UnixMilli()+int64(minute)*60_000+7000, v.Value)
			}
		}
	}
}

func vmalertGroup(keys string) string {
	var list []string
	for i, a := range vmalertAlerts {
		list = append(list, fmt.Sprintf("{alert: A%d, expr: '%s'}", i, a[0]))
	}
	return fmt.Sprintf("{%s, rules: [%s]}", keys, strings.Join(list, ", "))
}

func wantAlertsOfVmalert(t *testing.T, rule int, failure string, alerts []status.Alert) {
	t.Helper()
	var got []string
	for _, a := range alerts {
		value, err := strconv.ParseFloat(a.Value, 64)
		must(t, err)
		got = append(got, fmt.Sprintf("%s=%.4g", a.Labels.Get("host"), value))
	}
	slices.Sort(got)
	if want := vmalertAlerts[rule]; strings.Join(got, " ") != want[1] || failure != "" {
		t.Errorf("%s: got %q, want %q. %s", want[0], got, want[1], failure)
	}
}

func TestAlertsAreThoseOfVmalert(t *testing.T) {
	store := memkv.New(memkv.Options{})
	defer store.Close()
	db, err := tsdb.Open(t.Context(), store, tsdb.Options{Now: func() time.Time { return vmalertTime }})
	must(t, err)
	defer db.Close()
	var batch series.Batch
	eachVmalertSample(t, func(_ string, set labels.Labels, at int64, value float64) {
		batch.AddSeries(set)
		batch.AddSample(at, 0, value)
	})
	_, err = db.Append(t.Context(), series.DefaultTenant, &batch)
	must(t, err)
	p := definition.Parser{Dialects: definition.Dialects{Rules: "metricsql"}}
	d, err := p.Group("n", []byte(vmalertGroup("name: g")))
	must(t, err)
	g := NewGroup(d, backend.NewRules(db, time.Minute), Settings{Parser: p})
	g.Evaluate(t.Context(), vmalertTime)
	for i := range vmalertAlerts {
		r := g.Status().Rules[i]
		wantAlertsOfVmalert(t, i, r.LastError, r.Alerts)
	}
}

// TestVmalertItself confirms the table with the real programs.
func TestVmalertItself(t *testing.T) {
	program := os.Getenv("VARVE_VICTORIA_METRICS")
	if program == "" {
		t.Skip("VARVE_VICTORIA_METRICS names no program; vmalert has to be in the same directory")
	}
	victoria := startOracle(t, program, "-storageDataPath="+t.TempDir(), "-retentionPeriod=100y", "-search.disableCache")
	var lines []string
	eachVmalertSample(t, func(name string, _ labels.Labels, at int64, value float64) {
		lines = append(lines, fmt.Sprintln(name, value, at))
	})
	askOracle(victoria+"/api/v1/import/prometheus", strings.Join(lines, ""))
	awaitOracle(t, "the samples", func() bool {
		askOracle(victoria+"/internal/force_flush", "")
		return strings.Count(askOracle(victoria+`/api/v1/export?match[]={host!=""}`, ""), "\n") == len(vmalertSeries)
	})
	file := filepath.Join(t.TempDir(), "rules.yml")
	group := vmalertGroup(fmt.Sprintf("name: g, interval: 1s, params: {time: ['%d']}", vmalertTime.Unix()))
	must(t, os.WriteFile(file, []byte("groups: ["+group+"]"), 0o600))
	vmalert := startOracle(t, filepath.Join(filepath.Dir(program), "vmalert"), "-rule="+file, "-datasource.url="+victoria, "-notifier.blackhole")
	var listed struct{ Data status.Report }
	awaitOracle(t, "an evaluation", func() bool {
		must(t, json.Unmarshal([]byte(askOracle(vmalert+"/api/v1/rules", "")), &listed))
		return !slices.ContainsFunc(listed.Data.Groups[0].Rules, func(r status.Rule) bool { return r.LastEvaluation.IsZero() })
	})
	for i := range vmalertAlerts {
		r := listed.Data.Groups[0].Rules[i]
		wantAlertsOfVmalert(t, i, r.LastError, r.Alerts)
	}
}

// startOracle returns the address of a program that is ready.
func startOracle(t *testing.T, program string, args ...string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, l.Close())
	cmd := exec.CommandContext(t.Context(), program, append(args, "-httpListenAddr="+l.Addr().String(), "-memory.allowedBytes=256MB")...)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The context has killed it.
	address := "http://" + l.Addr().String()
	awaitOracle(t, program, func() bool { return askOracle(address+"/health", "") == "OK" })
	return address
}

func awaitOracle(t *testing.T, what string, done func() bool) {
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}

// askOracle returns the response, or the text of an error.
func askOracle(address, body string) string {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	reply, err := client.Post(address, "text/plain", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
