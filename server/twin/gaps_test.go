package twin

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/gap"
)

// checkGaps asks each node for its list. No step loses a sample, or keeps one away for long.
// But a cluster with shards has to list the rounds that its recordings have missed.
func (v *varve) checkGaps() {
	for _, n := range v.everywhere() {
		var list struct{ Data struct{ Gaps []gap.Gap } }
		v.w.must(json.Unmarshal(v.call(n, "GET", "/api/v1/gaps", nil), &list))
		v.refuseGaps(n, "the list", list.Data.Gaps)
		for _, missed := range v.missed {
			covers := func(g gap.Gap) bool {
				return g.Cause == gap.Owed && g.Min <= missed.min && g.Max >= missed.max && slices.Contains(g.Names, missed.name)
			}
			if n.host != farHost && !slices.ContainsFunc(list.Data.Gaps, covers) {
				v.w.t.Fatalf("the list at %s lacks the missed rounds %+v: %+v", n.name, missed, list.Data.Gaps)
			}
		}
	}
}

// refuseGaps allows only the buffer of the pair's standby, which a kill takes, the import of the other tenant,
// missed rounds, and the sample of sendTooOld.
func (v *varve) refuseGaps(n *node, where string, gaps []gap.Gap) {
	for _, g := range gaps {
		if g.Cause == gap.Import && g.Tenant == otherTenant || v.hasMissed(g) {
			continue
		}
		if g.Cause == gap.HA && g.Min == v.w.pair.unfilled && g.Max == g.Min {
			continue
		}
		// Without a majority a leader can neither store its buffer nor note that the buffer is empty.
		alone := slices.ContainsFunc(v.alone, func(ms int64) bool { return g.Min <= ms && ms <= g.Max })
		if g.Cause != gap.HA || g.Pending() || !v.killed && !alone {
			v.w.t.Fatalf("%s at %s has a gap: %+v", where, n.name, g)
		}
	}
}

// missedRounds are the milliseconds in which a recording did not run, as all shards were stopped.
type missedRounds struct {
	name     string
	min, max int64
}

func nextRound(g *rules.Group, after time.Time) time.Time {
	return g.EvalTimestamp(after.UnixNano()).Add(g.Interval())
}

// noteDueRounds precedes a stop.
func (v *varve) noteDueRounds() {
	v.due = map[string]time.Time{}
	for _, g := range v.w.prometheus.rules.RuleGroups() {
		v.due[g.Name()] = nextRound(g, time.Now())
	}
}

// noteMissedRounds follows a start. The rounds are those that Prometheus has missed.
func (v *varve) noteMissedRounds() {
	for _, g := range v.w.prometheus.rules.RuleGroups() {
		due, next := v.due[g.Name()].Add(-g.QueryOffset()), nextRound(g, time.Now()).Add(-g.QueryOffset())
		for _, r := range g.Rules() {
			if _, records := r.(*rules.RecordingRule); records && v.sharded() && next.Sub(due) >= g.Interval() {
				v.missed = append(v.missed, missedRounds{r.Name(), due.UnixMilli(), next.UnixMilli() - 1})
			}
		}
	}
}

// hasMissed reports whether both bounds and all names of a gap are those of missed rounds. Varve merges such gaps.
func (v *varve) hasMissed(g gap.Gap) bool {
	var begins, ends bool
	others := slices.Clone(g.Names)
	for _, missed := range v.missed {
		begins = begins || g.Min == missed.min
		ends = ends || g.Max == missed.max
		others = slices.DeleteFunc(others, func(name string) bool { return name == missed.name })
	}
	return g.Cause == gap.Owed && !g.Pending() && begins && ends && len(others) == 0
}

// announceImport tells the state of an import of all times.
func (v *varve) announceImport(n *node, state string, headers ...string) {
	v.call(n, "POST", fmt.Sprint("/api/v1/gaps/import?id=twin-1&state=", state, "&min=0&max=", gap.Open), nil, headers...)
}
