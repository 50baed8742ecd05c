package recorded

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

func TestCopiesKeepTheirLengthAndPoints(t *testing.T) {
	end := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, recording := range append(Protocols(), Hosts, Services) {
		requests := Load(t, end, recording)
		last := requests[len(requests)-1]
		copied := NewRequest("", last.Format, last.Renamed(37).Body)
		if copied.At.UnixMilli() != end.UnixMilli() || copied.Span != last.Span || copied.Points != last.Points {
			t.Errorf("%s: %d points of %d, over %v until %v", recording, copied.Points, last.Points, copied.Span, copied.At)
		}
		if len(copied.Body) != len(last.Body) || bytes.Equal(copied.Body, last.Renamed(38).Body) {
			t.Errorf("%s: a copy has another length, or equals the next", recording)
		}
	}
}

func TestPrometheusReadsACopy(t *testing.T) {
	end := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	requests := Load(t, end, VMAgent)
	last := requests[len(requests)-1].Renamed(37)
	var request prompb.WriteRequest
	if err := request.Unmarshal(last.Body); err != nil || len(request.Timeseries) != last.Points {
		t.Fatalf("%d series for %d points: %v", len(request.Timeseries), last.Points, err)
	}
	for _, s := range request.Timeseries {
		if !strings.Contains(s.String(), `"011-`) || end.Sub(time.UnixMilli(s.Samples[0].Timestamp)) > time.Minute {
			t.Fatalf("got %v", s)
		}
	}
}

func TestVariedCountersRiseThroughAllLaps(t *testing.T) {
	requests := Load(t, time.Now(), CollectorGRPC)
	variation := NewVariation(requests)
	last := map[string]float64{}
	distinct := map[float64]bool{}
	for lap := range 3 {
		for i, request := range requests {
			body := request.Renamed(0).Body
			variation.Apply(body, i, lap)
			visitNumbers(body, func(name string, encoded []byte, _ bool) {
				if !strings.Contains(name, "system.uptime") {
					return
				}
				value := math.Float64frombits(binary.LittleEndian.Uint64(encoded))
				if value < last[name] {
					t.Errorf("lap %d: %v after %v", lap, value, last[name])
				}
				last[name] = value
				distinct[value] = true
			})
		}
	}
	if len(distinct) <= 2*len(requests) {
		t.Errorf("only %d values", len(distinct))
	}
}
