//go:build e2e && linux

package flood

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/processtest"
)

// A node forwards a whole flood to a slow destination, for which its rounds grow widest.
func TestForward(t *testing.T) {
	long(t)
	series := floodSeries(t, 3_000_000)
	var arrived atomic.Int64
	destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			body, err = snappy.Decode(nil, body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		arrived.Add(countSeries(body))
		time.Sleep(4 * time.Second)
	}))
	t.Cleanup(destination.Close)
	settings := fmt.Sprintf("limits: {default: {series-per-metric: 1000000000}}\nremote_write: [{url: %q}]", destination.URL)
	n := newNode(t, "--self-scrape.interval=0s", "--config.file="+processtest.File(t, settings))
	n.start()
	n.finish(n.sendFlood(bench.FloodOptions{Series: series}))
	n.enter("rest of the queue")
	n.await(func() bool { return int(arrived.Load()) >= series })
}

// countSeries counts the series in a request of remote write 1.0.
func countSeries(request []byte) (count int64) {
	for {
		number, _, size := protowire.ConsumeField(request)
		if size < 0 {
			return count
		}
		if number == 1 {
			count++
		}
		request = request[size:]
	}
}
