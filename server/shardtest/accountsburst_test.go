package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// This file has the story in which the series of one metric explode under a small memory limit.

var burstStep = storyMove{name: "a burst of new series", do: (*story).burst}

func playBurst(t *testing.T, s *story) {
	l := layout{shards: oneOf(s.random, nil, nil, []int{1}), options: cacheAll}
	l.flags = []string{"--storage.memory=64MiB", "--storage.memory-limit=64MiB"}
	withFleet(t, s.ruled(t, l, storyRules+steadyRules), func(f *fleet) {
		defer s.open(f)()
		s.playSteadily(burstStep, storyMove{name: "a kill after a burst", do: func(s *story) { s.crashHome(s.kill) }})
	})
}

// burst sends series with long labels until the node blames their metric. The node has to take all other samples meanwhile.
func (s *story) burst() {
	const roundsMax, seriesPerRound, labelBytes = 40, 1000, 1500
	first := len(s.books.entries)
	for round := 0; !strings.Contains(s.findings(1), "exploding_total"); round++ {
		if round == roundsMax {
			s.t.Fatalf("WRONG: the status names no culprit: %s", s.findings(1))
		}
		var batch series.Batch
		for n := range seriesPerRound {
			path := fmt.Sprintf("/%d/%0*d", round, labelBytes, n)
			batch.AddSeries(labels.FromStrings("__name__", "exploding_total", "job", "api", "path", path))
			batch.AddSample(time.Now().UnixMilli(), 0, 1)
		}
		if r := s.writeBatch(1, &batch); r.code != http.StatusNoContent {
			s.note("the burst gets %s", r)
		}
		s.live(storyRound)
	}
	for _, b := range s.books.entries[first:] {
		if b.excuse != "" {
			s.t.Fatalf("WRONG: the burst has cost the %s: %s", b.id(), b.excuse)
		}
	}
}
