package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"sync"
	"time"

	"github.com/varve-db/varve/bench"
)

const realTimeSeries = 10_000_000

// realTimeRules read about a tenth of the fleet every minute.
const realTimeRules = `groups:
- name: containers
  rules:
  - {record: 'pod:cpu:rate5m', expr: 'sum by (namespace, pod) (rate(container_cpu_usage_seconds_total[5m]))'}
  - {record: 'namespace:memory:sum', expr: 'sum by (namespace) (container_memory_working_set_bytes)'}
  - {record: 'node:received:rate5m', expr: 'sum by (node) (rate(container_network_receive_bytes_total[5m]))'}
  - {alert: Restarting, expr: 'increase(kube_pod_container_status_restarts_total[15m]) > 1000'}
  - {alert: Pending, expr: 'kube_pod_status_phase{phase="Pending"} > 0', for: 5m}
- name: services
  rules:
  - {record: 'job:requests:rate5m', expr: 'sum by (job, code) (rate(http_requests_total[5m]))'}
  - {alert: Down, expr: 'up == 0', for: 5m}
`

// realTimeDashboard shows the last hour of the cluster and of one namespace.
var realTimeDashboard = question{kind: rangeQuery, span: hour, step: minute, panels: []string{
	costQuery,
	`topk(10, namespace:memory:sum)`,
	`sum by (pod) (container_memory_working_set_bytes{namespace="team-001"})`,
	`sum by (job, code) (rate(http_requests_total{namespace="team-001"}[5m]))`,
	`histogram_quantile(0.99, sum by (job, le) (rate(http_request_duration_seconds_bucket{namespace="team-001"}[5m])))`,
}}

// measureRealTime sends the fleet once a minute for -passes minutes, beside rules and a dashboard.
// It asks for a seal after two thirds. A scrape that takes over 60 seconds has fallen behind.
func measureRealTime(ctx context.Context, o options, servers []*running) (setReport, error) {
	return inTurn(ctx, o, onlyVarve(servers), (*running).realTime)
}

func (s *running) realTime(ctx context.Context, o options) error {
	config, rules := s.dir+".yml", s.dir+"-rules.yml"
	f := podFleet(o, o.queries.scaled(realTimeSeries), time.Now().Add(-minute), minute)
	fleet, err := bench.NewFleet(f)
	err = errors.Join(err,
		os.MkdirAll(s.dir, 0o755),
		os.WriteFile(rules, []byte(realTimeRules), 0o600),
		os.WriteFile(config, fmt.Appendf(nil, "global: {evaluation_interval: 1m}\nrule_files: [%q]\n", rules), 0o600),
		s.open(ctx, "--config.file="+config))
	if err != nil {
		return err
	}
	defer func() {
		s.process.kill()
		fmt.Fprint(os.Stderr, s.process.output) // The log has the times of flushes and seals.
	}()
	fmt.Printf("%s at %s: %d series. CPU time and bytes are per sample, since the start.\n\n", s.name, s.process.base, f.Series)
	fmt.Println("| minute | scrape, s | p99, ms | longest, ms | dashboard | failed or missed rules | CPU, µs | written | peak MiB |")
	fmt.Println("|---:|---:|---:|---:|---:|---:|---:|---:|---:|")
	watchdog := bench.Watch(s.process.command.Process, math.MaxInt64, s.process.done)
	var sealing sync.WaitGroup
	var sealErr error
	for pass := 1; pass <= o.passes && err == nil; pass++ {
		if pass == 1+o.passes*2/3 {
			sealing.Go(func() { sealErr = s.seal(ctx) })
		}
		err = s.realMinute(ctx, fleet, f, pass, watchdog)
	}
	sealing.Wait()
	return errors.Join(err, sealErr)
}

// realMinute sends one scrape, loads the dashboard meanwhile, and prints a row.
func (s *running) realMinute(ctx context.Context, fleet []bench.Source, f bench.FleetOptions, pass int, watchdog *bench.Watchdog) error {
	dashboard := make(chan string, 1)
	go func() {
		if took, err := s.ask(ctx, realTimeDashboard, time.Now()); err != nil {
			dashboard <- fmt.Sprintf("%.200q", err)
		} else {
			dashboard <- took.Round(time.Millisecond).String()
		}
	}()
	// A sender that is behind catches up, at up to twice its pace.
	left := time.Until(time.UnixMilli(f.Start).Add(time.Duration(pass+1) * minute))
	sent, sendErr := s.sendScrapes(ctx, fleet, 1, float64(f.Series)/max(left, minute/2).Seconds())
	shown := <-dashboard
	rules, rulesErr := (&evaluator{running: s}).work(ctx)
	all, err := bench.CostSoFar(s.process.pid())
	if err := errors.Join(sendErr, rulesErr, err); err != nil {
		return err
	}
	samples, p := float64(pass)*float64(f.Series), sent.First
	fmt.Printf("| %d | %.0f | %.0f | %.0f | %s | %.0f | %.2f | %.1f | %d |\n", pass, p.Seconds, p.Latency.P99*1000, p.Latency.Max*1000,
		shown, rules.troubles, all.CPUSeconds*1e6/samples, float64(all.WrittenBytes)/samples, watchdog.PeakBytes()>>20)
	return nil
}
