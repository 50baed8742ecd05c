package server

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/tsdb"
)

// checkpointCopier keeps a copy of the snapshot that a backup takes and removes.
type checkpointCopier struct {
	from, to string // folders of the server and of the copy
}

func (c *checkpointCopier) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	taken, err := filepath.Glob(filepath.Join(c.from, config.SnapshotFolder, "*"))
	if err == nil && len(taken) == 1 && r.Method == http.MethodPost {
		err = os.CopyFS(c.to, os.DirFS(taken[0]))
	}
	return response, err
}

// histogramRequest writes native histograms and exemplars.
func histogramRequest(t *testing.T, end time.Time) string {
	t.Helper()
	s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "h"}, {Name: "job", Value: "test"}}}
	for i := range 50 {
		at := end.Add(-time.Minute * time.Duration(50-i)).UnixMilli()
		s.Histograms = append(s.Histograms, prompb.FromIntHistogram(at, &histogram.Histogram{
			Schema: 1, Count: uint64(2 * i), Sum: float64(i), PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{int64(2 * i)},
		}))
		s.Exemplars = append(s.Exemplars, prompb.Exemplar{Labels: []prompb.Label{{Name: "trace", Value: "x"}}, Value: 1, Timestamp: at})
	}
	body, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{s}}).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return string(snappy.Encode(nil, body))
}

// fillWithEverything stores all that a database can hold: sealed and flushed samples and
// some in the log alone, late ones, windows, those that later samples have outdated,
// deletions, native histograms, exemplars, metadata and values of the keyspaces.
func fillWithEverything(t *testing.T, n *testNode) {
	t.Helper()
	order := func(path string, code int) { t.Helper(); n.do("POST", path, "").want(t, path, code, "") }
	write := func(body string) { t.Helper(); n.write("/api/v1/write", body).want(t, "write", 204, "") }
	for day := 1; day < 4; day++ {
		at := noon.Add(-24 * time.Hour * time.Duration(day))
		write(writeRequest(t, "a", at, 500))
		write(writeRequest(t, "b", at, 100))
		write(histogramRequest(t, at))
	}
	order("/api/v1/admin/tsdb/seal", 200)
	order("/api/v1/admin/tsdb/downsample", 200)
	order("/api/v1/admin/tsdb/delete_series?match[]=b&end="+noon.Add(-47*time.Hour).Format(time.RFC3339), 204)
	write(writeRequest(t, "late", noon.Add(-49*time.Hour), 30))
	order("/api/v1/admin/tsdb/flush", 204)
	write(writeRequest(t, "c", noon, 10))
	n.do("PUT", "/kv/v1/fruit/apple", "sweet").want(t, "value", 201, "")
}

// checked is what varve check reports of a folder.
func checked(t *testing.T, folder string) tsdb.CheckReport {
	t.Helper()
	var out bytes.Buffer
	if err := (offline.Inspection{Path: folder, JSON: true, Out: &out, Progress: io.Discard}).Run(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	return mustDecode[tsdb.CheckReport](t, out.String())
}

// TestRestoredStoresHaveEqualDigests compares a store as it was at the moment of its
// backup with what is restored of that, by the digests that the product reports.
func TestRestoredStoresHaveEqualDigests(t *testing.T) {
	backend := s3mem.New()
	if err := backend.CreateBucket("metrics"); err != nil {
		t.Fatal(err)
	}
	bucket := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(bucket.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	for name, repository := range map[string]offline.Repository{
		"folder": {Where: t.TempDir()},
		"S3": {Where: "s3://metrics/varve", Bucket: backup.BucketOptions{
			Endpoint: strings.TrimPrefix(bucket.URL, "http://"), Region: "us-east-1", Insecure: true, PathStyle: true,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			set := func(c *config.Config, _ *Options) {
				c.Web.EnableAdminAPI = true
				c.Downsample.Widths = [2]time.Duration{5 * time.Minute, time.Hour}
			}
			n := startFull(t, t.TempDir(), set)
			fillWithEverything(t, n)
			copied, folder := filepath.Join(t.TempDir(), "copied"), filepath.Join(t.TempDir(), "restored")
			b := backupOf(n, "", new(bytes.Buffer))
			b.Repository = repository
			b.Client = &http.Client{Transport: &checkpointCopier{b.Path, copied}}
			if err := b.Run(t.Context()); err != nil {
				t.Fatal(err)
			}
			quiet := offline.Console{Out: io.Discard, Progress: io.Discard}
			if err := (offline.Restore{Repository: repository, Console: quiet, Name: backup.Latest, Path: folder, Random: n.options.Random, Now: n.options.Now}).Run(t.Context()); err != nil {
				t.Fatal(err)
			}

			source, got := checked(t, copied), checked(t, folder)
			if source.Sealed < 4 || source.Sealed == source.Generations || source.LogSamples == 0 || source.Exemplars == 0 || source.Metadata == 0 || source.Generic == 0 {
				t.Errorf("something is missing in what was backed up: %+v", source)
			}
			if got.Digest != source.Digest || got.SealedDigest != source.SealedDigest || len(got.Digest) != 32 || got.Digest == got.SealedDigest {
				t.Errorf("the restored store has digests %s and %s, its source %s and %s", got.Digest, got.SealedDigest, source.Digest, source.SealedDigest)
			}

			// Servers on both go on alike, and a sample more makes a difference.
			type digested struct{ Data struct{ SealedDigest string } }
			sealed := func(n *testNode) string {
				t.Helper()
				n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "seal", 200, "")
				return mustDecode[digested](t, n.get("/api/v1/status/tsdb/blocks").body).Data.SealedDigest
			}
			restored := startFull(t, folder, set)
			if want := sealed(n); sealed(restored) != want || want == source.SealedDigest {
				t.Errorf("sealed digests %s, want %s, which is not %s", sealed(restored), want, source.SealedDigest)
			}
			restored.write("/api/v1/write", writeRequest(t, "more", noon.Add(-72*time.Hour), 1)).want(t, "write", 204, "")
			if sealed(restored) == sealed(n) {
				t.Error("a sample more does not change the digest")
			}
			restored.stop()
			if last := checked(t, folder); last.Digest == source.Digest {
				t.Error("other rows have the same digest")
			}
		})
	}
}
