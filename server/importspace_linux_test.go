package server

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer"
)

// The file is in the order of series, so its gap covers all days until the end. e2e/outgrow has the long forms.
//
//test:unraced
func TestAnImportOutgrowsTheDiskBesideLiveWrites(t *testing.T) {
	onSmallDisk(t, "40m", func(folder string) {
		const count, samples = 100, 20_000 // They take more than an import may use of this disk.
		bucket := s3test.Loopback(t)
		n := tightNode{testNode: openNode(t, func(c *config.Config, _ *Options) {
			c.Storage.Path = filepath.Join(folder, "data")
			c.SelfScrape.Interval = 0
			c.Archive.To = "s3://" + s3test.Bucket + "/varve"
			c.Archive.S3.Endpoint, c.Archive.S3.Region = bucket.Endpoint(), s3test.Region
			c.Archive.S3.Insecure, c.Archive.S3.PathStyle = true, true
		}, nil).serve().awaitReady()}
		random, start := rand.New(rand.NewPCG(1, 1)), time.Now().Add(-50*24*time.Hour)
		var file bytes.Buffer
		var times []byte
		for i := range int64(samples) {
			times = fmt.Append(times, ",", start.UnixMilli()+i*30_000)
		}
		for i := range count {
			fmt.Fprintf(&file, `{"metric":{"__name__":"noise","i":"%d"},"timestamps":[%s],"values":[0`, i, times[1:])
			for range samples - 1 {
				fmt.Fprint(&file, ",", random.Int64())
			}
			file.WriteString("]}\n")
		}
		from, err := transfer.OpenLines("-", &file, transfer.JSONLines, transfer.LineOptions{})
		if err != nil {
			t.Fatal(err)
		}
		to := &transfer.Target{URL: n.url(""), HTTP: &http.Client{Transport: n}, Sleep: func(ctx context.Context, d time.Duration) error {
			sleep.For(ctx, d/4)
			return ctx.Err()
		}}
		report, err := transfer.Import(t.Context(), from, to, transfer.Options{Pace: true, Gap: true})
		if err != nil || len(bucket.Keys()) == 0 {
			t.Fatalf("%+v, with %d objects: %v", report, len(bucket.Keys()), err)
		}
		n.query("sum(count_over_time(noise[51d]))", time.Now()).want(t, "the history", 200, fmt.Sprintf(`"%d"]`, count*samples))
		n.get("/api/v1/import/fit?space=all").want(t, "a wrong parameter", 400, "show or free")
	})
}
