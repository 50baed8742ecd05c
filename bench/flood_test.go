package bench

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestFloodHasANewPathInEverySample(t *testing.T) {
	paths := map[string]bool{}
	for _, p := range []Protocol{RemoteWrite1, RemoteWrite2} {
		sources, err := NewFlood(FloodOptions{
			Series: 1000, Seed: uint64(p), Protocol: p, SamplesPerRequest: 300, Connections: 2,
			Start: time.UnixMilli(testStart), Span: 1000 * time.Second,
		})
		if err != nil {
			t.Fatal(err)
		}
		for request := 0; ; request++ {
			body, ok := sources[request%2].Next(t.Context())
			if !ok {
				break
			}
			for i, s := range decode(t, p, body.Bytes) {
				path := FloodPath(uint64(p), 300*request+i)
				paths[path] = true
				if len(path) != 98 || !strings.Contains(s.series, "{path "+path+"}") || strings.Count(s.series, "{") != 20 {
					t.Fatalf("got %s, want 20 labels with the path %s", s.series, path)
				}
				if s.time != testStart+300_000*int64(request) || s.value != 1 {
					t.Fatalf("request %d has %v at %d", request, s.value, s.time)
				}
			}
		}
	}
	if len(paths) != 2000 {
		t.Errorf("two floods of 1000 have %d paths", len(paths))
	}
}

func TestOverloadRetriesAndCountsPartialRefusals(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1, 2, 3:
			http.Error(w, "no room", http.StatusServiceUnavailable)
		case 4:
			http.Error(w, "refused 30 samples (too_many_series_of_metric): why; refused 1 sample (too_old): why", http.StatusBadRequest)
		case 5:
			http.Error(w, "unreadable", http.StatusBadRequest)
		}
	}))
	defer server.Close()
	sources, err := NewFlood(FloodOptions{Series: 300, Protocol: RemoteWrite1, SamplesPerRequest: 100, Connections: 1})
	if err != nil {
		t.Fatal(err)
	}
	r, err := Ingest(t.Context(), sources, IngestOptions{URL: server.URL, Retries: 1, Overload: true})
	if !errors.Is(err, ErrNotAcknowledged) || r.Samples != 169 || r.Refused != 131 || r.Failed != 131 {
		t.Errorf("got %+v, %v", r, err)
	}
}
