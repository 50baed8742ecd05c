package kubetest

import (
	"embed"
	"encoding/json"
	"fmt"
	"math"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
)

// A recording holds the samples that were scraped from a real Kubernetes node while workloads were made to fail. Tests
// replay recordings to check that the built-in alerts and the search for causes name the right workload. Each is a
// compressed output of varve export in testdata.

//go:embed testdata
var files embed.FS

// These are the names that Recording takes. Each recording was scraped every 30 seconds on 2027-01-04. Times are in
// UTC.
const (
	// Scenarios has 16 workloads that fail from 14:20:30, and 12 that change without a fault.
	Scenarios = "scenarios"
	// Outages begins at 15:20:48. A node stops its heartbeats, and returns after 7.5 minutes. A volume fills, and gets
	// room after 8 minutes. kube-state-metrics is down from minute 12 to 17.5. Further kinds of workloads fail, or only
	// seem to. The failing node was a Node object without a kubelet, and a script sent its heartbeats.
	Outages = "outages"
	// Incident has the samples of all scrape jobs. At 13:52, a new version of the Deployment shop/web begins to exceed
	// its memory limit.
	Incident = "incident"
)

// Series is a recorded series, with its stale markers. Times are in milliseconds.
type Series struct {
	Labels labels.Labels
	Times  []int64
	Values []float64
}

// Recording returns all series of the recording with this name.
func Recording(name string) (all []Series, err error) {
	file, err := files.Open("testdata/" + name + ".jsonl.zst")
	if err != nil {
		return nil, err
	}
	unpacked, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer unpacked.Close()
	for decoder := json.NewDecoder(unpacked); decoder.More(); {
		var line struct {
			Metric     map[string]string
			Values     []any
			Timestamps []int64
		}
		if err := decoder.Decode(&line); err != nil {
			return nil, fmt.Errorf("read the recording %s: %w", name, err)
		}
		s := Series{Labels: labels.FromMap(line.Metric), Times: line.Timestamps}
		for _, v := range line.Values {
			s.Values = append(s.Values, sampleValue(v))
		}
		all = append(all, s)
	}
	return all, nil
}

// sampleValue converts a JSON value that varve export has written. null is a stale marker. The only string in the
// recordings is "NaN".
func sampleValue(v any) float64 {
	switch v := v.(type) {
	case float64:
		return v
	case nil:
		return math.Float64frombits(value.StaleNaN)
	}
	return math.NaN()
}
