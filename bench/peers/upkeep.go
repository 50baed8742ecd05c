package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/bench"
)

const (
	upkeepSeries = 1_000_000
	// A probe is a request of other series, which is sent again and again beside some work.
	probeSeries = 2000
	probePause  = 20 * time.Millisecond
)

func onlyVarve(servers []*running) []*running {
	return slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return !s.isVarve() })
}

// measureUpkeep prints what the first flush and the seal of two scrapes cost. Then it repeats both
// beside writes, and lets a sweep remove the whole fleet.
func measureUpkeep(ctx context.Context, o options, servers []*running) (setReport, error) {
	fmt.Printf("%d series. CPU time is per series. The last columns have the longest write in ms.\n\n", o.queries.scaled(upkeepSeries))
	fmt.Println("| server | first flush, µs | seconds | seal, µs | seconds | idle | beside a flush | a seal | a sweep |")
	fmt.Println("|---|---:|---:|---:|---:|---:|---:|---:|---:|")
	return inTurn(ctx, o, onlyVarve(servers), (*running).upkeepRow)
}

func (s *running) upkeepRow(ctx context.Context, o options) error {
	// A sweep would spare series with recent samples.
	f := podFleet(o, o.queries.scaled(upkeepSeries), time.Now().Add(-15*minute), minute)
	fleet, fleetErr := bench.NewFleet(f)
	other := podFleet(o, probeSeries, time.Now().Add(-minute), probePause)
	other.Seed = 1
	probe, err := bench.NewFleet(other)
	if err := errors.Join(fleetErr, err, s.open(ctx)); err != nil {
		return err
	}
	if _, err := s.sendScrapes(ctx, fleet, 2, 0); err != nil {
		return err
	}
	flush := func() error { return s.flushEpoch(ctx) }
	seal := func() error { return s.seal(ctx) }
	fmt.Printf("| %s |", s.name)
	for _, work := range []func() error{flush, seal} {
		began := time.Now()
		cpu, err := s.cpuDuring(work)
		if err != nil {
			return err
		}
		fmt.Printf(" %.1f | %.1f |", cpu.Seconds()*1e6/float64(f.Series), time.Since(began).Seconds())
	}
	if _, err := s.sendScrapes(ctx, fleet, 1, 0); err != nil {
		return err
	}
	idle := func() error {
		time.Sleep(3 * time.Second)
		return nil
	}
	for _, work := range []func() error{idle, flush, seal} {
		if err := s.printLongestWrite(ctx, probe, work); err != nil {
			return err
		}
	}
	// The seal has swept the fleet too. This time the sweep is alone: it follows the second flush.
	_, err = s.sendScrapes(ctx, fleet, 1, 0)
	if err := errors.Join(err, flush()); err != nil {
		return err
	}
	defer fmt.Println()
	return s.printLongestWrite(ctx, probe, func() error { return errors.Join(flush(), idle(), flush()) })
}

// printLongestWrite sends the probe until work ends, and prints a cell with its longest response time.
func (s *running) printLongestWrite(ctx context.Context, probe []bench.Source, work func() error) error {
	if _, err := s.sendScrapes(ctx, probe, 1, 0); err != nil { // It may have to create its series.
		return err
	}
	done := make(chan error, 1)
	go func() { done <- work() }()
	longest := 0.0
	for {
		const requests = 50
		sent, err := s.sendScrapes(ctx, probe, requests, probeSeries/probePause.Seconds())
		if err != nil {
			return errors.Join(err, <-done)
		}
		longest = max(longest, sent.First.Latency.Max, sent.Steady.Latency.Max)
		if len(done) > 0 {
			fmt.Printf(" %.0f |", longest*1000)
			return <-done
		}
	}
}
