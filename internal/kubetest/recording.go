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

//go:embed testdata
var files embed.FS

// The recordings. Each was scraped every 30 seconds on 2027-01-04, and the times are UTC.
const (
	// Scenarios has 16 workloads that fail from 14:20:30, and 12 that change without a fault.
	Scenarios = "scenarios"
	// Outages begins at 15:20:48. A node stops its heartbeats, a volume fills, and more kinds of workloads fail or only look so.
	// That node is an object without a kubelet, whose status a script has kept fresh. It returns after 7.5 minutes.
	// The volume gets room after 8 minutes, and kube-state-metrics is away from minute 12 to 17.5.
	Outages = "outages"
	// Incident has all jobs of a cluster. At 13:52, a rollout of shop/web begins to exceed its memory limit.
	Incident = "incident"
)

// Series is a recorded series, with its stale markers. Times are in milliseconds.
type Series struct {
	Labels labels.Labels
	Times  []int64
	Values []float64
}

// Recording reads a recording.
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

// sampleValue reads a value of varve export. The only text in the recordings is NaN.
func sampleValue(v any) float64 {
	switch v := v.(type) {
	case float64:
		return v
	case nil:
		return math.Float64frombits(value.StaleNaN)
	}
	return math.NaN()
}
