package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestOTLPOptions(t *testing.T) {
	for _, c := range []struct {
		flags                            string
		asPrometheus                     bool
		promote                          []string
		all, separates, commands, deltas bool
	}{
		{separates: true, deltas: true},
		{flags: "--otlp.promote-resource-attributes=service.version,k8s.pod.name,", promote: []string{"service.version", "k8s.pod.name"}, deltas: true},
		{flags: "--otlp.promote-resource-attributes=a --otlp.separate-resources", promote: []string{"a"}, separates: true, deltas: true},
		{flags: "--otlp.promote-resource-attributes=* --otlp.native-deltas", all: true, deltas: true},
		{flags: "--otlp.separate-resources=false --otlp.convert-deltas=false"},
		{asPrometheus: true, commands: true},
		{asPrometheus: true, flags: "--otlp.separate-resources --otlp.convert-deltas", separates: true, deltas: true},
	} {
		all, err := config.Load(config.Sources{Args: strings.Fields(c.flags)})
		if err != nil {
			t.Fatal(err)
		}
		o := otlpTranslation(&all, c.asPrometheus)
		got := [...]bool{o.PromoteAll, o.SeparateResources, o.KeepCommandLines, all.OTLP.AcceptsDeltas(c.asPrometheus)}
		if !slices.Equal(o.Promote, c.promote) || got != [...]bool{c.all, c.separates, c.commands, c.deltas} {
			t.Errorf("%+v: got %v and %v", c, o.Promote, got)
		}
	}
}
