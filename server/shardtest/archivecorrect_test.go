package shardtest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/transfer"
)

// correcting is a tenant of an erasing. It is also the link of that tenant's commands.
type correcting struct {
	erasing
	tenant string
	// refuses is asked before each request of a command. It may be nil.
	refuses func(*http.Request) bool
}

func (c correcting) header() []string { return []string{"X-Scope-OrgID", c.tenant} }

func (c correcting) RoundTrip(q *http.Request) (*http.Response, error) {
	if c.refuses != nil && c.refuses(q) {
		return nil, io.ErrClosedPipe
	}
	q = q.Clone(q.Context())
	q.Header.Set("X-Scope-OrgID", c.tenant)
	return c.client.Do(q)
}

func (c correcting) target(i int) *transfer.Target {
	return &transfer.Target{URL: "http://" + c.nodes[i].address + ":7480", HTTP: &http.Client{Transport: c}, Retries: 1}
}

// history archives three days of floats, histograms and exemplars of some sites. The first site then gets a local day,
// and in each archived day a late sample and a greater value.
func (c correcting) history(sites ...string) {
	var batch series.Batch
	for _, site := range sites {
		for n := range int64(3 * 24) {
			at := c.ago(6)*1000 + 60_000 + n*3_600_000
			batch.AddSeries(labels.FromStrings("__name__", "m", "i", "float", "site", site))
			batch.AddSample(at, 0, float64(10+n))
			batch.AddEncodedExemplar(at, 1, series.AppendLabels(nil, labels.FromStrings("trace", fmt.Sprint(n))))
			batch.AddSeries(labels.FromStrings("__name__", "m", "i", "histogram", "site", site))
			batch.AddHistogram(series.Histogram{Timestamp: at, Int: &histogram.Histogram{
				Count: uint64(n + 1), Sum: float64(n), PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{n + 1},
			}})
		}
	}
	c.both(1, http.MethodPost, "/api/v1/write", string(snappy.Encode(nil, remotewrite.AppendV2(nil, &batch))),
		append(c.header(), "Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request")...)
	c.archive()
	for _, day := range []float64{6, 5, 4, 1} {
		const late = "m{i=\"float\",site=%q} 500 %d000\nm{i=\"float\",site=%[1]q} 7 %[3]d000\n"
		c.write(1, fmt.Sprintf(late, sites[0], c.ago(day)+3660, c.ago(day)+5000), c.header()...)
	}
}

// archive waits until the disks have no old sample.
func (c correcting) archive() {
	c.finishDays(append([]int{reference}, c.all...)...)
	local := fmt.Sprint("/api/v1/admin/deletions/preview?match[]=m&count=local&end=", c.ago(3))
	c.await("the uploads", func() bool {
		time.Sleep(archiveQuiet)
		return strings.Contains(c.get(1, local, c.header()...).body, `"series":0,`)
	})
}

func siteFilter() transfer.Filter {
	return transfer.Filter{Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "site", "eu")}}, End: time.Now()}
}

func (c correcting) apply(planned transfer.Correction, err error) error {
	if err == nil {
		_, err = planned.Apply(c.t.Context())
	}
	return err
}

// dropSite runs the command that an import prints.
func (c correcting) dropSite(i int) error {
	rules, err := transfer.RenameRules{}.Set("site=")
	c.must(err)
	return c.apply(transfer.PlanRename(c.t.Context(), siteFilter(), rules, c.target(i), transfer.Options{}))
}

// lowerValues replaces a range from within an archived day to a local one. The file is in the current directory.
func (c correcting) lowerValues(i int) error {
	var lines strings.Builder
	for at := c.ago(5.5) + 60; at < c.ago(0.5); at += 7200 {
		fmt.Fprintf(&lines, "m{i=\"float\",site=\"eu\"} 1 %d000\n", at)
	}
	const path = "fixed"
	c.must(os.WriteFile(path, []byte(lines.String()), 0o600))
	file, err := transfer.OpenLines(path, nil, transfer.Exposition, transfer.LineOptions{Now: time.Now()})
	c.must(err)
	return c.apply(transfer.PlanReplacement(c.t.Context(), transfer.Filter{}, file, c.target(i), transfer.Options{}))
}

// wantSame compares samples, windows and exemplars up to some days ago with the twin's.
func (c correcting) wantSame(f *fleet, i int, daysAgo float64) {
	c.t.Helper()
	end := time.Unix(c.ago(daysAgo), 0)
	for _, path := range []string{
		instant("m[9d]", end), ranged("sum_over_time(m[6h])", end.Add(-9*aDay), end, 6*time.Hour) + "&max_source_resolution=1h",
		fmt.Sprint("/api/v1/query_exemplars?query=m&start=", c.ago(9), "&end=", end.Unix()),
	} {
		var got, want struct{ Data, Warnings json.RawMessage }
		c.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, path, "", c.header()...).body), &got))
		c.must(json.Unmarshal([]byte(c.demand(reference, http.MethodGet, path, "", c.header()...).body), &want))
		if a, b := fmt.Sprintf("%s", got), fmt.Sprintf("%s", want); a != b {
			c.t.Fatalf("%s of %s has %d bytes, and at the twin %d:\n%.900s\n%.900s", path, c.tenant, len(a), len(b), a, b)
		}
	}
}

//test:unraced
func TestCorrectedArchivedDaysEqualATwins(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, shards := range map[string][]int{"one node": nil, "three nodes": {3}, "two shards": {1, 1}} {
		t.Run(name, func(t *testing.T) {
			withErasing(t, layout{shards: shards}, func(e erasing) {
				if len(shards) > 1 {
					e.share(false)
				}
				whole, part := correcting{erasing: e, tenant: "whole"}, correcting{erasing: e, tenant: "part"}
				whole.history("eu")
				part.history("eu", "us", "asia")
				for _, correct := range []func(int) error{whole.dropSite, part.lowerValues, part.dropSite} {
					e.must(correct(reference))
					e.must(correct(len(e.all)))
					whole.wantSame(e.fleet, 1, 0)
					part.wantSame(e.fleet, 1, 0)
				}
				whole.archive()
				part.archive()
				empty := e.outsider(e.t.TempDir(), aDay, "--retention.time=100d")
				defer empty.stopAll()
				empty.demand(reference, http.MethodPost, archiveAttachPath, "")
				for _, c := range []correcting{whole, part} {
					c.wantSame(e.fleet, len(e.all), 0)
					c.wantSame(empty, reference, 3)
				}
			})
		})
	}
}

// Each round has a tenant of its own, and interrupts the command later.
//
//test:unraced
func TestAnInterruptedCorrectionOfArchivedDaysGoesOn(t *testing.T) {
	t.Chdir(t.TempDir())
	interruptions := map[string]func(c *correcting, round int){
		"the command dies": func(c *correcting, round int) {
			var changes atomic.Int64
			c.refuses = func(q *http.Request) bool {
				if strings.HasSuffix(q.URL.Path, "/archive/delete") || strings.HasSuffix(q.URL.Path, "/write") && requestStride(2) == 1 {
					changes.Add(1)
				}
				return changes.Load() > int64(round)
			}
		},
		"the bucket goes down": func(c *correcting, round int) {
			var uploads atomic.Int64
			c.bucket.Set(s3test.Faults{Before: func(q *http.Request) {
				if q.Method == http.MethodPut && uploads.Add(1) > int64(round*requestStride(4)) {
					c.bucket.Set(s3test.Faults{Away: true})
				}
			}})
		},
	}
	for kind, correct := range map[string]func(correcting, int) error{"rename": correcting.dropSite, "replace": correcting.lowerValues} {
		for name, interrupt := range interruptions {
			t.Run(kind+"/"+name, func(t *testing.T) {
				withErasing(t, layout{}, func(e erasing) {
					round := 0
					for finished := false; !finished; round++ {
						c := correcting{erasing: e, tenant: fmt.Sprint("round", round)}
						c.history("eu", "us")
						e.must(correct(c, reference))
						doomed := c
						interrupt(&doomed, round)
						finished = correct(doomed, 1) == nil
						e.bucket.Set(s3test.Faults{})
						time.Sleep(10 * time.Second)
						e.must(correct(c, 1))
						c.wantSame(e.fleet, 1, 0)
						c.archive()
						c.wantSame(e.fleet, 1, 0)
					}
					if round < 3 {
						e.t.Errorf("only %d runs were interrupted", round-1)
					}
				})
			})
		}
	}
}

func TestACorrectionRefusesArchivedDaysThatItCannotChange(t *testing.T) {
	withErasing(t, layout{}, func(e erasing) {
		c := correcting{erasing: e, tenant: "shop"}
		c.history("eu")
		e.bucket.Set(s3test.Faults{Away: true})
		e.contains("without the bucket", c.dropSite(1), "503")
		e.bucket.Set(s3test.Faults{})
		for _, file := range []string{`retention: {policies: [{resolution: raw, keep: 5d}]}`,
			`retention: {policies: [{match: '{i="histogram"}', resolution: raw, keep: 3d}]}`} {
			e.layout.file = file
			e.restart(1)
			e.contains(file, c.dropSite(1), "windows", "--start=")
		}
		text, err := transfer.PreviewArchived(e.t.Context(), siteFilter(), c.target(1))
		e.must(err)
		e.contains("the preview of a series with only windows", text, "series      2\n", `i="histogram"`)
		e.layout.file = ""
		e.layout.flagsOf[1] = []string{"--archive.after=never"}
		e.restart(1)
		e.contains("without uploads", c.dropSite(1), "archive.after=never", "--start=")
		c.wantSame(e.fleet, 1, 0)
	})
}

func TestAPreviewCountsArchivedDaysOrSaysThatItDoesNot(t *testing.T) {
	for _, shards := range [][]int{nil, {1, 1}} {
		withErasing(t, layout{shards: shards}, func(e erasing) {
			if shards != nil {
				e.share(false)
			}
			c := correcting{erasing: e, tenant: "shop"}
			c.history("eu", "us")
			const path = "/api/v1/admin/deletions/preview?match[]=m"
			e.contains("a local count", e.get(1, path+"&count=local", c.header()...), `"samples":8,`, "lack the archived samples")
			e.bucket.Set(s3test.Faults{Delay: time.Second})
			e.contains("a slow count", e.get(1, path+"&timeout=6s", c.header()...), "the counts lack series and samples before")
			e.bucket.Set(s3test.Faults{})
			for _, query := range []string{
				"", `{i="float"}&match[]={site="eu"}`, fmt.Sprint("&start=", e.ago(5.5), "&end=", e.ago(3.5)),
				fmt.Sprint("&start=", e.ago(5)+4000, "&end=", e.ago(5)+6000),
			} {
				var got, want struct {
					Data struct{ Series, Samples, MinTime, MaxTime int64 }
				}
				e.must(json.Unmarshal([]byte(e.demand(1, http.MethodGet, path+query, "", c.header()...).body), &got))
				e.must(json.Unmarshal([]byte(e.demand(reference, http.MethodGet, path+query, "", c.header()...).body), &want))
				if got != want {
					e.t.Errorf("m%s: %+v, and at the twin %+v", query, got, want)
				}
			}
		})
	}
}
