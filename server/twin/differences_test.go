package twin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
)

// difference is an intended one.
type difference struct{ when, prometheus, varve, why string }

// differences is the whole list. The comment above an entry names the code that allows for it.
var differences = []difference{
	// amendments.stopped, restore and newManager
	{"a restart or a new leader", "Alerts begin anew. `for` is restored in part, and the first two evaluations write no `ALERTS`.",
		"Alerts go on with their start, `for` and `keep_firing_for`, for an outage up to `rules.alert.for-outage-tolerance`. After a longer one they are resolved or begin anew.",
		"A restart must not silence an alert for its whole `for`."},
	// amendments.release and survey
	{"an alert would begin to fire just after a start", "It fires, also on old samples or on the gap.",
		"It stays pending while a series of its input has no sample since the start, at most `rules.alert.warm-up`.",
		"The gap that the restart left must wake nobody."},
	{"a pending alert after a restart", "It may begin anew.",
		"It fires on time once its input is newer than the start. Until then the outage does not count towards `for`.",
		"A long `for` must not begin again at each rollout."},
	{"an alert that its query does not return after a restart", "It expires at the Alertmanager.",
		"It stays until its input is back, at most `rules.alert.warm-up`, and is then resolved. It is not sent if it has expired.",
		"A query that lacks its input says nothing about the alert."},
	// amendments.update
	{"a rule moves, or its file or group is renamed", "Its alerts begin anew, and its series get stale markers.",
		"Alerts and series go on. The alerts are sent again at once.",
		"The Operator renames a file when its PrometheusRule is made anew. That must not resolve an alert."},
	{"rules with one name and equal labels change places", "Alerts stay with the position.", "Alerts stay with the expression.",
		"An alert must not pass to another rule."},
	// amendments.remove and repeatedResolutions
	{"an alerting rule is removed", "Its alerts expire at the Alertmanager.",
		"They are resolved after two intervals, or at the next start. The resolution is repeated for 15 minutes.",
		"The receiver learns of the end without waiting for the expiry."},
	// lastGoodLoader
	{"a reload with a broken rule file", "It fails, and no rule changes.", "It fails, but the configuration and the other rule files apply.",
		"One team's mistake must not hold up the rules of the others."},
	{"a reload changes an external label", "`$externalLabels` changes only in groups that were edited too.", "It changes in all groups.",
		"Otherwise a group's alerts would depend on when it was last edited."},
	// outages
	{"the embedded Alertmanager restarts", "Alertmanager forgets its alerts.",
		"It keeps them, and firing ones get their lifetime anew. One that has expired meanwhile is not notified alone until its rule sends it.",
		"Only with the embedded Alertmanager. A restart must not repeat notifications."},
	{"an alert is sent again after its end was notified", "Alertmanager may merge it with the old one for up to 30 minutes, which keeps the older start.", "The embedded Alertmanager has dropped the old one.",
		"Only with the embedded Alertmanager. The new alert has its own start."},
	// firstScrapes
	{"the first scrape after a restart has a duplicate or older timestamp", "The sample is refused.",
		"The sample is refused, but its series counts in `scrape_series_added` and can get a stale marker.",
		"Only the storage knows the series' newest sample then, and it answers after the scrape is counted. No other sample differs."},
	// prometheus.handOver and handovers
	{"a shard gets its first slots or loses its last", "There are no shards.",
		"All rules start again, as under a new leader, and repeat an evaluation of the last 10 s. A target that changes its shard starts again too, and only the series that have ended get stale markers.",
		"Only in a cluster with shards."},
	// varve.outlastRound avoids it
	{"a shard gets a new leader within 10 s after an evaluation was due", "There are no shards.",
		"The leader runs that evaluation, perhaps a second time, and sends its alerts. A series that is already recorded for that evaluation keeps its value.",
		"Only in a cluster with shards. The former leader may have stopped before the evaluation."},
	// amendments.leaveShard; moveRule keeps an alerting rule on its shard
	{"a rule moves to a group of another shard", "There are no shards.",
		"Series and alerts go on, with their start, `for` and `keep_firing_for`, but nothing is sent at once. " +
			"Recorded series and pending alerts that the new group does not yield get their stale markers " +
			"after two of its intervals, with the time of the move.",
		"Only in a cluster with shards. The new group takes the state over in its first evaluation."},
	// varve.noteMissedRounds
	{"recording rules miss evaluations while all shards are stopped", "The evaluations are missing without a notice.",
		"The same evaluations are missing. Varve lists them as a lost gap with the cause `owed`.",
		"Only in a cluster with shards. A shard that starts does not know whether the other shards went on."},
	// differsByRounding
	{"`sum_over_time`, `avg_over_time`, `rate` or `increase` with downsampling", "Samples are added in order.",
		"Windows are added. Results may differ by a relative 1e-12.",
		"Reading windows makes long ranges fast. `query.max-source-resolution=raw` reads samples."},
	// expiredCount
	{"a retention policy names a series", "There are no policies.", "Its expired samples are neither returned nor accepted.",
		"Only with a policy."},
}

var rewrite = flag.Bool("rewrite", false, "write the table of docs/metrics/DIFFERENCES.md anew")

func TestDifferencesAreDocumented(t *testing.T) {
	const page, begin, end = "../../docs/metrics/DIFFERENCES.md", "<!-- differences: generated -->\n", "<!-- differences: end -->"
	want := "| When | Prometheus | Varve | Why it stays |\n|---|---|---|---|\n"
	for _, d := range differences {
		want += fmt.Sprintf("| %s | %s | %s | %s |\n", d.when, d.prometheus, d.varve, d.why)
	}
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), begin)
	switch got, after, found := strings.Cut(rest, end); {
	case !found:
		t.Fatalf("%s has no generated section", page)
	case got == want:
	case !*rewrite:
		t.Fatalf("%s is not current: run go test ./server/twin -run Documented -rewrite", page)
	default:
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// differsByRounding allows for another order of additions.
func differsByRounding(a, b float64) bool { return math.Abs(a-b) <= 1e-12*math.Abs(b) }

// expiredCount returns how many of a series' first samples a retention policy may have taken.
func (w *twins) expiredCount(metric string, times []int64) int {
	if !w.settings.expiry || metric != expiringMetric {
		return 0
	}
	count, _ := slices.BinarySearch(times, time.Now().Truncate(beat).Add(beat-expiringKeep).UnixMilli())
	return count
}

// repeatedResolutions returns a function that tells whether a sent alert repeats a resolution of
// a removed rule.
func (a *amendments) repeatedResolutions() func(model.Alert) bool {
	seen := map[string]bool{}
	return func(alert model.Alert) bool {
		if !alert.Resolved() {
			return false
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		own := alert.Labels.Clone()
		delete(own, siteLabel)
		key := fmt.Sprint(own, alert.StartsAt, alert.EndsAt)
		repeated := seen[key]
		seen[key] = true
		return repeated && a.removedNames[alert.Name()]
	}
}

// firstScrapes hides from the scrape loop that a series' first sample after a start was refused.
type firstScrapes struct {
	storage.AppendableV2
	committed *sync.Map // the instance of each series, by its hash
}

func newFirstScrapes(to storage.AppendableV2) firstScrapes { return firstScrapes{to, new(sync.Map)} }

func (f firstScrapes) AppenderV2(ctx context.Context) storage.AppenderV2 {
	return &firstScrape{AppenderV2: f.AppendableV2.AppenderV2(ctx), committed: f.committed}
}

type firstScrape struct {
	storage.AppenderV2
	committed *sync.Map
	appended  []labels.Labels
}

func (f *firstScrape) Append(ref storage.SeriesRef, ls labels.Labels, st, ms int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	ref, err := f.AppenderV2.Append(ref, ls, st, ms, v, h, fh, o)
	if _, known := f.committed.Load(ls.Hash()); known || value.IsStaleNaN(v) {
		return ref, err
	}
	f.appended = append(f.appended, ls)
	if errors.Is(err, storage.ErrOutOfOrderSample) || errors.Is(err, storage.ErrDuplicateSampleForTimestamp) {
		ref, _ = f.AppenderV2.(storage.GetRef).GetRef(ls, ls.Hash())
		return ref, nil
	}
	return ref, err
}

func (f *firstScrape) Commit() error {
	for _, ls := range f.appended {
		f.committed.Store(ls.Hash(), ls.Get(model.InstanceLabel))
	}
	return f.AppenderV2.Commit()
}
