package main

import (
	"context"

	"github.com/varve-db/varve/internal/readable"
)

// pairs is the line about HA pairs. Senders that are no replicas are a problem, and any other fault is a warning.
func (f *fact) pairs(ctx context.Context) {
	var data struct {
		Pairs []struct {
			Problems  []string
			Uncertain []struct{}
			Replicas  []struct{ Foreign bool }
		}
		Warnings []string
	}
	if !f.read(ctx, "the HA pairs", "status/ha", &data) || len(data.Pairs) == 0 {
		return
	}
	f.add(healthOK, "%s", readable.Counted(len(data.Pairs), "pair"))
	foreign, warning := false, "A replica lags"
	for _, p := range data.Pairs {
		f.Details = append(f.Details, p.Problems...)
		if len(p.Uncertain) > 0 && len(p.Problems) > 0 {
			warning = "Some series may lack samples, or have too many"
		}
		for _, r := range p.Replicas {
			foreign = foreign || r.Foreign
		}
	}
	if foreign {
		f.add(healthProblem, "Some senders share a pair, but are no replicas of each other")
	} else if len(f.Details) > 0 {
		f.add(healthWarning, "%s", warning)
	}
	for _, warning := range data.Warnings {
		f.add(healthWarning, "%s", warning)
	}
}
