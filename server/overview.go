package server

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tsdb"
)

const (
	// overviewMax bounds the queries of one overview, with the wait for its turn.
	overviewMax = 3 * time.Second
	// overviewIntervalMax is the longest self-scrape.interval that tells the writes of five minutes.
	overviewIntervalMax = time.Minute
)

// overview computes the figures that the front page and varve status share. It reads the series that
// the nodes store of themselves, so any node can tell the writes of all shards.
type overview struct {
	base    *base
	keeping *retain.Retention
	from    ruleBackend
	turn    chan struct{} // one overview at a time takes a slot of the rules' engine
}

// writesOverview has no figures if Unknown says why. Its counts are of the last five minutes.
type writesOverview struct {
	Unknown string `json:"unknown,omitempty"`
	*writeFigures
}

type writeFigures struct {
	Samples float64 `json:"samplesPerSecond"`
	Own     float64 `json:"ownPerSecond"` // of Samples, the nodes' own metrics
	Refused float64 `json:"refusedSamples"`
	Failed  float64 `json:"failedRequests"`
}

// diskOverview is about this node's disk.
type diskOverview struct {
	Node    string  `json:"node,omitempty"`
	Used    int64   `json:"usedBytes"` // by the data folder
	Free    int64   `json:"freeBytes"` // -1 if the file system does not tell
	Reserve int64   `json:"reserveBytes"`
	Outlook string  `json:"outlook"` // full, fills, lasts or unknown
	Days    float64 `json:"days,omitempty"`
	Text    string  `json:"text"`
	// SetAside counts as used, and goes before the disk is full.
	SetAside []aside.Store `json:"setAside,omitempty"`
}

func overviewRoute(b *base, kept *retain.Retention, ruler *ruling) door.Route {
	from := ruleBackend{from: backend.Rules{DB: b.db, Engine: ruler.queries}, reads: b.reads, local: ruler.localTenant}
	o := &overview{base: b, keeping: kept, from: from, turn: make(chan struct{}, 1)}
	return nodeStatus.On("GET", "/api/v1/status/overview", func(request *fasthttp.RequestCtx) {
		ctx, cancel := context.WithTimeout(context.Background(), overviewMax)
		defer cancel()
		succeedAPI(request, map[string]any{"writes": o.writes(ctx), "disk": o.disk(ctx)})
	})
}

// value evaluates an expression in which $ stands for the labels of some nodes' own series.
// It returns NaN if the result is empty.
func (o *overview) value(ctx context.Context, expression string, nodes ...string) (float64, error) {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return math.NaN(), ctx.Err()
	}
	patterns := make([]string, len(nodes))
	for i, name := range nodes {
		patterns[i] = regexp.QuoteMeta(name)
	}
	own := fmt.Sprintf("job=%q,instance=~%q", selfJob, strings.Join(patterns, "|"))
	if region := o.base.regionLabel(); region.Name != "" {
		own += fmt.Sprintf(",%q=%q", region.Name, region.Value)
	}
	result, _, warnings, err := o.from.Query(ctx, series.DefaultTenant, strings.ReplaceAll(expression, "$", own), o.base.node.options.Now())
	for _, w := range warnings {
		if err == nil && !strings.HasPrefix(w, "PromQL ") { // Samples are missing.
			err = fmt.Errorf("the result is incomplete: %s", w)
		}
	}
	if err != nil || len(result) == 0 {
		return math.NaN(), err
	}
	return result[0].F, nil
}

// self returns the label instance of this node's own series.
func (o *overview) self() string {
	if o.base.common != nil {
		return o.base.common.Name()
	}
	return instance(o.base.config.HTTP.Listen, o.base.node.Address())
}

// countLately counts the events of five minutes. A series that is younger began at 0, which increase does not know.
func countLately(selector string) string {
	return fmt.Sprintf("(sum(increase(%[1]s[5m]) and %[1]s offset 5m or %[1]s unless %[1]s offset 5m) or vector(0))", selector)
}

func (o *overview) writes(ctx context.Context) writesOverview {
	every := o.base.config.SelfScrape.Interval
	if every == 0 || every > overviewIntervalMax {
		return writesOverview{Unknown: "This needs the server's own metrics: set self-scrape.interval to between 1s and 1m."}
	}
	nodes := []string{o.self()}
	if o.base.common != nil {
		for _, heard := range o.base.common.Heard() {
			nodes = append(nodes, heard.Name)
		}
	}
	window := max(time.Minute, 4*every).Round(time.Second).Seconds()
	var f writeFigures
	for _, figure := range []struct {
		into       *float64
		expression string
	}{
		{&f.Samples, fmt.Sprintf("sum(rate(varve_tsdb_appended_samples_total{$}[%[1]g]) + "+
			"rate(varve_tsdb_appended_histograms_total{$}[%[1]g]))", window)},
		{&f.Own, fmt.Sprintf("sum(sum_over_time(scrape_samples_scraped{$}[%[1]g])) / %[1]g", window)},
		{&f.Refused, "ceil(" + countLately(`varve_ingest_refused_total{$,kind!="exemplar"}`) + "+" +
			countLately("varve_scrape_refused_samples_total{$}") + ")"},
		{&f.Failed, "ceil(" + countLately(`varve_ingest_requests_total{$,code=~"4xx|5xx"}`) + ")"},
	} {
		v, err := o.value(ctx, figure.expression, nodes...)
		switch {
		case err != nil:
			return writesOverview{Unknown: fmt.Sprintf("The server's own metrics cannot be read: %v.", err)}
		case (math.IsNaN(v) || math.IsInf(v, 0)) && o.base.node.options.Now().Sub(o.base.node.started) < 3*every:
			return writesOverview{Unknown: fmt.Sprintf("The server has just started. This takes %s.", model.Duration(2*every))}
		case math.IsNaN(v) || math.IsInf(v, 0):
			return writesOverview{Unknown: "The server has not stored its own metrics lately. Writes may be failing: look at its log."}
		}
		*figure.into = v
	}
	f.Own = min(f.Own, f.Samples)
	return writesOverview{writeFigures: &f}
}

func (o *overview) disk(ctx context.Context) diskOverview {
	b := o.base
	d := diskOverview{Free: -1, Reserve: b.store.Reserve(), SetAside: b.node.folder.shelf.Stores()}
	if b.common != nil {
		d.Node = o.self()
	}
	if free, err := pebblekv.FreeBytes(b.config.Storage.Path); err == nil {
		d.Free = int64(min(free, math.MaxInt64))
	}
	folder, folderErr := measureFolder(os.DirFS(b.config.Storage.Path), b.store, func() ([]tsdb.Block, error) { return nil, nil })
	d.Used = folder.Total
	parts, err := b.db.Partitions()
	err = cmp.Or(err, folderErr)
	switch {
	case b.store.Room() >= kv.Reserved:
		return d.says("full", "The disk is full, and writes are refused. Make space, or lower retention.size.")
	case d.Free < 0:
		return d.says("unknown", "The file system does not report how much space is free.")
	case err != nil:
		return d.says("unknown", fmt.Sprintf("The data cannot be measured: %v.", err))
	}
	// Without these trends the text says that it counts only samples, so their errors need no other report.
	trend := diskTrend{width: b.db.Width()}
	trend.hours, _ = o.value(ctx, "-86400 * deriv(varve_kv_free_bytes{$}[6h]) and varve_kv_free_bytes{$} offset 1h", o.self())
	trend.other, _ = o.value(ctx, "-86400 * (deriv(varve_kv_free_bytes{$}[7d]) + deriv(varve_retention_partitions_bytes{$}[7d]))"+
		" and last_over_time(varve_kv_free_bytes{$}[6d] offset 1d)", o.self())
	trend.samples = retention.Forecast(retain.Partitions(parts, b.known), o.keeping.Job.History().Policy, b.node.options.Now())
	return d.foresee(trend)
}

// diskTrend is what is known of a disk's growth. Rates are bytes a day, or NaN.
type diskTrend struct {
	samples []float64 // see retention.Forecast
	other   float64   // of all but the partitions, in the last week
	hours   float64   // of everything, in the last hours
	width   time.Duration
}

// foresee finds the day on which the free space falls to the reserve.
func (d diskOverview) foresee(t diskTrend) diskOverview {
	room := float64(max(d.Free-d.Reserve, 1))
	if t.hours > room {
		d.Days = room / t.hours
		return d.says("fills", "At the rate of the last hours, the disk is full in "+inDays(d.Days)+".")
	}
	if t.samples == nil {
		return d.says("unknown", fmt.Sprintf("When the disk will be full is not known yet. That takes a whole partition of samples (%s).",
			model.Duration(t.width)))
	}
	caveat := ""
	if math.IsNaN(t.other) {
		t.other = 0
		caveat = " Only samples are counted, not keys or other files."
	}
	grown := func(day int) float64 { return t.samples[day] - t.samples[0] + max(t.other, 0)*float64(day) }
	for day := 1; day <= retention.ForecastDays; day++ {
		if grown(day) >= room {
			d.Days = float64(day) - (grown(day)-room)/(grown(day)-grown(day-1))
			return d.says("fills", "At the rate of the last days, with retention, the disk is full in "+inDays(d.Days)+"."+caveat)
		}
	}
	text := "At the rate of the last days, the disk lasts for more than a year."
	if last := t.samples[retention.ForecastDays]; last <= t.samples[retention.ForecastDays-1] {
		text += " Retention levels the partitions off at about " + terminal.Bytes(uint64(max(last, 0))) + "."
	}
	return d.says("lasts", text+caveat)
}

func (d diskOverview) says(outlook, text string) diskOverview {
	d.Outlook = outlook
	d.Text = text
	return d
}

func inDays(days float64) string {
	switch {
	case days*24 < 2:
		return "less than 2 hours"
	case days < 2:
		return fmt.Sprintf("about %d hours", int(days*24))
	}
	return fmt.Sprintf("about %d days", int(days))
}
