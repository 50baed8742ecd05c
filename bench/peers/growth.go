package main

import (
	"context"
	"fmt"
	"time"
)

// measureGrowth sends four samples of half a million series, and of ten times as many. It
// compares what a new series costs, and a start after a kill. Only Varve and its baseline take
// part: each is compared with itself.
func measureGrowth(ctx context.Context, o options, servers []*running) (setReport, error) {
	n := o.queries.scaled(500_000)
	fmt.Printf("growth: %d and %d series, 4 samples each\n\n", n, 10*n)
	fmt.Println("| server | what | fewer | ten times as many | ratio | goal |\n|---|---|---:|---:|---:|---:|")
	for _, s := range servers {
		if !s.isVarve() {
			continue
		}
		few, err := s.growTo(ctx, o, n)
		if err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
		many, err := s.growTo(ctx, o, 10*n)
		if err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
		line := func(what string, few, many float64, goal string) {
			fmt.Printf("| %s | %s | %.2f | %.2f | %.2f | %s |\n", s.name, what, few, many, many/few, goal)
		}
		line("a new series, CPU-us", few.newSeriesMicros, many.newSeriesMicros, "1.2")
		line("a start after kill -9, CPU s", few.startCPU.Seconds(), many.startCPU.Seconds(), "10")
		line("ready after kill -9, s", few.ready.Seconds(), many.ready.Seconds(), "-")
	}
	fmt.Println()
	return setReport{}, nil
}

// grown is what a number of series cost a server.
type grown struct {
	newSeriesMicros float64
	ready, startCPU time.Duration
}

func (s *running) growTo(ctx context.Context, o options, n int) (g grown, err error) {
	defer discard([]*running{s})
	if err := s.open(ctx); err != nil {
		return g, err
	}
	r, err := s.process.send(ctx, load{args: []string{fmt.Sprint("--series=", n), fmt.Sprint("--samples=", 4*n), "--start=-5m"}}, o.varve)
	if err != nil {
		return g, err
	}
	g.newSeriesMicros = r.First.Server.CPUSeconds * 1e6 / float64(r.First.Samples)
	g.ready, g.startCPU, err = s.restart(ctx)
	return g, err
}
