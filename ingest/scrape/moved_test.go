package scrape

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	commonconfig "github.com/prometheus/common/config"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series"
)

// dialPage serves a page in memory.
func dialPage(page func() string) []commonconfig.HTTPClientOption {
	return []commonconfig.HTTPClientOption{commonconfig.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			if _, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
				fmt.Fprint(server, "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n", page())
			}
		}()
		return client, nil
	})}
}

func TestASeriesEndsThatOnlyTheFormerShardSeesAgain(t *testing.T) {
	for _, delay := range []time.Duration{0, 35 * time.Second} {
		for _, ownTimes := range []bool{false, true} {
			t.Run(fmt.Sprint(delay, ownTimes), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) { endReturningSeries(t, delay, ownTimes) })
			})
		}
	}
}

// endReturningSeries moves a target to a shard that begins after a delay.
func endReturningSeries(t *testing.T, delay time.Duration, ownTimes bool) {
	const text = "scrape_configs: [{job_name: j, scrape_interval: 10s, track_timestamps_staleness: %v, " +
		"static_configs: [{targets: ['127.0.0.1:1']}]}]"
	file, rest := fmt.Sprintf(text, ownTimes), " 1\n"
	if ownTimes {
		rest = fmt.Sprintln(" 1", time.Now().UnixMilli())
	}
	var left atomic.Int64 // fetches that see the series
	left.Store(100)
	d := &division{working: []placement.Number{1}}
	var next Options
	r := start(t, file, func(o *Options) {
		o.Lookback = 5 * time.Minute
		o.Working = d.get
		o.Shard = 1
		o.Host = "varve"
		o.HTTP = dialPage(func() string { return "stays" + rest + map[bool]string{true: "returns" + rest}[left.Add(-1) >= 0] })
		next = *o
	})
	time.Sleep(time.Minute)
	left.Store(1)
	d.set(2)
	time.Sleep(delay)
	next.Shard = 2
	next.Registerer = nil
	next.HTTP = dialPage(func() string { return "stays" + rest })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := New(r.db, r.db.Queryable(series.DefaultTenant), r.parse(file), next).Run(ctx); err != nil {
		t.Fatal(err)
	}
	if err := r.is("returns", staleNaN)(); err != nil || r.scraper.Unended() != 0 {
		t.Error(err, r.scraper.Unended())
	}
	for name, points := range r.selected(`{__name__=~"stays|up"}`) {
		if slices.ContainsFunc(points, point.stale) {
			t.Errorf("%s has a stale marker", name)
		}
	}
}
