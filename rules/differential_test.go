package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/storage"
	promtsdb "github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

// TestSameAsPrometheus runs public rules here and on Prometheus's groups, engine and head, for
// VARVE_ROUNDS rounds over the same input. Both skip the same rounds. Varve restarts during
// these, and must still have the alerts of a Prometheus that kept running.
//
//test:unraced
func TestSameAsPrometheus(t *testing.T) {
	var total tally
	for _, path := range corpus(t) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			ref, errs := newReference(t, path)
			parser := definition.Parser{WarnOfIgnored: true} // Prometheus only warns of a second document.
			if err := definition.Errors(parser.Files([]string{path})); (err != nil) != (len(errs) > 0) {
				t.Fatalf("Varve says %v, Prometheus %v", err, errs)
			}
			if len(ref.groups) > 0 {
				compareRun(t, path, ref, &total)
			}
		})
	}
	t.Logf("%+v", total)
	if total.rules < 120 || total.rulesWithResults < 80 || total.notifications == 0 || total.restarts == 0 {
		t.Error("too little was compared")
	}
}

type tally struct{ rules, rulesWithResults, restarts, samples, notifications int }

// reference is Prometheus.
type reference struct {
	head   *promtsdb.Head
	groups []*promrules.Group
	sent   []*notifier.Alert
	// remembered are the written series that Varve's restarts have not forgotten.
	remembered map[uint64]labels.Labels
	// collided are series to which two rules gave different values at one time. Prometheus keeps
	// the first and Varve the greater, so they are not compared.
	collided []*signal
}

func newReference(t *testing.T, path string) (*reference, []error) {
	options := promtsdb.DefaultHeadOptions()
	options.ChunkDirRoot, options.StripeSize, options.ChunkWriteBufferSize = t.TempDir(), 16, 64<<10
	head, err := promtsdb.NewHead(nil, nil, nil, nil, options, nil)
	must(t, err)
	must(t, head.Init(0))
	t.Cleanup(func() { must(t, head.Close()) })
	r := &reference{head: head, remembered: map[uint64]labels.Labels{}}
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1e7, Timeout: time.Hour, NoStepSubqueryIntervalFn: func(int64) int64 { return 60_000 }})
	groups, errs := promrules.NewManager(&promrules.ManagerOptions{
		QueryFunc: promrules.EngineQueryFunc(engine, r), AppendableV2: r, NotifyFunc: promrules.SendAlerts(r, ""), ExternalURL: &url.URL{},
	}).LoadGroups(time.Minute, labels.EmptyLabels(), "", nil, false, path)
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		r.groups = append(r.groups, groups[key])
		for _, rule := range groups[key].AlertingRules() {
			rule.SetRestored(true)
		}
	}
	return r, errs
}

func (r *reference) Send(alerts ...*notifier.Alert) { r.sent = append(r.sent, alerts...) }

func (r *reference) Querier(mint, maxt int64) (storage.Querier, error) {
	return promtsdb.NewBlockQuerier(promtsdb.NewRangeHead(r.head, mint, maxt), mint, maxt)
}

func (r *reference) AppenderV2(ctx context.Context) storage.AppenderV2 {
	return forgetful{r.head.AppenderV2(ctx), r}
}

// forget keeps only the series of rules that have alerts, as a restart of Varve does.
func (r *reference) forget() {
	active := map[string]bool{}
	for _, g := range r.groups {
		for _, rule := range g.AlertingRules() {
			active[rule.Name()] = active[rule.Name()] || rule.ActiveAlertsCount() > 0
		}
	}
	maps.DeleteFunc(r.remembered, func(_ uint64, ls labels.Labels) bool {
		return !strings.HasPrefix(ls.Get("__name__"), alertsMetric) || !active[ls.Get(labels.AlertName)]
	})
}

// forgetful drops the stale markers of forgotten series. A Prometheus that restarts does not
// write them either.
type forgetful struct {
	storage.AppenderV2
	*reference
}

func (f forgetful) Append(ref storage.SeriesRef, ls labels.Labels, st, at int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	if _, known := f.remembered[ls.Hash()]; value.IsStaleNaN(v) && !known {
		return 0, nil
	}
	f.remembered[ls.Hash()] = ls
	ref, err := f.AppenderV2.Append(ref, ls, st, at, v, h, fh, o)
	if errors.Is(err, storage.ErrDuplicateSampleForTimestamp) {
		f.collided, err = append(f.collided, &signal{labels: ls}), nil
	}
	return ref, err
}

func compareRun(t *testing.T, path string, ref *reference, total *tally) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	signals, productive := signalsFor(ref.groups, random), map[promrules.Rule]bool{}
	at := time.Date(2030, 1, 1, 23, 40, 0, 0, time.UTC)
	n := newNode(t)
	// The clock stands still, so only this test starts rounds.
	end := at.AddDate(0, 0, 7)
	n.files, n.options.WarmUp, n.options.ResendDelay, n.options.Now = []string{path}, 0, 0, func() time.Time { return end }
	n.start()
	for range seeds.Count(t, "VARVE_ROUNDS", 30, 120) {
		if random.IntN(10) == 0 {
			n.stop()
			at = at.Add(time.Duration(random.IntN(8)) * time.Minute)
			n.start()
			must(t, n.DB.Flush(t.Context()))
			ref.forget()
			total.restarts++
		}
		for range 2 {
			at = at.Add(30 * time.Second)
			scrape(n, ref, signals, at, random)
		}
		n.groups()
		for i, theirs := range ref.groups {
			ours, now := n.leading.tenants[0].groups[rows.GroupID{Source: path, Name: theirs.Name()}], at.Add(time.Duration(i)*time.Millisecond)
			theirs.Eval(t.Context(), now)
			ours.Evaluate(t.Context(), now)
			total.notifications += len(ref.sent)
			compareGroup(n, ref, ours, theirs, now)
			for j, r := range ours.Status().Rules {
				productive[theirs.Rules()[j]] = productive[theirs.Rules()[j]] || r.Series > 0
			}
		}
	}
	signals = append(signals, ref.collided...)
	total.samples += compareSamples(t, dump(t, n.Queryable(0), signals), dump(t, ref, signals))
	for _, had := range productive {
		if total.rules++; had {
			total.rulesWithResults++
		}
	}
}

func scrape(n *node, ref *reference, signals []*signal, at time.Time, random *rand.Rand) {
	var batch series.Batch
	appender := ref.head.Appender(n.t.Context())
	for _, s := range signals {
		if v, ok := s.next(random); ok {
			batch.AddSeries(s.labels)
			batch.AddSample(at.UnixMilli(), 0, v)
			_, err := appender.Append(0, s.labels, at.UnixMilli(), v)
			must(n.t, err)
		}
	}
	_, err := n.Append(n.t.Context(), 0, &batch)
	must(n.t, cmp.Or(err, appender.Commit()))
}

// compareGroup compares the schedule, health, alerts and notifications after a round. Starts are
// compared in seconds: equal alerts of two groups take theirs from one ALERTS_FOR_STATE.
func compareGroup(n *node, ref *reference, ours *Group, theirs *promrules.Group, at time.Time) {
	got, want := []string{ours.slot(at, ours.interval).String()}, []string{theirs.EvalTimestamp(at.UnixNano()).String()}
	failing := map[string]bool{}
	for i, r := range ours.Status().Rules {
		rule := theirs.Rules()[i]
		failing[r.Name] = failing[r.Name] || r.LastError != ""
		got, want = append(got, fmt.Sprint(r.Name, r.Labels, r.Health)), append(want, fmt.Sprint(rule.Name(), rule.Labels(), string(rule.Health())))
		if alerting, ok := rule.(*promrules.AlertingRule); ok {
			for _, a := range r.Alerts {
				got = append(got, fmt.Sprintln(a.Labels, a.State, a.ActiveAt.Unix(), a.KeepFiringSince))
			}
			for _, a := range alerting.ActiveAlerts() {
				want = append(want, fmt.Sprintln(a.Labels, a.State, a.ActiveAt.Unix(), a.KeepFiringSince))
			}
		}
	}
	describe := func(list []string, a *notifier.Alert) []string {
		if failing[a.Name()] {
			return list // only Varve goes on sending these
		}
		text := fmt.Sprintln("sent", a.Labels, a.StartsAt, a.GeneratorURL)
		if a.ResolvedAt(at) {
			return append(list, text+a.EndsAt.String())
		}
		if a.StartsAt.Equal(at) { // later ones may be those of the last stored change
			text += longFraction.ReplaceAllString(a.Annotations.String(), "$1")
		}
		return append(list, text)
	}
	for _, d := range n.takeSent() {
		got = describe(got, d.Alert)
	}
	for _, a := range ref.sent {
		want = describe(want, a)
	}
	ref.sent = nil
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		only := func(a, b []string) []string {
			return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
		}
		n.t.Fatalf("group %s at %s\nonly Varve:      %q\nonly Prometheus: %q", theirs.Name(), at, only(got, want), only(want, got))
	}
}

// longFraction finds the digits of a printed value that depend on the order of a sum.
var longFraction = regexp.MustCompile(`(\.\d{6})\d+`)

// dump returns the samples of all series but some, stale markers included.
func dump(t *testing.T, from storage.Queryable, except []*signal) map[string][]promql.FPoint {
	q, err := from.Querier(0, math.MaxInt64)
	must(t, err)
	all := map[string][]promql.FPoint{}
	set := q.Select(t.Context(), false, nil, labels.MustNewMatcher(labels.MatchNotEqual, "__name__", ""))
	for set.Next() {
		name := set.At().Labels().String()
		for it := set.At().Iterator(nil); it.Next() == chunkenc.ValFloat; {
			at, v := it.At()
			all[name] = append(all[name], promql.FPoint{T: at, F: v})
		}
	}
	must(t, cmp.Or(set.Err(), q.Close()))
	for _, s := range except {
		delete(all, s.labels.String())
	}
	return all
}

func compareSamples(t *testing.T, got, want map[string][]promql.FPoint) (compared int) {
	same := func(a, b promql.FPoint) bool {
		near := a.F == b.F || math.Abs(a.F-b.F) <= 1e-12*max(math.Abs(b.F), 1)
		return a.T == b.T && (near || math.IsNaN(a.F) && math.IsNaN(b.F) && value.IsStaleNaN(a.F) == value.IsStaleNaN(b.F))
	}
	for name, points := range want {
		if compared += len(points); !slices.EqualFunc(got[name], points, same) {
			t.Fatalf("%s\nVarve:      %v\nPrometheus: %v", name, got[name], points)
		}
	}
	if len(got) != len(want) {
		t.Errorf("Varve wrote %d series, Prometheus %d", len(got), len(want))
	}
	return compared
}
