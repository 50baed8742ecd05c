package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series"
)

// spaceScript gives the status and the reply by the time since its start.
type spaceScript struct {
	began time.Time
	reply func(time.Duration) (int, headroom)
}

func (s spaceScript) RoundTrip(*http.Request) (*http.Response, error) {
	status, h := s.reply(time.Since(s.began))
	w := httptest.NewRecorder()
	w.WriteHeader(status)
	err := json.NewEncoder(w).Encode(map[string]any{"data": h})
	return w.Result(), err
}

func TestEachPauseEnds(t *testing.T) {
	always := func(status int, h headroom) func(time.Duration) (int, headroom) {
		return func(time.Duration) (int, headroom) { return status, h }
	}
	uploads := func(d time.Duration) (int, headroom) {
		if d >= 10*time.Minute {
			return 200, headroom{AllowedBytes: 1 << 30}
		}
		return 200, headroom{AllowedBytes: int64(d.Minutes()) << 20, Working: "uploading"}
	}
	dies := func(d time.Duration) (int, headroom) {
		if d > 0 {
			return 503, headroom{}
		}
		return 200, headroom{}
	}
	full := always(200, headroom{Obstacle: "the archive is unreachable"})
	for name, c := range map[string]struct {
		reply                  func(time.Duration) (int, headroom)
		byDays, small, current bool
		paused                 time.Duration
		shows, fails           string
	}{
		"enough space":          {reply: always(200, headroom{AllowedBytes: 1 << 30})},
		"a closed route":        {reply: always(403, headroom{})},
		"a missing route":       {reply: always(404, headroom{})},
		"a broken proxy":        {reply: always(502, headroom{})},
		"a small import":        {reply: full, small: true},
		"current samples":       {reply: full, current: true},
		"a file":                {reply: uploads, paused: 10 * time.Minute, shows: "waiting for disk space (9m59s): uploading"},
		"a source of days":      {reply: uploads, byDays: true, paused: time.Minute},
		"an unreachable bucket": {reply: full, paused: idleMax, shows: "unreachable", fails: "server's disk: the archive is unreachable"},
		"a server that dies":    {reply: dies, paused: idleMax, fails: "503"},
		"work without end":      {reply: always(200, headroom{Working: "compacting"}), paused: stallMax + fitEvery, fails: "still compacting"},
	} {
		bubble.Test(t, func(t *testing.T) {
			r := &run{counts: newCounts("", ""), target: &Target{HTTP: &http.Client{Transport: spaceScript{time.Now(), c.reply}}}}
			r.progress = newProgress(nil, time.Now, nil, r.counts)
			var line string
			r.target.Sleep = func(ctx context.Context, d time.Duration) error {
				line = r.progress.line()
				return sleep(ctx, d)
			}
			at, samples := time.Now().Add(-24*time.Hour), 50_000
			if c.current {
				at = time.Now()
			}
			if c.small {
				samples = 40_000
			}
			var b series.Batch
			b.AddSeries(labels.FromStrings("__name__", "a"))
			for i := range int64(samples) {
				b.AddSample(at.UnixMilli()+i, 0, 1)
			}
			err := newPacer(r).admit(t.Context(), &b, c.byDays)
			if (err != nil) != (c.fails != "") || !strings.Contains(fmt.Sprint(err), c.fails) {
				t.Errorf("%s: %v, want %q", name, err, c.fails)
			}
			if paused := r.counts.report().Paused; paused != c.paused || !strings.Contains(line, c.shows) {
				t.Errorf("%s: paused for %s with %q, want %s with %q", name, paused, line, c.paused, c.shows)
			}
		})
	}
}
