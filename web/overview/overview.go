package overview

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
)

const (
	// overviewMax bounds the queries of one overview, with the wait for its turn.
	overviewMax = 3 * time.Second
	// overviewIntervalMax is the longest self-scrape.interval that tells the writes of five minutes.
	overviewIntervalMax = time.Minute
)

// Overview is one node's way to the figures.
type Overview struct {
	// Query evaluates an expression over the default tenant, now. Turn has a capacity of 1: one overview at a
	// time takes a slot of the rules' engine.
	Query func(ctx context.Context, expression string) (_ promql.Vector, warnings []string, _ error)
	Turn  chan struct{}
	// Labels are the matchers of the nodes' own series, but for instance. Instances has its values, this node's first.
	Labels    string
	Instances func() []string
	Interval  time.Duration // self-scrape.interval
	Uptime    func() time.Duration
	// Measure returns the disk's sizes, and the result of retention.Forecast for partitions of a Width.
	Measure func() (d Disk, forecast []float64, err error)
	Width   time.Duration

	rates atomic.Pointer[keptRates]
}

// keptRates has the uptime at which a trend was queried.
type keptRates struct {
	trend diskTrend
	read  time.Duration
}

// writesOverview has no figures if Unknown says why. Its counts are of the last five minutes.
type writesOverview struct {
	Unknown string `json:"unknown,omitempty"`
	// Early says that the figures are unknown only because the server has just started.
	Early bool `json:"early,omitempty"`
	*WriteFigures
}

// WriteFigures count the writes of all nodes.
type WriteFigures struct {
	Samples float64 `json:"samplesPerSecond"`
	Own     float64 `json:"ownPerSecond"` // of Samples, the nodes' own metrics
	Refused float64 `json:"refusedSamples"`
	Failed  float64 `json:"failedRequests"`
}

// Disk is about this node's disk.
type Disk struct {
	Node    string  `json:"node,omitempty"`
	Used    int64   `json:"usedBytes"` // by the data folder
	Free    int64   `json:"freeBytes"` // -1 if the file system does not tell
	Reserve int64   `json:"reserveBytes"`
	Full    bool    `json:"-"`
	Outlook string  `json:"outlook"` // full, fills, lasts or unknown
	Days    float64 `json:"days,omitempty"`
	Text    string  `json:"text"`
	// Early says that the outlook is unknown only because the store, or its present growth, is too young.
	Early bool `json:"early,omitempty"`
	// Archives says that the node has an archive, and so refuses retention.size.
	Archives bool `json:"-"`
	// Due are the bytes of the days that are due for the archive. Paced says that an import follows their uploads.
	Due   int64 `json:"-"`
	Paced bool  `json:"-"`
	// Droppable is what the shortest retention would free. RetentionHelps says that it would end the shortage.
	Droppable      int64 `json:"-"`
	RetentionHelps bool  `json:"retentionHelps,omitempty"`
	// Held are the bytes that the store has given up, and that readers, backups and snapshots keep on the disk.
	Held int64 `json:"-"`
	// Growth is the bytes a second that the new series of fast-growing metrics have lately taken.
	Growth float64 `json:"-"`
	// SetAside counts as used, and goes before the disk is full.
	SetAside []aside.Store `json:"setAside,omitempty"`
}

// Serve answers with both groups of figures, or with only one.
func (o *Overview) Serve(request *fasthttp.RequestCtx) (any, *api.Refusal) {
	ctx, cancel := context.WithTimeout(context.Background(), overviewMax)
	defer cancel()
	switch only := string(request.QueryArgs().Peek("only")); only {
	case "":
		return map[string]any{"writes": o.writes(ctx), "disk": o.disk(ctx)}, nil
	case "writes":
		return map[string]any{only: o.writes(ctx)}, nil
	case "disk":
		return map[string]any{only: o.disk(ctx)}, nil
	}
	return nil, api.Refuse(fasthttp.StatusBadRequest, "bad_data", "only accepts writes or disk")
}

// value evaluates an expression in which $ stands for the labels of some nodes' own series.
// It returns NaN if the result is empty.
func (o *Overview) value(ctx context.Context, expression string, nodes ...string) (float64, error) {
	if !sleep.Lock(ctx, o.Turn) {
		return math.NaN(), ctx.Err()
	}
	defer func() { <-o.Turn }()
	patterns := make([]string, len(nodes))
	for i, name := range nodes {
		patterns[i] = regexp.QuoteMeta(name)
	}
	own := fmt.Sprintf("%s,instance=~%q", o.Labels, strings.Join(patterns, "|"))
	result, warnings, err := o.Query(ctx, strings.ReplaceAll(expression, "$", own))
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

// countLately counts the events of five minutes. A series that is younger began at 0, which increase does not know.
func (o *Overview) countLately(selector string) string {
	young := model.Duration(5*time.Minute - o.Interval) // The first event came up to an interval before the first sample.
	return fmt.Sprintf("(sum(increase(%[1]s[5m]) and %[1]s offset %[2]s or %[1]s unless %[1]s offset %[2]s) or vector(0))", selector, young)
}

func (o *Overview) writes(ctx context.Context) writesOverview {
	every := o.Interval
	if every == 0 || every > overviewIntervalMax {
		return writesOverview{Unknown: "This needs the server's own metrics: set self-scrape.interval to between 1s and 1m."}
	}
	nodes := o.Instances()
	window := max(time.Minute, 4*every).Round(time.Second).Seconds()
	var f WriteFigures
	for _, figure := range []struct {
		into       *float64
		expression string
	}{
		{&f.Samples, fmt.Sprintf("sum(rate(varve_tsdb_appended_samples_total{$}[%[1]g]) + "+
			"rate(varve_tsdb_appended_histograms_total{$}[%[1]g]))", window)},
		{&f.Own, fmt.Sprintf("sum(sum_over_time(scrape_samples_scraped{$}[%[1]g])) / %[1]g", window)},
		{&f.Refused, "ceil(" + o.countLately(`varve_ingest_refused_total{$,kind!="exemplar"}`) + "+" +
			o.countLately("varve_scrape_refused_samples_total{$}") + ")"},
		{&f.Failed, "ceil(" + o.countLately(`varve_ingest_requests_total{$,code=~"4xx|5xx"}`) + ")"},
	} {
		v, err := o.value(ctx, figure.expression, nodes...)
		switch {
		case err != nil:
			return writesOverview{Unknown: fmt.Sprintf("The server's own metrics cannot be read: %v.", err)}
		case (math.IsNaN(v) || math.IsInf(v, 0)) && o.Uptime() < 3*every:
			return writesOverview{Unknown: fmt.Sprintf("The server has just started. This takes %s.", model.Duration(2*every)), Early: true}
		case math.IsNaN(v) || math.IsInf(v, 0):
			return writesOverview{Unknown: "The server has not stored its own metrics lately. Writes may be failing: look at its log."}
		}
		*figure.into = v
	}
	f.Own = min(f.Own, f.Samples)
	return writesOverview{WriteFigures: &f}
}

func (o *Overview) disk(ctx context.Context) Disk {
	d, forecast, err := o.Measure()
	switch {
	case d.Full:
		return d.full()
	case d.Free < 0:
		return d.says("unknown", "The file system does not report how much space is free.")
	case err != nil:
		return d.says("unknown", fmt.Sprintf("The data cannot be measured: %v.", err))
	}
	trend := o.readRates(ctx)
	trend.samples = forecast
	// Without this figure the days decide, as on a node that does not scrape itself.
	before, _ := o.value(ctx, fmt.Sprintf("max_over_time(varve_kv_free_bytes{$}[%s])", model.Duration(lately)), o.Instances()[0])
	return d.foresee(trend).heed(before - float64(d.Free)).withUploads()
}

// withUploads corrects an outlook by the days that are about to leave. A lower retention would delete those.
func (d Disk) withUploads() Disk {
	hasSpace := d.Free+d.Due >= 2*d.Reserve
	short := d.RetentionHelps || d.Outlook == "fills"
	switch {
	case d.Paced && hasSpace && d.Outlook == "fills":
		d.Days, d.Early, d.RetentionHelps = 0, true, false
		return d.says("unknown", "An import uses the free space, and pauses for uploads to the archive before the disk is full.")
	case short && hasSpace && d.Due > d.Droppable/2:
		d.RetentionHelps = false
		d.Text += " " + d.dueText()
	}
	return d
}

func (d Disk) dueText() string {
	return "Days that are due for the archive take about " + terminal.Bytes(uint64(d.Due)) + ". varve archive list says why they wait."
}

// lately is the time over which a sudden fall of the free space is measured.
const lately = 5 * time.Minute

// heed corrects an outlook by the growth that has just happened. Fallen is the fall of the free space, or NaN.
func (d Disk) heed(fallen float64) Disk {
	room := float64(max(d.Free-d.Reserve, 1))
	perSecond := d.Growth
	if fallen > room/20 { // Less is the ordinary swing of logs and seals.
		perSecond = max(perSecond, fallen/lately.Seconds())
	}
	days := room / perSecond / (24 * time.Hour).Seconds()
	switch {
	case fallen > room/2: // A metric that takes so much is refused.
		d.Days, d.Early = days, false
		return d.says("fills", "The free space has fallen by "+terminal.Bytes(uint64(fallen))+
			" within five minutes. At that rate, the disk is full in "+inDays(days)+".")
	case days >= helpDays || d.Outlook == "fills" && d.Days <= days:
		return d
	}
	// A first load or an import grows so too, and then ends. So this takes a promise back, and raises no alarm.
	text := "The used space has lately grown by " + terminal.Bytes(uint64(perSecond*60)) +
		" a minute. If that goes on and nothing expires, the disk is full in " + inDays(days) + "."
	if d.Outlook == "fills" {
		return d.says("fills", d.Text+" "+text)
	}
	d.Early = true
	return d.says("unknown", text)
}

// full says how much space a full disk lacks, and whether retention can free that much.
func (d Disk) full() Disk {
	lacking := max(d.Reserve-max(d.Free, 0), 1)
	text := "The disk is full, and writes are refused. It lacks " + terminal.Bytes(uint64(lacking)) + ". "
	if d.Due >= lacking {
		return d.says("full", text+d.dueText())
	}
	if d.Held >= lacking { // They would hold further dropped days too.
		return d.says("full", text+"A running export, query or backup, or a snapshot, holds "+terminal.Bytes(uint64(d.Held))+
			" of dropped or replaced data. End it or remove it to free that space.")
	}
	old := terminal.Bytes(uint64(d.Droppable))
	d.RetentionHelps = d.Droppable >= lacking
	if d.RetentionHelps && d.Archives {
		return d.says("full", text+"A lower archive.after can move up to "+old+" to the bucket.")
	}
	if d.RetentionHelps {
		return d.says("full", text+"A lower retention.size can free up to "+old+", and drops the oldest samples at once, without a grace.")
	}
	return d.says("full", text+"A shorter retention cannot free that much, since old partitions use only "+old+".")
}

// ratesEvery is how often the rates are queried. They read a week of samples, and each report of health asks all nodes.
const ratesEvery = time.Minute

func (o *Overview) readRates(ctx context.Context) diskTrend {
	if last := o.rates.Load(); last != nil && (o.Uptime()-last.read).Abs() < ratesEvery {
		return last.trend
	}
	// Without these trends the text says that it counts only samples, so their errors need no other report.
	trend := diskTrend{width: o.Width}
	self := o.Instances()[0]
	trend.hours, _ = o.value(ctx, "-86400 * deriv(varve_kv_free_bytes{$}[6h]) and varve_kv_free_bytes{$} offset 1h", self)
	trend.other, _ = o.value(ctx, "-86400 * (deriv(varve_kv_free_bytes{$}[7d]) + deriv(varve_retention_partitions_bytes{$}[7d]))"+
		" and last_over_time(varve_kv_free_bytes{$}[6d] offset 1d)", self)
	if !math.IsNaN(trend.hours) { // Otherwise the queries have failed, or have had little to read.
		o.rates.Store(&keptRates{trend, o.Uptime()})
	}
	return trend
}

// diskTrend is what is known of a disk's growth. Rates are bytes a day, or NaN.
type diskTrend struct {
	samples []float64 // see retention.Forecast
	other   float64   // of all but the partitions, in the last week
	hours   float64   // of everything, in the last hours
	width   time.Duration
}

// helpDays is how long a disk must last beside the growth of other files, for retention to count as a help.
const helpDays = 30

// foresee finds the day on which the free space falls to the reserve.
func (d Disk) foresee(t diskTrend) Disk {
	room := float64(max(d.Free-d.Reserve, 1))
	d.RetentionHelps = d.Free < 2*d.Reserve && d.Free+d.Droppable >= 2*d.Reserve // The status warns below that.
	if t.hours > room {
		d.RetentionHelps = room+float64(d.Droppable) > t.hours
		d.Days = room / t.hours
		return d.says("fills", "At the rate of the last hours, the disk is full in "+inDays(d.Days)+".")
	}
	if t.samples == nil {
		d.Early = true
		return d.says("unknown", fmt.Sprintf("A forecast needs one whole partition of samples (%s).",
			model.Duration(t.width)))
	}
	caveat := ""
	if math.IsNaN(t.other) {
		t.other = 0
		caveat = " Only samples are counted, not keys or other files."
	}
	days := len(t.samples) - 1
	grown := func(day int) float64 { return t.samples[day] - t.samples[0] + max(t.other, 0)*float64(day) }
	for day := 1; day <= days; day++ {
		if grown(day) >= room {
			d.RetentionHelps = room+float64(d.Droppable) > t.other*helpDays
			d.Days = float64(day) - (grown(day)-room)/(grown(day)-grown(day-1))
			return d.says("fills", "At the rate of the last days, with retention, the disk is full in "+inDays(d.Days)+"."+caveat)
		}
	}
	text := "At the rate of the last days, the disk lasts for more than a year."
	if last := t.samples[days]; last <= t.samples[days-1] {
		text += " Retention levels the partitions off at about " + terminal.Bytes(uint64(max(last, 0))) + "."
	}
	return d.says("lasts", text+caveat)
}

func (d Disk) says(outlook, text string) Disk {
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
