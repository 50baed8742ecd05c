package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/varve-db/varve/bench"
)

// measureRestart kills each server with a million series in memory, starts it again and
// counts the series. Varve is then flushed and restarted once more.
func measureRestart(ctx context.Context, o options, servers []*running) (setReport, error) {
	n := o.queries.scaled(1_000_000)
	fleet := load{args: []string{fmt.Sprint("--series=", n), fmt.Sprint("--samples=", 4*n), "--start=-5m"}}
	fmt.Printf("restart: %d series, 4 samples each\n\n", n)
	fmt.Println("| server | data | ready, s | its CPU, s | first count, CPU s | second count, CPU s | series found |\n|---|---|---:|---:|---:|---:|---:|")
	for _, s := range servers {
		if err := s.open(ctx); err != nil {
			return setReport{}, err
		}
		r, err := s.process.send(ctx, fleet, o.varve)
		if err == nil {
			err = s.restartAndCount(ctx, o, "in the log", r.LastTime)
		}
		if err == nil && s.isVarve() {
			if err = send(ctx, http.MethodPost, s.process.base+"/api/v1/admin/tsdb/flush", nil); err == nil {
				err = s.restartAndCount(ctx, o, "flushed", r.LastTime)
			}
		}
		if err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
		s.process.kill()
	}
	fmt.Println()
	return setReport{}, nil
}

// restartAndCount prints one row. It counts at the time atMillis, once the server is idle.
func (s *running) restartAndCount(ctx context.Context, o options, state string, atMillis int64) error {
	ready, cpu, err := s.restart(ctx)
	if err != nil {
		return err
	}
	if err := settle(ctx, []*running{s}, max(o.queries.quiet, 7)); err != nil { // Varve looks for due seals every 5 s
		return err
	}
	var counts [2]time.Duration
	var found int
	for i := range counts {
		counts[i], err = s.cpuDuring(func() (err error) {
			found, err = askNumber(ctx, s.server, s.process.base, url.Values{"query": {`count({__name__=~".+"})`}, "time": {fmt.Sprint(atMillis/1000 + 1)}})
			return err
		})
		if err != nil {
			return err
		}
	}
	fmt.Printf("| %s | %s | %.2f | %.2f | %.3f | %.3f | %d |\n", s.name, state, ready.Seconds(), cpu.Seconds(), counts[0].Seconds(), counts[1].Seconds(), found)
	return nil
}

// restart kills the server, and returns the wall and processor time until it is ready again.
func (s *running) restart(ctx context.Context) (wall, cpu time.Duration, err error) {
	s.process.kill()
	began := time.Now()
	if err := s.open(ctx); err != nil {
		return 0, 0, err
	}
	wall = time.Since(began)
	cpu, err = bench.CPUTime(s.process.pid())
	return wall, cpu, err
}

// cpuDuring returns the processor time that the server uses while work runs.
func (s *running) cpuDuring(work func() error) (time.Duration, error) {
	before, err := bench.CPUTime(s.process.pid())
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := bench.CPUTime(s.process.pid())
	return after - before, err
}
