package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/varve-db/varve/bench"
)

// podFleet returns the Kubernetes fleet, whose pods come and go.
func podFleet(o options, series int, start time.Time, interval time.Duration) bench.FleetOptions {
	return bench.FleetOptions{
		Fleet: bench.Fleet{Hosts: bench.KubernetesNodes, Series: series}, ChurnPerMinute: series / bench.PodLifeMinutes,
		Protocol: bench.RemoteWrite1, SamplesPerRequest: o.perBody, Connections: o.clients,
		Start: start.UnixMilli(), Interval: interval.Milliseconds(),
	}
}

// someScrapes is the next bodies of a source.
type someScrapes struct {
	bench.Source
	left int
}

// Next implements bench.Source.
func (s *someScrapes) Next(ctx context.Context) (bench.Body, bool) {
	if s.left == 0 {
		return bench.Body{}, false
	}
	s.left--
	return s.Source.Next(ctx)
}

// sendScrapes sends the next scrapes of a fleet, at so many samples per second. A rate of 0 is no limit.
func (s *running) sendScrapes(ctx context.Context, fleet []bench.Source, scrapes int, rate float64) (bench.IngestReport, error) {
	var sources []bench.Source
	for _, source := range fleet {
		sources = append(sources, &someScrapes{source, scrapes * source.FirstPass()})
	}
	return bench.Ingest(ctx, sources, bench.IngestOptions{
		URL: s.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, PID: s.process.pid(),
		Rate: rate, Overload: true, Timeout: 5 * minute,
	})
}

// flushEpoch does what Varve does by itself every ten minutes.
func (s *running) flushEpoch(ctx context.Context) error {
	if !s.isVarve() {
		return nil
	}
	return send(ctx, http.MethodPost, s.process.base+"/api/v1/admin/tsdb/flush", nil)
}

// inTurn runs a measurement on one server after the other.
func inTurn(ctx context.Context, o options, servers []*running, row func(*running, context.Context, options) error) (setReport, error) {
	for _, s := range servers {
		err := row(s, ctx, o)
		discard([]*running{s})
		if err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return setReport{}, nil
}

// The scenario cost has twelve epochs of ten minutes.
const (
	costSeries   = 100_000
	costEpochs   = 12
	costScrapes  = 20 // of an epoch
	costInterval = 30 * time.Second
	sealNotice   = 7 // seconds within which Varve begins a seal that is due
	costQuery    = `sum by (namespace) (rate(container_cpu_usage_seconds_total[5m]))`
)

// measureCost prints all that a sample of the fleet costs, with flushes and a forced merge or both seals: the one after two
// hours, and the day's last. That one writes the index for two hours of samples here, so a whole day costs less.
func measureCost(ctx context.Context, o options, servers []*running) (setReport, error) {
	fmt.Printf("%d series, every %s for two hours. CPU time and bytes are per sample.\n\n", o.queries.scaled(costSeries), costInterval)
	fmt.Println("| server | known, short labels, µs | known, µs | all work, µs | written | on disk | a query, CPU ms |")
	fmt.Println("|---|---:|---:|---:|---:|---:|---:|")
	return inTurn(ctx, o, servers, (*running).costRow)
}

func (s *running) costRow(ctx context.Context, o options) error {
	end := time.Now().Truncate(minute).Add(-minute)
	f := podFleet(o, o.queries.scaled(costSeries), end.Add(-2*hour), costInterval)
	short := f
	short.Hosts = bench.Pods
	_, knownShort, err := s.sendEpochs(ctx, short, 2)
	if err != nil {
		return err
	}
	fleet, known, err := s.sendEpochs(ctx, f, costEpochs)
	if err != nil {
		return err
	}
	// Varve seals twelve flushes by itself. One more scrape makes the next seal encode everything again.
	if err := settle(ctx, []*running{s}, sealNotice); err != nil {
		return err
	}
	if _, err := s.sendScrapes(ctx, fleet, 1, 0); err != nil {
		return err
	}
	data, err := s.flush(ctx, s.process.base, s.dir)
	if err := errors.Join(err, settle(ctx, []*running{s}, 2)); err != nil {
		return err
	}
	all, costErr := bench.CostSoFar(s.process.pid())
	disk, err := diskUsage(data)
	if err := errors.Join(costErr, err); err != nil {
		return err
	}
	var query asked
	if s.name != floorName {
		query = s.askBriefly(ctx, question{kind: rangeQuery, query: costQuery, span: 2 * hour, step: minute}, end, 2*time.Second)
	}
	if query.Error != "" {
		return errors.New(query.Error)
	}
	samples := float64(f.Series * (costEpochs*costScrapes + 1))
	fmt.Printf("| %s | %.2f | %.2f | %.2f | %.1f | %.2f | %.1f |\n",
		s.name, knownShort, known, all.CPUSeconds*1e6/samples, float64(all.WrittenBytes)/samples, float64(disk)/samples, query.CPU)
	return nil
}

// sendEpochs starts an empty server and loads it. It returns the fleet and the microseconds for a known sample,
// which leave out the first epoch and the first scrape of the others.
func (s *running) sendEpochs(ctx context.Context, f bench.FleetOptions, epochs int) (fleet []bench.Source, micros float64, err error) {
	discard([]*running{s})
	fleet, err = bench.NewFleet(f)
	if err := errors.Join(err, s.open(ctx)); err != nil {
		return nil, 0, err
	}
	for epoch := range epochs {
		sent, err := s.sendScrapes(ctx, fleet, costScrapes, 0)
		if err := errors.Join(err, s.flushEpoch(ctx)); err != nil {
			return nil, 0, err
		}
		if epoch > 0 {
			micros += sent.Steady.CPUMicros() / float64(epochs-1)
		}
	}
	return fleet, micros, nil
}
