package report

import (
	"context"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

// pairs is the line about HA pairs. Senders that are no replicas are a problem, and any other fault is a warning.
func (l *line) pairs(ctx context.Context) {
	var data struct {
		Pairs []struct {
			Problems  []string
			Uncertain []struct{}
			Replicas  []struct{ Foreign bool }
		}
		Warnings []string
	}
	if !l.read(ctx, "the HA pairs", "status/ha", &data) || len(data.Pairs) == 0 {
		return
	}
	l.fine("%s", readable.Counted(len(data.Pairs), "pair")).Figure = readable.Counted(len(data.Pairs), "pair")
	var problems []string
	foreign, warning := false, "A replica lags"
	for _, p := range data.Pairs {
		problems = append(problems, p.Problems...)
		if len(p.Uncertain) > 0 && len(p.Problems) > 0 {
			warning = "Some series may lack samples, or have too many"
		}
		for _, r := range p.Replicas {
			foreign = foreign || r.Foreign
		}
	}
	if foreign {
		l.say(health.Problem, "pair", "Some senders share a pair, but are not replicas of each other").Details = details(problems...)
	} else if len(problems) > 0 {
		l.say(health.Warning, "pair", "%s", warning).Details = details(problems...)
	}
	for _, warning := range data.Warnings {
		l.say(health.Warning, "pair", "%s", warning)
	}
}
