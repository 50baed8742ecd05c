package changes

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/query/changes/fleettest"
	"github.com/varve-db/varve/series"
)

// incident is a stored fleet, and the report on its question.
type incident struct {
	*store
	fleet  *fleettest.Fleet
	report *Report
}

func newIncident(t testing.TB, o fleettest.Options) *incident {
	generated, err := fleettest.New(o)
	if err != nil {
		t.Fatal(err)
	}
	in := &incident{store: newStore(t), fleet: generated}
	generated.Batches(func(b *series.Batch) {
		if outcome, err := in.db.Append(t.Context(), series.DefaultTenant, b); err != nil || !outcome.Refused.Empty() {
			t.Fatal(err, outcome.Refused.String())
		}
	})
	return in
}

func (in *incident) ask(scope ...*labels.Matcher) {
	q := in.fleet.Question
	report, err := in.find(Request{Query: q.Query, Start: q.Start, End: q.End, Scope: scope})
	if err != nil {
		in.Fatal(err)
	}
	in.report = report
}

// eachIncident runs the subtests kind/seed. VARVE_CHANGES_SEEDS is a count or a range such as 100-119.
// Without it, -short takes only the given kinds.
func eachIncident(t *testing.T, short []string, test func(kind string, in *incident)) {
	kinds := slices.Concat(fleettest.Faults(), fleettest.Harmless())
	asked := os.Getenv("VARVE_CHANGES_SEEDS")
	if asked == "" && testing.Short() {
		kinds = short
	}
	if !strings.Contains(asked, "-") {
		asked = "1-" + strconv.Itoa(seeds.Count(t, "VARVE_CHANGES_SEEDS", 1, 20))
	}
	var first, last uint64
	if _, err := fmt.Sscanf(asked, "%d-%d", &first, &last); err != nil || first > last {
		t.Fatal("VARVE_CHANGES_SEEDS must be a count, or a range such as 100-119")
	}
	for _, kind := range kinds {
		for seed := first; seed <= last; seed++ {
			t.Run(kind+"/"+strconv.FormatUint(seed, 10), func(t *testing.T) {
				in := newIncident(t, fleettest.Options{Kind: kind, Seed: seed})
				in.ask()
				test(kind, in)
			})
		}
	}
}

//test:unraced
func TestIncidentsAreExplained(t *testing.T) {
	var card scorecard
	short := []string{"rollout-route-fails", "rollout-route-slow", "pod-throttled", "database-locks", "node-network",
		"quiet", "harmless-rollout"}
	eachIncident(t, short, func(kind string, in *incident) {
		met := in.goalsMet()
		var missed []string
		for _, goal := range incidentGoals {
			if ok, applies := met[goal.name]; applies && !ok {
				missed = append(missed, goal.name)
			}
		}
		card.add(met, kind, "all, "+string(in.fleet.Question.Marking), "all")
		if missed != nil {
			in.Logf("missed %v: %s", missed, in.story())
		}
	})
	t.Log(card.table("cause", "onset", "rollout", "no fault"))
	for _, goal := range incidentGoals {
		if all := card.cells[[2]string{"all", goal.name}]; 100*all.met < goal.percent*all.tried {
			t.Errorf("%s: %d of %d, want %d %%", goal.name, all.met, all.tried, goal.percent)
		}
	}
}

var incidentGoals = []struct {
	name    string
	percent int
}{{"cause", 90}, {"onset", 90}, {"rollout", 90}, {"no fault", 95}}

// goalsMet has an entry for each goal that applies to the incident.
func (in *incident) goalsMet() map[string]bool {
	met := map[string]bool{}
	if len(in.fleet.Causes) == 0 {
		met["no fault"] = len(in.report.Findings) == 0
	} else {
		met["cause"] = in.namesAllCauses()
		met["onset"] = in.namesOnset()
	}
	for _, r := range in.fleet.Rollouts {
		if r.Asked {
			met["rollout"] = in.namesRolloutOnce(r)
		}
	}
	return met
}

// namesAllCauses wants, for each cause, one of the first three findings to draw the cause's metric in exactly the faulty
// places. A symptom does not count, nor a rollout alone, nor a mention among the peers or alike metrics of another finding.
func (in *incident) namesAllCauses() bool {
	first := in.report.Findings[:min(3, len(in.report.Findings))]
	for _, c := range in.fleet.Causes {
		if !slices.ContainsFunc(first, func(f *Finding) bool { return in.names(f, c) }) {
			return false
		}
	}
	return true
}

func (in *incident) names(f *Finding, c fleettest.Cause) bool {
	blamesOthers := f.Peers != nil && f.Peers.Label != "mode" && f.Peers.Label != "code"
	if f.Daily || f.Kind == Steady || f.Kind == Replaced || blamesOthers {
		return false
	}
	return slices.ContainsFunc(in.selectorsOf(f.Query), func(s []*labels.Matcher) bool { return in.fleet.Shows(c, s) })
}

func (in *incident) selectorsOf(text string) [][]*labels.Matcher {
	e, err := in.engine.Parse(text)
	if err != nil {
		in.Fatal(text, err)
	}
	return parser.ExtractSelectors(e)
}

// namesOnset allows for the window of a rate, and for half of the time in which the faults grow.
func (in *incident) namesOnset() bool {
	onset := in.fleet.Causes[0].Onset.Unix()
	growth := in.fleet.Causes[len(in.fleet.Causes)-1].Full.Unix() - onset
	return in.report.Onset >= onset-60-in.report.Step && in.report.Onset <= onset+growth/2+300+in.report.Step
}

func (in *incident) namesRolloutOnce(r fleettest.Rollout) bool {
	named := slices.DeleteFunc(slices.Clone(in.report.Rollouts), func(f *Finding) bool { return !in.isRollout(f, r) })
	return len(named) == 1 && strings.HasSuffix(named[0].Rollout.Version, r.To)
}

// isRollout allows for a scrape's interval and a step. The report's bounds are rounded outward to whole minutes.
func (in *incident) isRollout(f *Finding, r fleettest.Rollout) bool {
	slack := 60 + in.report.Step
	return f.Rollout.From >= r.Start.Unix()-slack-59 && f.Rollout.From <= r.Start.Unix()+slack && f.Rollout.Until <= r.End.Unix()+slack+59
}

// story gives the question, the truth and the answer. Times are minutes from the end.
func (in *incident) story() string {
	var text strings.Builder
	q, r := in.fleet.Question, in.report
	minute := func(at int64) int64 { return (at - q.End.Unix()) / 60 }
	fmt.Fprintf(&text, "%s from %d (%s)", q.Query, minute(q.Start.Unix()), q.Marking)
	for _, c := range in.fleet.Causes {
		fmt.Fprintf(&text, "\ntruth: %s %v from %d to %d", c.Metrics[0], c.Labels, minute(c.Onset.Unix()), minute(c.Until.Unix()))
	}
	for _, x := range in.fleet.Rollouts {
		fmt.Fprintf(&text, "\ntruth: %s rolls out %s from %d to %d", x.Service, x.To, minute(x.Start.Unix()), minute(x.End.Unix()))
	}
	for _, x := range in.fleet.Scalings {
		fmt.Fprintf(&text, "\ntruth: %s scales from %d to %d pods at %d", x.Service, x.From, x.To, minute(x.At.Unix()))
	}
	fmt.Fprintf(&text, "\nreport: from %d to %d, step %d s, has an onset: %v", minute(r.Start), minute(r.End), r.Step, r.Onset != 0)
	for i, f := range r.Findings[:min(6, len(r.Findings))] {
		fmt.Fprintf(&text, "\n%d. %.2f %s %v %s", i+1, f.Score, cmp.Or(f.Metric, f.Form), f.Labels, cmp.Or(f.Sentence, string(f.Kind)))
	}
	for _, f := range r.Rollouts {
		fmt.Fprintf(&text, "\nrollout: %v %q from %d to %d", f.Labels, f.Rollout.Version, minute(f.Rollout.From), minute(f.Rollout.Until))
	}
	return text.String()
}

// scorecard counts by row and goal.
type scorecard struct {
	rows  []string
	cells map[[2]string]scorecardCell
}

type scorecardCell struct{ met, tried int }

func (s *scorecard) add(met map[string]bool, rows ...string) {
	if s.cells == nil {
		s.cells = map[[2]string]scorecardCell{}
	}
	for _, row := range rows {
		s.rows = append(s.rows, row)
		for goal, ok := range met {
			cell := s.cells[[2]string{row, goal}]
			cell.tried++
			if ok {
				cell.met++
			}
			s.cells[[2]string{row, goal}] = cell
		}
	}
}

func (s *scorecard) table(goals ...string) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "\nkind")
	for _, goal := range goals {
		fmt.Fprint(w, "\t", goal)
	}
	for _, row := range slices.Compact(slices.Sorted(slices.Values(s.rows))) {
		fmt.Fprint(w, "\n", row)
		for _, goal := range goals {
			fmt.Fprint(w, "\t")
			if cell := s.cells[[2]string{row, goal}]; cell.tried > 0 {
				fmt.Fprintf(w, "%d/%d", cell.met, cell.tried)
			}
		}
	}
	_ = w.Flush()
	return text.String()
}
