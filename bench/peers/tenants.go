package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

const tenantDays, tenantSeries = 30, 10

// measureTenants loads a month of hourly samples for each of 1,000 tenants. Only Varve and its
// baseline take part: the peers' single servers have no tenants.
func measureTenants(ctx context.Context, o options, servers []*running) (setReport, error) {
	tenants := o.queries.scaled(1000)
	fmt.Printf("tenants: %d partitions of %d series\n\n", tenants*tenantDays, tenantSeries)
	fmt.Println("| server | step | its CPU, s | table files | then ready after a kill, s | its CPU, s |\n|---|---|---:|---:|---:|---:|")
	for _, s := range servers {
		if !s.isVarve() {
			continue
		}
		if err := s.loadAndSealTenants(ctx, tenants); err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
		s.process.kill()
	}
	fmt.Println()
	return setReport{}, nil
}

func (s *running) loadAndSealTenants(ctx context.Context, tenants int) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	end := time.Now().Truncate(24 * hour)
	for tenant := range tenants {
		if _, err := s.postAs(ctx, tenant, "/api/v1/write", tenantMonth(tenant, end)); err != nil {
			return err
		}
	}
	if err := s.printTenantStep(ctx, "load"); err != nil {
		return err
	}
	if _, err := s.flush(ctx, s.process.base, s.dir); err != nil {
		return err
	}
	if err := s.printTenantStep(ctx, "start and seal"); err != nil {
		return err
	}
	form := url.Values{"query": {fmt.Sprintf("sum(count_over_time(m[%dd]))", tenantDays+1)}, "time": {fmt.Sprint(end.Unix())}}
	for tenant := range tenants {
		answer, err := s.postAs(ctx, tenant, "/api/v1/query?"+form.Encode(), nil)
		if err != nil {
			return err
		}
		if !strings.Contains(answer, fmt.Sprintf(`"%d"`, 24*tenantDays*tenantSeries)) {
			return fmt.Errorf("tenant %d has a wrong number of samples: %s", tenant, answer)
		}
	}
	return nil
}

// printTenantStep restarts the server and prints what its last life cost.
func (s *running) printTenantStep(ctx context.Context, step string) error {
	used, err := bench.CPUTime(s.process.pid())
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(s.dir, "store", "*.sst"))
	if err != nil {
		return err
	}
	ready, cpu, err := s.restart(ctx)
	if err == nil {
		fmt.Printf("| %s | %s | %.1f | %d | %.2f | %.2f |\n", s.name, step, used.Seconds(), len(files), ready.Seconds(), cpu.Seconds())
	}
	return err
}

// tenantMonth returns a tenant's samples as one remote write request.
func tenantMonth(tenant int, end time.Time) []byte {
	var b series.Batch
	for i := range tenantSeries {
		b.AddEncodedRow(series.AppendLabels(nil, labels.FromStrings("__name__", "m", "instance", fmt.Sprintf("host-%d-%d", tenant, i))))
		for ago := 24 * tenantDays; ago > 0; ago-- {
			b.AddSample(end.Add(-time.Duration(ago)*hour).UnixMilli(), 0, float64((tenant+i+1)*ago*ago%997))
		}
	}
	return snappy.Encode(nil, remotewrite.AppendV1(nil, &b))
}

// postAs posts for a tenant, and tries again while the server answers 503.
func (s *running) postAs(ctx context.Context, tenant int, path string, body []byte) (string, error) {
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(50 * time.Millisecond) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.process.base+path, bytes.NewReader(body))
		if err != nil {
			return "", err
		}
		request.Header.Set("X-Scope-OrgID", fmt.Sprint("team-", tenant))
		if body != nil {
			request.Header.Set("Content-Type", "application/x-protobuf")
			request.Header.Set("Content-Encoding", "snappy")
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return "", err
		}
		answer, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode/100 == 2 {
			return string(answer), err
		}
		if response.StatusCode != http.StatusServiceUnavailable || time.Now().After(deadline) {
			return "", fmt.Errorf("%s: %s: %s", path, response.Status, answer)
		}
	}
}
