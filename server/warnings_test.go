package server

import (
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestWhatHasNoEffectGetsAWarning(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		c.Scrape.Forward.Agent = true
		c.Rules.EnableAPI = false
	})
	n.get("/api/v1/status/forward").want(t, "an agent", 200, `"warnings":["the agent has no remote_write`)
	n.get("/api/v1/targets?extra_label=a=b").want(t, "targets", 200, `"warnings":["the parameter extra_label is ignored`)
	n.get("/api/v1/status/tsdb?extra_filters[]=up").want(t, "statistics", 200, `"warnings":["the parameter extra_filters[] is ignored`)
}
