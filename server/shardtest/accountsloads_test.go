package shardtest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// This file has the senders and the commands of the stories that change settings.

const (
	// A series of the ledger has a sample at this offset into each interval, so no window has two.
	sampleInterval, sampleOffset = 6 * time.Hour, 3*time.Hour + 32*time.Minute
	// ballastSamples are random values that give each day most of its bytes.
	ballastSamples = 8000
)

var storeGroups = []string{"shop", "dev", teamTenant}

// tenantOf returns the header for a group's tenant.
func tenantOf(group string) []string {
	if group == teamTenant {
		return []string{"X-Scope-OrgID", teamTenant}
	}
	return nil
}

// promiseSeries books the samples of a series from a time until now.
func (o *oldStore) promiseSeries(group, name, stage string, from time.Time) (samples []*booking) {
	for _, at := range every(sampleInterval, from.Truncate(sampleInterval).Add(sampleOffset), time.Now()) {
		b := o.book(group, name, stage, at)
		o.promises.add(b)
		samples = append(samples, b)
	}
	return samples
}

func (o *oldStore) deliver(samples []*booking) {
	headers := append(tenantOf(samples[0].group), "Content-Type", "application/x-protobuf")
	o.demand(o.node(), http.MethodPost, "/api/v1/write", o.encode("remote write", samples), headers...)
}

func (o *oldStore) deliverBatch(batch *series.Batch) {
	if r := o.writeBatch(o.node(), batch); r.code != http.StatusNoContent {
		o.t.Fatalf("WRONG: a sender gets %s", r)
	}
}

// sendBacklog has the steady senders catch up.
func (o *oldStore) sendBacklog() {
	o.deliver(o.promiseSeries("shop", "shop", o.stage, o.sentUntil))
	o.deliver(o.promiseSeries("dev", "dev", "", o.sentUntil))
	o.deliver(o.promiseSeries(teamTenant, teamTenant, "", o.sentUntil))
	var batch series.Batch
	batch.AddSeries(labels.FromStrings("__name__", "ballast", stageLabel, o.stage))
	firstMidnight := o.sentUntil.Add(aDay - 1).Truncate(aDay)
	for _, day := range every(aDay, firstMidnight, time.Now()) {
		values := rand.New(rand.NewPCG(o.seed, uint64(day.Unix())))
		for n := range int64(ballastSamples) {
			batch.AddSample(day.Add(time.Hour).UnixMilli()+100*n, 0, values.Float64())
		}
	}
	o.deliverBatch(&batch)
	o.sentUntil = time.Now()
}

// beat sends a live sample, if one is due. No step may cost such a write.
func (o *oldStore) beat() {
	if len(o.beats) == 0 || time.Since(o.beats[len(o.beats)-1]) >= 2*storyRound {
		o.beats = append(o.beats, time.Now())
		o.write(o.node(), fmt.Sprintf("beat 1 %d\n", time.Now().UnixMilli()))
	}
}

func (o *oldStore) runFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(storyRound, time.Until(end))) {
		o.beat()
	}
}

// runUntilSecond waits for a second of retention's minute.
func (o *oldStore) runUntilSecond(second time.Duration) {
	o.runFor(time.Minute - (time.Since(o.started)+time.Minute-second)%time.Minute)
}

// meetRetention waits until shortly before retention looks at the size. It then sees the flushes of the next writes.
func (o *oldStore) meetRetention() {
	if o.promises.current.size > 0 {
		o.runUntilSecond(45 * time.Second)
	}
}

// beside returns a command during which the live sender goes on.
func (o *oldStore) beside(pace time.Duration, args ...string) *invocation {
	return &invocation{args: args, pace: pace, killIf: func() bool {
		o.beat()
		return false
	}}
}

// intactSince returns the start of the days that have all samples of a group. It leaves out the oldest of them,
// which a store at its size may drop for the bytes that stay.
func (o *oldStore) intactSince(group string) time.Time {
	since := o.promises.all[0].day()
	for _, p := range o.promises.all {
		if p.group == group && !o.promises.readable(p, rawResolution) && !p.day().Before(since) {
			since = p.day().Add(aDay)
		}
	}
	return slices.MinFunc([]time.Time{since.Add(2 * aDay), pastDay(0)}, time.Time.Compare)
}

// bulkOf returns a JSON line with a steady counter of a sample's sender. It needs far less space once it is compacted.
func bulkOf(sample *booking, from time.Time) string {
	var values, times []string
	for _, day := range every(aDay, from, time.Now()) {
		for n := range int64(ballastSamples / 2) {
			values = append(values, strconv.FormatInt(123_456_789*int64(len(values)), 10))
			times = append(times, strconv.FormatInt(day.Add(time.Hour).UnixMilli()+100*n, 10))
		}
	}
	return fmt.Sprintf(`{"metric":{"__name__":"bulk_total","g":%q,"i":%q},"values":[%s],"timestamps":[%s]}`+"\n",
		sample.group, sample.name, strings.Join(values, ","), strings.Join(times, ","))
}

// lateHistory books a new sender's past, and returns it as JSON lines.
func (o *oldStore) lateHistory() (group, lines string) {
	group = oneOf(o.random, storeGroups...)
	from := o.intactSince(group)
	samples := o.promiseSeries(group, fmt.Sprint("late", len(o.script)), "", from)
	o.note("%s of %s begins on %s", samples[0].name, group, from.Format(time.DateOnly))
	return group, o.encode("jsonl", samples) + bulkOf(samples[0], from)
}

func (o *oldStore) importHistory() {
	o.meetRetention()
	group, lines := o.lateHistory()
	c := o.beside(200*time.Millisecond, "import", "jsonl", o.file("import", lines))
	if group == teamTenant {
		c.args = append(c.args, "--tenant="+teamTenant)
	}
	o.runImport(c)
	o.flush()
}

// runImport lets a command report days that do not fit, but only if the store is above its size even without them.
func (o *oldStore) runImport(c *invocation) {
	size := o.promises.current.size
	overfull := size > 0 && o.space.total() > size
	r, want := o.run(*c), 0
	if overfull && strings.Contains(r.Output, "does_not_fit") {
		want = 1
	}
	o.wantExit(want, r)
}

// flush stands for the flushes that a larger load would cause.
func (o *oldStore) flush() { o.demand(o.leading(), http.MethodPost, "/api/v1/admin/tsdb/flush", "") }

// catchUp sends a backlog twice, as a sender does that has missed the response.
func (o *oldStore) catchUp() {
	o.meetRetention()
	group, lines := o.lateHistory()
	for range 2 {
		o.demand(o.node(), http.MethodPost, "/api/v1/import", lines, tenantOf(group)...)
		o.flush()
	}
}

// renameShop renames the ballast too, so it copies most of the store.
func (o *oldStore) renameShop() {
	old := fmt.Sprintf("{stage=%q}", o.stage)
	o.stage = fmt.Sprint("stage", len(o.script))
	c := o.beside(time.Second, "correct", "--match="+old, "--set=stage="+o.stage, "--yes", "--start="+stamp(o.intactSince("shop")))
	o.wantExit(0, o.correct(c, fmt.Sprintf("m{stage=%q}[30d]", o.stage)))
	o.wantRenamed(c, old)
}

func (o *oldStore) backfillHistory() {
	o.meetRetention()
	name, from, to := fmt.Sprint("past:shop", len(o.script)), o.intactSince("shop"), time.Now().Truncate(time.Hour)
	rules := fmt.Sprintf(`groups: [{name: past, interval: 1h, rules: [{record: '%s', expr: 'sum(sum_over_time(m{i="shop"}[6h])) or vector(0)'}]}]`, name)
	c := o.beside(200*time.Millisecond, "rules", "backfill", "--start="+stamp(from.Add(time.Millisecond)), "--end="+stamp(to), o.file("past.yml", rules))
	o.runImport(c)
	o.wantCount(name+"[30d]", int(to.Sub(from)/time.Hour))
}

// flood has short-lived processes send as many bytes as six days have. Each has a new instance, so none is a culprit.
func (o *oldStore) flood() {
	const processes = 400
	var batch series.Batch
	values := rand.New(rand.NewPCG(o.seed, uint64(len(o.script))))
	for range processes {
		batch.AddSeries(labels.FromStrings("__name__", "work_seconds", "job", "batch", "instance", randomID(values.Int())))
		for n := range int64(6 * ballastSamples / processes) {
			batch.AddSample(time.Now().Add(-time.Second).UnixMilli()+n, 0, values.Float64())
		}
	}
	o.deliverBatch(&batch)
}

// judgeLiveWork wants each live sample of today, and a recording that is current and has never counted a sample twice.
func (o *oldStore) judgeLiveWork() {
	number := func(query string) (sum int) {
		for _, value := range o.points(&account{response: o.demand(o.node(), http.MethodGet, instant(query, time.Now()), "")}) {
			sum += value
		}
		return sum
	}
	if got := number("count_over_time(beat[6h])"); got != len(o.beats) {
		o.t.Errorf("WRONG: the live sender has %d of its %d samples", got, len(o.beats))
	}
	const current = "last_over_time(shop:recent[1m])"
	last := number(current)
	// The rule runs every two rounds. After a start, the leader may take over just after the rule's turn.
	if last == 0 && time.Since(o.started) < 3*storyRound {
		o.runFor(storyRound)
		last = number(current)
	}
	owed, sent := 0, int(2*aDay/sampleInterval)
	for _, p := range o.promises.all {
		if p.name == "shop" && time.Since(time.UnixMilli(p.time)) < 2*aDay && o.promises.readable(p, rawResolution) {
			owed++
		}
	}
	most := number("max_over_time(shop:recent[6h])")
	if last < owed || most > sent {
		o.t.Errorf("WRONG: the rule has last counted %d samples, and once %d; want %d to %d", last, most, owed, sent)
	}
}
