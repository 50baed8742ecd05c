package server

import (
	"slices"
	"testing"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/server/config"
)

func TestOTLPOptions(t *testing.T) {
	n := &Node{}
	for _, c := range []struct {
		config  config.OTLP
		promote []string
		all     bool
		deltas  bool
	}{
		{config.OTLP{}, nil, false, false},
		{config.OTLP{Promote: "service.version, k8s.pod.name,"}, []string{"service.version", "k8s.pod.name"}, false, false},
		{config.OTLP{Promote: "*", ConvertDeltas: true}, nil, true, true},
	} {
		o := otlpTranslation(&config.Config{OTLP: c.config})
		if !slices.Equal(o.Promote, c.promote) || o.PromoteAll != c.all || c.config.AcceptsDeltas() != c.deltas {
			t.Errorf("%+v: %+v", c.config, o)
		}
	}
	c := config.Defaults()
	if otlp.NewDecoder(otlpOptions(n, nil)) == nil || c.OTLP.Strategy != "UnderscoreEscapingWithSuffixes" {
		t.Errorf("defaults %+v", c.OTLP)
	}
}
