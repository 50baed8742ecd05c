package auth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/metric"
)

// KeepKeys looks after the issuers' keys once a minute, as a job of ctx. Stop ends a fetch, and waits for the job.
func (g *Gate) KeepKeys(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	wait := health.PollJob(ctx, "fetch of JWT keys", func() error { return g.refreshKeys(ctx) })
	return func() {
		cancel()
		wait()
	}
}

// refreshKeys fetches the keys of each issuer that is due.
func (g *Gate) refreshKeys(ctx context.Context) error {
	providers := g.current.Load().providers
	errs := make([]error, len(providers))
	var fetches sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(providers)) {
		fetches.Go(func() {
			if err := providers[name].keys.Refresh(ctx); err != nil {
				errs[i] = fmt.Errorf("fetch the keys of %s: %w", name, err)
			}
		})
	}
	fetches.Wait()
	return errors.Join(errs...)
}

// Register adds the metric of issuers.
func (g *Gate) Register(to prometheus.Registerer) {
	with := metric.In(to, "varve_server_")
	failing := with.Declare("jwt_keys_failing", "1 if the last fetch of a JWT issuer's keys has failed.", "issuer")
	with.Collect(func(to metric.Scrape) {
		for name, p := range g.current.Load().providers {
			value := 0.0
			if p.keys.Err() != nil {
				value = 1
			}
			failing(to, value, name)
		}
	})
}
