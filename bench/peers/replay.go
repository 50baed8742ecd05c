package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/otel/recorded"
)

// replayOptions are the flags of the load replay.
type replayOptions struct {
	file         string
	copies, laps int
	floorAddress string
	profiles     string
}

func (o *replayOptions) register(f *flag.FlagSet) {
	f.StringVar(&o.file, "replay-file", "", "replay: gzipped OTLP requests for the rows file and dense, each behind its length as a u32 LE")
	f.IntVar(&o.copies, "replay-copies", 0, "replay: copies of a recording's hosts (default: each row has its own)")
	f.IntVar(&o.laps, "replay-laps", 0, "replay: times that a recording is sent, with later timestamps (default: each row has its own)")
	f.StringVar(&o.floorAddress, "floor-listen", "", "replay: be the server that -only names as floor; the benchmark sets this itself")
	f.StringVar(&o.profiles, "replay-perf", "", "replay: folder for a profile of each server and row, which perf records")
}

// replayCost is what a server has spent on the measured steps.
type replayCost struct {
	points          int
	cpu             time.Duration
	peakBytes       int64 // since its start
	writtenBytes    int64
	stored, general float64 // samples, by the server's own metrics
}

// measureReplays sends each of replayLoads that -match selects to one server after the other.
func measureReplays(ctx context.Context, o options, servers []*running) (setReport, error) {
	if min(o.replay.copies, o.replay.laps, o.rounds-1) < 0 {
		return setReport{}, errors.New("copies, laps and rounds must be positive")
	}
	fmt.Println("| load | server | points | samples stored | by the general path | CPU-us per point | to the faster peer | goal |" +
		" peak MiB | bytes written per point |\n|---|---|" + strings.Repeat("---:|", 8))
	for _, l := range replayLoads {
		if !regexp.MustCompile(o.queries.match).MatchString(l.name) {
			continue
		}
		if l.recording == "" && o.replay.file == "" {
			fmt.Fprintf(os.Stderr, "%s is skipped: it needs -replay-file\n", l.name)
			continue
		}
		l.copies = cmp.Or(o.replay.copies, l.copies)
		l.laps = cmp.Or(o.replay.laps, l.laps)
		if err := l.compare(ctx, o, servers); err != nil {
			return setReport{}, fmt.Errorf("%s: %w", l.name, err)
		}
	}
	fmt.Println()
	return setReport{}, nil
}

// compare prints the median round of each server.
func (l replayLoad) compare(ctx context.Context, o options, servers []*running) error {
	requests, err := l.requests(o.replay.file)
	if err != nil {
		return err
	}
	steps, err := l.steps(requests, time.Now())
	if err != nil {
		return err
	}
	unable := map[recorded.Format]string{recorded.Lines: "prometheus", recorded.RemoteWrite2: "victoria-metrics"}[requests[0].Format]
	if l.encoding == "zstd" {
		unable = "prometheus"
	}
	servers = slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return s.name == unable })
	costs := make([][]replayCost, len(servers))
	for range o.rounds {
		for i, s := range servers {
			cost, err := l.measure(ctx, o, s, steps)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			costs[i] = append(costs[i], cost)
		}
	}
	var peer time.Duration
	for i, s := range servers {
		slices.SortFunc(costs[i], func(a, b replayCost) int { return cmp.Compare(a.cpu, b.cpu) })
		if !s.isVarve() && s.name != floorName {
			peer = min(cmp.Or(peer, math.MaxInt64), costs[i][o.rounds/2].cpu)
		}
	}
	for i, s := range servers {
		c := costs[i][o.rounds/2]
		row := fmt.Sprintf("| %s | %s | %d | %.0f | %.0f | %.3f | %s | %s | %d | %.1f |", l.name, s.name, c.points, c.stored, c.general,
			c.cpu.Seconds()*1e6/float64(c.points), per(c.cpu.Seconds(), peer.Seconds(), "%.2f"), per(l.goal, math.Ceil(l.goal), "%.2f"),
			c.peakBytes>>20, float64(c.writtenBytes)/float64(c.points))
		fmt.Println(strings.ReplaceAll(row, "NaN", "-"))
	}
	return nil
}

// measure sends the steps to a new server. The first quarter of a lap makes the series known, and is not measured.
func (l replayLoad) measure(ctx context.Context, o options, s *running, steps []replayStep) (cost replayCost, err error) {
	defer discard([]*running{s})
	target, err := openReplayTarget(ctx, s, l)
	if err != nil {
		return cost, err
	}
	defer target.client.CloseIdleConnections()
	if !l.dense {
		warm := len(steps) / l.laps / 4
		if err := target.deliver(ctx, steps[:warm]); err != nil {
			return cost, err
		}
		steps = steps[warm:]
	}
	before, err := spentSoFar(ctx, s)
	if err != nil {
		return cost, err
	}
	work := func() error { return target.deliver(ctx, steps) }
	if o.replay.profiles != "" {
		work = profiled(work, s, filepath.Join(o.replay.profiles, l.name+"-"+s.name+".perf"))
	}
	cpu, err := s.cpuDuring(work)
	if err != nil {
		return cost, err
	}
	cost, err = spentSoFar(ctx, s)
	cost.cpu = cpu
	cost.writtenBytes -= before.writtenBytes
	cost.stored -= before.stored
	cost.general -= before.general
	for _, step := range steps {
		cost.points += step.points
	}
	return cost, err
}

// profiled returns work with perf attached to the server.
func profiled(work func() error, s *running, file string) func() error {
	return func() error {
		perf, err := launch(server{binary: "perf"}, "", []string{"record", "-g", "-N", "-o", file, "-p", strconv.Itoa(s.process.pid())})
		if err != nil {
			return err
		}
		time.Sleep(2 * time.Second) // It takes a moment to attach.
		err = errors.Join(work(), perf.command.Process.Signal(os.Interrupt))
		<-perf.done
		return err
	}
}

// spentSoFar reads the counters of a server. It fails if Varve has refused a sample.
func spentSoFar(ctx context.Context, s *running) (replayCost, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.process.base+"/metrics", nil)
	if err != nil {
		return replayCost{}, err
	}
	page, err := exchange(http.DefaultClient, request)
	if err != nil {
		return replayCost{}, err
	}
	if refused := sumOfMetrics(page, "varve_ingest_refused_total"); refused > 0 {
		return replayCost{}, fmt.Errorf("%.0f samples were refused", refused)
	}
	const stored = "vm_rows_added_to_storage_total|prometheus_tsdb_head_samples_appended_total" // Varve has the second too.
	used, err := bench.CostSoFar(s.process.pid())
	return replayCost{
		peakBytes: used.PeakBytes, writtenBytes: used.WrittenBytes,
		stored: sumOfMetrics(page, stored), general: sumOfMetrics(page, "varve_ingest_slow_path_samples_total"),
	}, err
}

// sumOfMetrics adds up the series whose names match a regular expression. It returns NaN if there is none.
func sumOfMetrics(page, names string) (sum float64) {
	lines := regexp.MustCompile(`(?m)^(?:`+names+`)(?:\{.*\})? (\S+)$`).FindAllStringSubmatch(page, -1)
	if len(lines) == 0 {
		return math.NaN()
	}
	for _, line := range lines {
		value, err := strconv.ParseFloat(line[1], 64)
		if err != nil {
			return math.NaN()
		}
		sum += value
	}
	return sum
}
