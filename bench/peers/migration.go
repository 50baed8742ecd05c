package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/varve-db/varve/bench"
)

// The scenario history loads past days of the Kubernetes fleet.
const (
	migrationSeries  = 10_000
	migrationDays    = 8
	migrationScrapes = 480 // of a series in a request
	// migrationQuiet is for how many seconds a server has to be idle. Varve's last jobs begin half a minute after the last flush.
	migrationQuiet = 45
)

// measureMigration prints what loading history costs until the server is idle. Nothing is forced.
// -scale changes the number of days.
func measureMigration(ctx context.Context, o options, servers []*running) (setReport, error) {
	fmt.Printf("%d series, every %s for %d days. CPU time and bytes are per sample.\n\n",
		migrationSeries, costInterval, o.queries.scaled(migrationDays))
	fmt.Println("| server | until the last response, ns | until idle, ns | written | on disk | WAL files, MiB | peak memory, MiB |")
	fmt.Println("|---|---:|---:|---:|---:|---:|---:|")
	return inTurn(ctx, o, servers, (*running).migrationRow)
}

func (s *running) migrationRow(ctx context.Context, o options) error {
	end := historyEnd().UTC()
	f := podFleet(o, migrationSeries, end.AddDate(0, 0, -o.queries.scaled(migrationDays)), costInterval)
	f.End = end.UnixMilli()
	sources, err := bench.NewHistory(f, migrationScrapes)
	if err := errors.Join(err, s.open(ctx, history{span: migrationDays * day}.flags(s)...)); err != nil {
		return err
	}
	sent, err := bench.Ingest(ctx, sources, bench.IngestOptions{
		URL: s.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, Timeout: 5 * minute, Retries: 100,
	})
	if err != nil {
		return err
	}
	loaded, err := bench.CostSoFar(s.process.pid())
	if err := errors.Join(err, settle(ctx, []*running{s}, migrationQuiet)); err != nil {
		return err
	}
	all, costErr := bench.CostSoFar(s.process.pid())
	peak, peakErr := bench.PeakMemory(s.process.pid())
	disk, err := diskUsage(s.dir)
	if err := errors.Join(costErr, peakErr, err); err != nil {
		return err
	}
	samples := float64(sent.Samples)
	fmt.Printf("| %s | %.0f | %.0f | %.1f | %.3f | %d | %d |\n", s.name, loaded.CPUSeconds*1e9/samples, all.CPUSeconds*1e9/samples,
		float64(all.WrittenBytes)/samples, float64(disk)/samples, logBytes(s.dir)>>20, peak>>20)
	return nil
}

// logBytes returns the size of the files that diskUsage leaves out. A file that goes meanwhile counts as empty.
func logBytes(dir string) (total int64) {
	_ = filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && filepath.Ext(path) == ".log" {
			total += info.Size()
		}
		return nil
	})
	return total
}
