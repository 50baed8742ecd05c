package demo

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

// store stands for the server. It keeps the timestamps of one series, and counts the stale markers of a firing alert.
type store struct {
	timestamps  []int64
	staleAlerts int
	status      int
}

func (s *store) RoundTrip(r *http.Request) (*http.Response, error) {
	for lines := json.NewDecoder(r.Body); r.URL.Path == "/api/v1/import" && lines.More(); {
		var line struct {
			Metric             map[string]string
			Values, Timestamps json.RawMessage
		}
		if err := lines.Decode(&line); err != nil {
			return nil, err
		}
		if line.Metric["alertstate"] == "firing" {
			s.staleAlerts += strings.Count(string(line.Values), "null")
		}
		if line.Metric["__name__"] == "pg_up" {
			var timestamps []int64
			if err := json.Unmarshal(line.Timestamps, &timestamps); err != nil {
				return nil, err
			}
			s.timestamps = append(s.timestamps, timestamps...)
		}
	}
	response := httptest.NewRecorder()
	response.WriteHeader(s.status)
	return response.Result(), nil
}

func TestTheFeedKeepsWriting(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &store{status: http.StatusNoContent}
		feed := Feed{URL: "http://demo.invalid", Client: &http.Client{Transport: s}, Now: time.Now, Random: rand.New(rand.NewPCG(1, 1))}
		runFor := func(d time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			return feed.Run(ctx)
		}
		expect := func(what string, err error, samples int) {
			t.Helper()
			if err != nil || len(s.timestamps) != samples || s.staleAlerts > 0 {
				t.Fatalf("%s: %d samples, want %d; %d stale alerts: %v", what, len(s.timestamps), samples, s.staleAlerts, err)
			}
			if age := time.Since(time.UnixMilli(s.timestamps[samples-1])); age < 0 || age > interval {
				t.Errorf("%s: the last sample is %v old", what, age)
			}
			s.timestamps = nil
		}
		const inHistory = int(history/interval) + 1
		expect("the history", feed.Fill(t.Context()), inHistory)
		expect("the first minute", runFor(65*time.Second), 4)
		time.Sleep(30 * day)
		expect("after a laptop's sleep", runFor(5*time.Second), inHistory)

		s.status = http.StatusServiceUnavailable
		if err := runFor(time.Minute); err == nil || !strings.Contains(err.Error(), "503") {
			t.Errorf("a refused write: %v", err)
		}
	})
}
