package tsdb

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

const (
	fiveMinutes  = 5 * time.Minute
	minuteMillis = int64(60_000)
)

// aging is a database whose settings change, with a day six days back.
type aging struct {
	t      *testing.T
	store  *memkv.Store
	db     *DB
	now    time.Time
	day    int64 // the start of the old day
	rules  []Lifetime
	widths []time.Duration
}

func newAging(t *testing.T, widths ...time.Duration) *aging {
	a := &aging{t: t, store: memkv.New(memkv.Options{}), now: testNow, widths: widths}
	a.day = testNow.Add(-6 * 24 * time.Hour).Truncate(24 * time.Hour).UnixMilli()
	a.restart()
	return a
}

func (a *aging) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *aging) restart() {
	a.t.Helper()
	if a.db != nil {
		a.must(a.db.Close())
	}
	o := testOptions()
	o.Now = func() time.Time { return a.now }
	a.db = openDB(a.t, a.store, o)
	a.db.SetLifetimes(a.rules)
	a.setWidths(a.widths...)
}

func (a *aging) setWidths(widths ...time.Duration) {
	a.widths = widths
	a.must(a.db.SetDownsampling(widths))
}

// keep sets the policies, each as "resolution selector lifetime".
func (a *aging) keep(lines ...string) {
	a.t.Helper()
	a.rules = nil
	for _, line := range lines {
		first, rest, _ := strings.Cut(line, " ")
		width, notWidth := time.ParseDuration(first)
		if notWidth == nil {
			line = "any " + rest
		}
		rule, err := parseLifetime(line)
		a.must(err)
		if notWidth == nil {
			own, _ := block.ResolutionOf(width)
			rule.Applies = func(_ series.TenantID, resolution uint8) bool { return resolution == own }
		}
		a.rules = append(a.rules, rule)
	}
	a.db.SetLifetimes(a.rules)
}

// send sends n samples of the value 1, a minute apart, and returns the outcome.
func (a *aging) send(name string, from int64, n int) series.Outcome {
	a.t.Helper()
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", name))
	for i := range int64(n) {
		b.AddSample(from+i*minuteMillis, 0, 1)
	}
	outcome, err := a.db.Append(a.t.Context(), series.DefaultTenant, &b)
	a.must(err)
	return outcome
}

// write is send, and fails unless so many samples are taken and the rest is refused for its windows.
func (a *aging) write(name string, from int64, n, taken int) {
	a.t.Helper()
	outcome := a.send(name, from, n)
	refused := outcome.Refused.All()
	if outcome.Samples != taken || taken < n && (len(refused) != 1 || refused[0].Reason != series.ReasonDownsampled) {
		a.t.Fatalf("%d samples of %s were taken, want %d: %s", outcome.Samples, name, taken, outcome.Refused)
	}
}

// force stores samples of the old day without admission's look at its windows, as an earlier
// release did, and as a replica does that has dropped the day before its leader.
func (a *aging) force(name string, from int64, n int) {
	a.t.Helper()
	now := a.now
	a.now = time.UnixMilli(a.day + dayMillis - 1)
	a.write(name, from, n, n)
	a.now = now
}

// fill writes the whole old day of some series, and makes its windows.
func (a *aging) fill(names ...string) {
	for _, name := range names {
		a.write(name, a.day+1, 1440, 1440)
	}
	a.downsample()
}

func (a *aging) downsample() {
	a.t.Helper()
	mustSeal(a.t, a.db)
	_, err := a.db.Downsample(a.t.Context())
	a.must(err)
}

// expire removes what retention would.
func (a *aging) expire() {
	a.t.Helper()
	a.db.Believe(a.now)
	parts, err := a.db.Partitions()
	a.must(err)
	a.must(a.db.Drop(a.t.Context(), slices.DeleteFunc(parts, func(p Partition) bool {
		return p.End > a.db.lifetimes.RemovableAt(p.Tenant, p.Resolution, a.now).First
	})))
	for more := true; more; {
		more, err = a.db.EraseExpired(a.t.Context())
		a.must(err)
	}
}

func (a *aging) selector(text string) []*labels.Matcher {
	ms, err := parser.NewParser(parser.Options{}).ParseMetricSelector(text)
	a.must(err)
	return ms
}

// onDisk compares the resolutions that the old day has on disk.
func (a *aging) onDisk(want string) {
	a.t.Helper()
	parts, err := a.db.Partitions()
	a.must(err)
	var widths []time.Duration
	for _, p := range parts {
		if p.Start == a.day {
			widths = append(widths, block.ID{Resolution: p.Resolution}.WindowWidth())
		}
	}
	if got := fmt.Sprint(widths); got != want {
		a.t.Fatalf("the day has %s on disk, want %s", got, want)
	}
}

// windows reads all windows of a day at a width, by metric.
func (a *aging) windows(q *Querier, c read.Coverage, width time.Duration, ms []*labels.Matcher) map[string]*window.Windows {
	a.t.Helper()
	r := read.WindowRange{Width: width, Min: c.Min, Max: c.Max, Stored: []read.StoredWindows{{Min: c.Min, Max: c.Max, Width: width}}}
	set, err := q.SelectWindows(a.t.Context(), r, ms...)
	a.must(err)
	reader := set.Reader()
	defer reader.Close()
	all := map[string]*window.Windows{}
	for i := range set.Len() {
		rows, err := reader.Read(a.t.Context(), i)
		a.must(err)
		copied := &window.Windows{}
		copied.Join(rows)
		all[set.Labels(i).Get("__name__")] = copied
	}
	return all
}

// has compares what the old day offers of a selector: each whole resolution with its count of samples.
func (a *aging) has(selector, want string) {
	a.t.Helper()
	q, err := a.db.Querier(series.DefaultTenant, a.day, a.day+dayMillis-1)
	a.must(err)
	defer q.Close()
	ms := a.selector(selector)
	ended, end := context.WithCancel(a.t.Context())
	end()
	q.CoverageUntil(ended, ms) // What it leaves undecided must not be kept.
	var got []string
	for _, c := range q.Coverage(ms...) {
		if c.Raw {
			found, err := readPoints(q, ms...)
			a.must(err)
			got = append(got, fmt.Sprint("raw=", len(slices.Concat(slices.Collect(maps.Values(found))...))))
		}
		for _, width := range c.Widths {
			n := 0.0
			for _, rows := range a.windows(q, c, width, ms) {
				n += rows.Samples()
			}
			got = append(got, fmt.Sprintf("%.0fm=%.0f", width.Minutes(), n))
		}
		if len(c.Partial) > 0 {
			got = append(got, fmt.Sprint("partial", c.Partial))
		}
	}
	if text := strings.Join(got, " "); text != want {
		a.t.Fatalf("%s has %q, want %q", selector, text, want)
	}
}

// TestFinerWindowsOfPartOfADay adds a finer width after the samples of one series have gone.
func TestFinerWindowsOfPartOfADay(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("g", "billing")
	windows := []string{"1h all 17520h", "5m all 17520h", "any all 72h"}
	a.keep("any billing 0h", "1h all 17520h", "any all 72h")
	a.expire()
	a.keep(append([]string{"any billing 0h"}, windows...)...)
	a.setWidths(fiveMinutes, time.Hour)
	for range 2 {
		a.has("g", "60m=1440")
		a.has(`{__name__=~".+"}`, "60m=2880")
		a.downsample()
		a.restart()
	}
	a.has("billing", "raw=1440 5m=1440 60m=1440")
	a.keep(windows...)
	a.expire()
	a.onDisk("[5m0s 1h0m0s]")
	a.has("g", "60m=1440")
	a.has("billing", "5m=1440 60m=1440")
}

// TestNoResolutionIsWhole keeps samples of one series and windows of another.
func TestNoResolutionIsWhole(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("g", "billing")
	a.keep("raw billing 0h", "1h g 0h", "any all 72h")
	for range 2 {
		a.has("g", "60m=1440")
		a.has("billing", "raw=1440")
		a.has(`{__name__=~".+"}`, "partial[1h0m0s]")
		a.expire()
	}
}

func TestCoverageComparesNoSeriesForARequestThatHasEnded(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("g", "billing")
	a.keep("raw billing 0h", "raw all 72h")
	a.expire()
	q, err := a.db.Querier(series.DefaultTenant, a.day, a.day+dayMillis-1)
	a.must(err)
	defer q.Close()
	ended, end := context.WithCancel(t.Context())
	end()
	if ms := a.selector("billing"); q.CoverageUntil(ended, ms)[0].Raw || !q.Coverage(ms...)[0].Raw {
		t.Errorf("%+v, and then %+v", q.CoverageUntil(ended, ms), q.Coverage(ms...))
	}
}

// TestPoliciesOfOtherSeries selects series by another label than the policy does.
func TestPoliciesOfOtherSeries(t *testing.T) {
	a := newAging(t, time.Hour)
	for name, env := range map[string]string{"billing": "prod", "g": "dev"} {
		appendPoints(t, a.db, labels.FromStrings("__name__", name, "env", env), point{a.day + 1, 1})
	}
	a.keep(`raw {env="dev"} 72h`)
	a.has("billing", "raw=1")
	a.has("g", "60m=1")
	mustFlush(t, a.db)
	a.has("billing", "raw=1")
	for _, step := range []func(){a.downsample, a.expire} {
		step()
		a.has("billing", "raw=1 60m=1")
		a.has("g", "60m=1")
		a.has(`{env=~".+"}`, "60m=2")
	}
}

// TestPolicyPutBackWithinItsGrace lets all upkeep run while shorter lifetimes hide a day.
func TestPolicyPutBackWithinItsGrace(t *testing.T) {
	for _, mistake := range []string{"any all 72h", "any g 72h", "raw g 72h"} {
		a := newAging(t, fiveMinutes)
		a.fill("g", "h")
		a.write("g", a.day+2, 1, 1)
		a.keep(mistake)
		a.db.SetLifetimes(a.rules, nil)
		a.setWidths(fiveMinutes, time.Hour)
		for range 2 {
			a.expire()
			a.downsample()
		}
		a.keep()
		a.has("g", "raw=1441 5m=1441 60m=1441")
	}
}

// TestWindowsThatMissedLateSamples opens what an earlier release left when it dropped late
// samples that the windows did not know of.
func TestWindowsThatMissedLateSamples(t *testing.T) {
	a := newAging(t, fiveMinutes)
	a.fill("g")
	a.keep("raw all 72h")
	a.expire()
	v, err := a.db.current.Acquire()
	a.must(err)
	var batch kv.Batch
	stale := view.Rederived(v.Derived[0], block.Derived{Partial: true, Sources: []uint32{1}})
	stale.AddSummary(&batch)
	a.db.current.Release(v)
	a.must(a.store.Apply(&batch, kv.Sync))
	a.restart()
	a.has("g", "partial[5m0s]")
	a.setWidths(fiveMinutes, time.Hour)
	a.downsample()
	a.has("g", "partial[5m0s 1h0m0s]")
}

// TestWindowsOfDamagedSamplesWarn makes windows of a seal that left out damaged rows, and wider
// ones of these.
func TestWindowsOfDamagedSamplesWarn(t *testing.T) {
	a := newAging(t)
	a.fill("g")
	v, err := a.db.current.Acquire()
	a.must(err)
	var batch kv.Batch
	sealed := v.Generations[0].Generation
	sealed.Incomplete = true
	sealed.AddSummary(&batch)
	a.db.current.Release(v)
	a.must(a.store.Apply(&batch, kv.Sync))
	for _, width := range []time.Duration{fiveMinutes, time.Hour} {
		a.restart()
		a.setWidths(width)
		a.downsample()
		dropRaw(t, a.db)
		q, err := a.db.Querier(series.DefaultTenant, a.day, a.day+dayMillis-1)
		a.must(err)
		a.windows(q, q.Coverage()[0], width, a.selector("g"))
		if warnings := q.Warnings(); len(warnings) != 1 {
			t.Errorf("windows of %s warn of %v", width, warnings)
		}
		a.must(q.Close())
	}
}

// TestWindowsWithoutASummaryWarn damages the summary of all that is left of a day.
func TestWindowsWithoutASummaryWarn(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("g")
	dropRaw(t, a.db)
	v, err := a.db.current.Acquire()
	a.must(err)
	var summary, damage kv.Batch
	v.Derived[0].AddSummary(&summary)
	a.db.current.Release(v)
	for _, op := range summary.Ops() {
		damage.Set(op.Key, []byte{0xff})
	}
	a.must(a.store.Apply(&damage, kv.Sync))
	a.restart()
	q, err := a.db.Querier(series.DefaultTenant, a.day, a.day+dayMillis-1)
	a.must(err)
	defer q.Close()
	if warnings := q.Warnings(); len(warnings) != 1 {
		t.Errorf("warnings %v", warnings)
	}
}

// TestHistoryComesAgain sends a day again whose samples are gone, with all series or with one.
func TestHistoryComesAgain(t *testing.T) {
	for _, policy := range []string{"raw all 72h", "raw g 72h"} {
		a := newAging(t, time.Hour)
		a.write("g", a.day+1, 720, 720)
		a.fill("kept")
		a.keep(policy)
		a.expire()
		a.keep()
		a.write("g", a.day+1, 1440, 720) // the afternoon is new
		a.write("other", a.day+1, 1440, 1440)
		if policy == "raw g 72h" {
			a.write("kept", a.day+2, 1, 1)
			a.has("kept", "raw=1441")
		}
		for _, step := range []func(){a.restart, a.downsample, a.restart} {
			step()
			a.has("g", "60m=1440")
			a.write("g", a.day+1, 1440, 720)
		}
		a.downsample()
		a.has("other", "raw=1440 60m=1440")
		a.write("g", a.day+dayMillis-1, 1, 1)
		a.setWidths(fiveMinutes, time.Hour)
		a.downsample()
		a.keep("raw all 72h")
		a.expire()
		a.onDisk("[5m0s 1h0m0s]")
		a.has("g", "60m=1441")
		a.has("other", "5m=1440 60m=1440")
	}
}

// TestDeletionOpensWindows follows the advice of the refusal.
func TestDeletionOpensWindows(t *testing.T) {
	a := newAging(t, fiveMinutes, time.Hour)
	a.fill("g", "kept")
	a.keep("raw g 72h")
	a.expire()
	a.keep()
	remove := func(selector string, to int64) {
		_, err := a.db.Delete(t.Context(), Deletion{Selectors: [][]*labels.Matcher{a.selector(selector)}, Min: a.day, Max: to})
		a.must(err)
	}
	remove("kept", a.day+dayMillis)
	a.has("g", "5m=1440 60m=1440")
	remove("g", a.day+60*minuteMillis)
	a.write("g", a.day+1, 1440, 60)
	a.downsample()
	a.has("g", "5m=1440 60m=1440")
	remove("g", a.day+dayMillis)
	a.fill("g")
	a.has("g", "raw=1440 5m=1440 60m=1440")
}

// TestLongerLifetimeStopsARewrite puts a policy back while a partition is rewritten by it.
func TestLongerLifetimeStopsARewrite(t *testing.T) {
	a := newAging(t)
	a.fill("g", "kept")
	a.keep("raw g 72h")
	a.db.Believe(a.now)
	a.db.upkeep.store = ingestHook{a.db.upkeep.store, func() { a.keep() }}
	_, err := a.db.EraseExpired(t.Context())
	a.must(err)
	if len(a.rules) > 0 {
		t.Fatal("nothing was rewritten")
	}
	q, err := a.db.Querier(series.DefaultTenant, a.day, a.day+dayMillis)
	a.must(err)
	defer q.Close()
	if found, err := readPoints(q, a.selector("g")...); err != nil || len(found[`{__name__="g"}`]) != 1440 {
		t.Errorf("%d series are left, %v", len(found), err)
	}
}

// ingestHook calls a function before each ingest.
type ingestHook struct {
	Store
	before func()
}

func (s ingestHook) Ingest(ctx context.Context, tables []kv.Table) error {
	s.before()
	return s.Store.Ingest(ctx, tables)
}

func TestHistogramsComeAgain(t *testing.T) {
	a := newAging(t, time.Hour)
	send := func(at int64) int {
		var b series.Batch
		b.AddSeries(labels.FromStrings("__name__", "h"))
		b.AddHistogram(series.Histogram{Timestamp: at, Int: &histogram.Histogram{Count: 1, ZeroCount: 1}})
		outcome, err := a.db.Append(t.Context(), series.DefaultTenant, &b)
		a.must(err)
		return outcome.Histograms
	}
	send(a.day + 1)
	a.downsample()
	dropRaw(t, a.db)
	if again, later := send(a.day+1), send(a.day+90*minuteMillis); again != 0 || later != 1 {
		t.Errorf("took %d of a closed window and %d of an empty one", again, later)
	}
	a.has("h", "60m=2")
	a.downsample()
	a.has("h", "60m=2")
}

// TestSamplesBesideClosedWindows has samples stored that admission would refuse.
func TestSamplesBesideClosedWindows(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("repeated", "late")
	dropRaw(t, a.db)
	a.force("repeated", a.day+1, 1440)
	a.force("late", a.day+2, 1)
	for _, step := range []func(){func() { mustSeal(t, a.db) }, a.downsample, a.restart} {
		step()
		a.has(`{__name__=~".+"}`, "60m=2881")
		a.has("late", "60m=1441")
		a.write("late", a.day+3, 1, 0)
	}
	a.has("repeated", "raw=1440 60m=1440")
}

// TestSamplesWaitForWindowsThatNobodyMakes has a policy for a width that is not set.
func TestSamplesWaitForWindowsThatNobodyMakes(t *testing.T) {
	for _, samples := range []string{"any all 72h", "any g 72h"} {
		a := newAging(t)
		a.fill("g", "other")
		a.keep("1h all 17520h", samples)
		a.expire()
		a.downsample()
		a.onDisk("[0s]")
		a.has("g", "60m=1440")
		a.setWidths(time.Hour)
		a.downsample()
		a.expire()
		a.keep()
		a.has("g", "60m=1440")
	}
	a := newAging(t)
	a.fill("g")
	a.keep("1h g 100h", "raw all 72h")
	a.expire()
	a.onDisk("[]") // such windows would have expired too
}

// TestWiderWindowsOfNarrowerOnes adds a wider width to a day that has only windows.
func TestWiderWindowsOfNarrowerOnes(t *testing.T) {
	a := newAging(t, fiveMinutes)
	a.fill("g", "h")
	a.keep("raw all 72h")
	a.expire()
	a.keep("1h all 17520h", "any all 72h")
	for _, widths := range [][]time.Duration{{fiveMinutes}, {fiveMinutes, time.Hour}} {
		a.downsample()
		a.setWidths(widths...)
		a.expire()
		a.onDisk("[5m0s]")
		a.has("g", "60m=1440")
	}
	a.downsample()
	a.expire()
	a.restart()
	a.onDisk("[1h0m0s]")
	a.has("g", "60m=1440")
	if report, err := Check(t.Context(), a.store, CheckOptions{}); err != nil || report.Damaged > 0 {
		t.Errorf("check: %+v, %v", report.Damage, err)
	}
}

// TestWindowsStandInForThoseThatCannotBeMade promises a width that the day's only one does not divide.
func TestWindowsStandInForThoseThatCannotBeMade(t *testing.T) {
	for _, width := range []time.Duration{time.Hour, 3 * time.Hour} {
		a := newAging(t, 2*time.Hour)
		a.fill("g")
		dropRaw(t, a.db)
		a.keep(width.String()+" all 17520h", "any all 72h")
		for _, widths := range [][]time.Duration{nil, {width}, {width, 2 * time.Hour}} {
			a.setWidths(widths...)
			a.downsample()
			a.expire()
			a.onDisk("[2h0m0s]")
			a.has("g", "120m=1440")
		}
		a.keep("2h all 72h")
		a.write("other", a.day+1, 10, 10)
		a.has(`{__name__=~".+"}`, "120m=1450")
		a.downsample()
		a.keep(width.String()+" all 17520h", "any all 72h")
		a.expire()
		a.has(`{__name__=~".+"}`, "120m=1450")
		a.keep(width.String()+" all 100h", "any all 72h")
		a.expire()
		a.onDisk("[]")
	}
}

// TestWindowsOfAFormerWidthStayWhole changes a day after its width was unset.
func TestWindowsOfAFormerWidthStayWhole(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("g", "deleted")
	a.setWidths()
	_, err := a.db.Delete(t.Context(), Deletion{Selectors: [][]*labels.Matcher{a.selector("deleted")}, Max: a.day + dayMillis})
	a.must(err)
	a.write("g", a.day+2, 1, 1)
	mustFlush(t, a.db)
	a.keep("raw all 72h")
	for range 2 {
		a.expire()
		a.has(`{__name__=~".+"}`, "60m=1441")
		a.downsample()
	}
	a.onDisk("[1h0m0s]")
}

// TestChangingSettingsCountOnce sends random samples, many of them again, while widths and the
// lifetimes of samples change. Whatever Coverage calls whole must have each accepted sample once.
//
//test:unraced
func TestChangingSettingsCountOnce(t *testing.T) {
	refused := 0
	for seed := range uint64(40) {
		r, a := rand.New(rand.NewPCG(seed, 5)), newAging(t, time.Hour)
		names := []string{"a", "b", "c"}
		accepted := map[string]map[int64]bool{"a": {}, "b": {}, "c": {}}
		t.Logf("seed %d", seed)
		for range 60 {
			switch name := names[r.IntN(3)]; r.IntN(9) {
			case 0:
				a.setWidths([][]time.Duration{{time.Hour}, {fiveMinutes}, {fiveMinutes, 6 * time.Hour}, {45 * time.Minute, time.Hour}}[r.IntN(4)]...)
			case 1:
				a.keep([][]string{nil, nil, {"raw all 72h"}, {"raw " + name + " 72h"}}[r.IntN(4)]...)
			case 2:
				a.downsample()
			case 3:
				a.expire()
			case 4:
				a.restart()
			default:
				at := a.day + r.Int64N(40)*17*minuteMillis
				outcome := a.send(name, at, 1)
				if outcome.Samples == 1 {
					accepted[name][at] = true
				} else if outcome.Refused.All()[0].Reason == series.ReasonDownsampled {
					refused++
				}
			}
			for _, name := range names {
				a.wholeHas(name, len(accepted[name]))
			}
		}
	}
	if refused == 0 {
		t.Error("no sample met a closed window")
	}
}

// wholeHas fails unless each whole resolution of the old day has n samples of a series.
func (a *aging) wholeHas(name string, n int) {
	a.t.Helper()
	q, err := a.db.Querier(series.DefaultTenant, a.day, a.day+dayMillis-1)
	a.must(err)
	defer q.Close()
	ms := a.selector(name)
	parts := q.Coverage(ms...)
	if len(parts) == 0 {
		parts = []read.Coverage{{Raw: true}}
	}
	c := parts[0]
	found, err := readPoints(q, ms...)
	a.must(err)
	if got := len(slices.Concat(slices.Collect(maps.Values(found))...)); c.Raw && got != n {
		a.t.Fatalf("%s has %d samples, want %d: %+v", name, got, n, c)
	}
	for _, width := range c.Widths {
		rows := a.windows(q, c, width, ms)[name]
		if rows == nil {
			rows = &window.Windows{}
		}
		if rows.Samples() != float64(n) {
			a.t.Fatalf("%s has %v samples in windows of %s, want %d: %+v", name, rows.Samples(), width, n, c)
		}
	}
}

// TestNoThinningBeforeTheLogIsReplayed starts after a long stop, with samples in the log that
// the day's windows have already.
func TestNoThinningBeforeTheLogIsReplayed(t *testing.T) {
	a := newAging(t, time.Hour)
	a.fill("g")
	a.write("g", a.day+1, 1440, 1440)
	a.write("g", a.day+2, 1, 1)
	a.must(a.db.Close())
	held := holdLog(a.store)
	a.db = start(t, held, testOptions())
	a.setWidths(time.Hour)
	a.keep("raw all 72h")
	err := a.db.Drop(t.Context(), []Partition{{Tenant: series.DefaultTenant, Resolution: block.Raw, Start: a.day}})
	close(held.release)
	a.must(err)
	a.must(a.db.Recovered(t.Context()))
	a.onDisk("[0s 1h0m0s]")
	a.downsample()
	a.expire()
	a.onDisk("[1h0m0s]")
	a.has("g", "60m=1441")
	a.must(a.db.Close())
}
