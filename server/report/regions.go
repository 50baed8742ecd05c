package report

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

// The limits are those of the shipped alerts.
const (
	regionLagSecondsMax   = 60
	clockOffsetSecondsMax = 1
)

func (l *line) regions(ctx context.Context) {
	var s struct {
		Name  string
		Peers []struct {
			Name, State, LastError                              string
			SampleLagSeconds, KeyLagSeconds, ClockOffsetSeconds float64
			Stuck                                               bool
		}
		Keyspaces []struct{ Keyspace, State string }
		Details   struct {
			Undeclared []any
			Awaited    []string
		}
		Warnings []string
	}
	if !l.read(ctx, "the regions", "status/regions", &s) || s.Name == "" && len(s.Keyspaces) == 0 {
		return
	}
	if s.Name == "" {
		l.say(health.Warning, "region", "This node has no region.name, so its keyspaces with regions are read-only")
		return
	}
	var down, troubles []string
	note := func(applies bool, format, name string) {
		if applies {
			troubles = append(troubles, fmt.Sprintf(format, name))
		}
	}
	for _, p := range s.Peers {
		if p.State != stateUp {
			down = append(down, strings.TrimSuffix(fmt.Sprintf("%s is %s: %s", p.Name, p.State, p.LastError), ": "))
			continue
		}
		note(p.Stuck, "samples for %s stay queued", p.Name)
		note(max(p.SampleLagSeconds, p.KeyLagSeconds) > regionLagSecondsMax, "this region is over a minute behind %s", p.Name)
		note(math.Abs(p.ClockOffsetSeconds) > clockOffsetSecondsMax, "the clock differs by over a second from that of %s", p.Name)
	}
	for _, k := range s.Keyspaces {
		note(k.State != "ok" && k.State != "not held here", "the keys of %s may differ between regions", k.Keyspace)
	}
	note(len(s.Peers) == 0, "%s has no peers", s.Name)
	figure := fmt.Sprintf("%d of %s up", len(s.Peers)-len(down), readable.Counted(len(s.Peers), "peer"))
	severity, kind := health.OK, "summary"
	if len(down) > 0 {
		severity, kind = health.Problem, "peer-down"
	}
	f := l.say(severity, kind, "This is %s; %s", s.Name, figure)
	f.Figure = figure
	f.Details = details(down...)
	if len(s.Details.Undeclared) > 0 {
		l.say(health.Problem, "region", "A peer shares a keyspace that this region has not declared")
	}
	if len(s.Details.Awaited) > 0 {
		l.say(health.Problem, "region", "The regions have yet to agree").Details = details(s.Details.Awaited...)
	}
	s.Warnings = slices.DeleteFunc(s.Warnings, func(warning string) bool { return slices.Contains(s.Details.Awaited, warning) })
	if all := union(troubles, s.Warnings); len(all) > 0 {
		l.say(health.Warning, "region", "It has %s", readable.Counted(len(all), "warning")).Details = details(all...)
	}
}
