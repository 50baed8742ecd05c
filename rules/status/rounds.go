package status

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/rulefmt"
)

// Defaults are for the groups that name no interval or query offset. They are seconds.
type Defaults struct {
	Interval    float64 `json:"interval"`
	QueryOffset float64 `json:"queryOffset"`
	// Lookback is for how long a rule sees a sample.
	Lookback float64 `json:"lookback,omitempty"`
	// Dialect is rules.dialect, and QueryDialect is query.dialect.
	Dialect      string `json:"dialect,omitempty"`
	QueryDialect string `json:"queryDialect,omitempty"`
}

// Rounds are the times of a group's results, in milliseconds.
type Rounds struct {
	// The times leave Phase when divided by Every. Offset is the query offset.
	Every, Phase, Offset int64
	// Running is the server's version of the group, or nil.
	Running *Group
}

// RoundsOf returns the rounds that the server would give a group. The phase follows from the path of the group's
// file on the server, so only a running group can tell it. Any other group gets the multiples of its interval.
func (r Report) RoundsOf(g rulefmt.RuleGroup, catchUp bool) Rounds {
	rounds := Rounds{
		Every:   cmp.Or(time.Duration(g.Interval).Milliseconds(), Milliseconds(r.Defaults.Interval), time.Minute.Milliseconds()),
		Offset:  Milliseconds(r.Defaults.QueryOffset),
		Running: r.versionOf(g),
	}
	if g.QueryOffset != nil {
		rounds.Offset = time.Duration(*g.QueryOffset).Milliseconds()
	}
	if rounds.Running != nil && !catchUp {
		rounds.Phase = Milliseconds(rounds.Running.Phase) % rounds.Every
	}
	return rounds
}

// versionOf returns the running group that shares the most names with g. A rule's name counts twice as much as the group's.
func (r Report) versionOf(g rulefmt.RuleGroup) (best *Group) {
	names := make([]string, len(g.Rules))
	for i, rule := range g.Rules {
		names[i] = cmp.Or(rule.Record, rule.Alert)
	}
	slices.Sort(names)
	most := 0
	for i, running := range r.Groups {
		shared := map[string]bool{}
		for _, rule := range running.Rules {
			if _, found := slices.BinarySearch(names, rule.Name); found {
				shared[rule.Name] = true
			}
		}
		score := 2 * len(shared)
		if running.Name == g.Name {
			score++
		}
		if score > most {
			best, most = &r.Groups[i], score
		}
	}
	return best
}

// Until returns the last round at or before a time.
func (r Rounds) Until(at int64) int64 { return at - ((at-r.Phase)%r.Every+r.Every)%r.Every }

// From returns the first round at or after a time.
func (r Rounds) From(at int64) int64 { return r.Until(at + r.Every - 1) }

// Milliseconds converts the seconds of a report.
func Milliseconds(seconds float64) int64 { return int64(math.Round(seconds * 1000)) }
