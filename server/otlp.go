package server

import (
	"strings"
	"sync/atomic"

	"github.com/prometheus/otlptranslator"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/server/config"
)

// otlpOptions returns options that follow the node's reloads.
func otlpOptions(n *Node, c config.OTLP) otlp.Options {
	type derived struct {
		from    *config.Config
		options otlp.Options
	}
	var last atomic.Pointer[derived]
	o := otlp.Options{Current: func() *otlp.Options {
		inForce, d := n.config.Load(), last.Load()
		if d == nil || d.from != inForce {
			d = &derived{inForce, otlpTranslation(inForce)}
			last.Store(d)
		}
		return &d.options
	}}
	if c.ConvertDeltas {
		o.Deltas = otlp.NewDeltas(otlp.DeltaOptions{Now: n.options.Now, Pool: n.resources.Pool})
	}
	return o
}

func otlpTranslation(all *config.Config) otlp.Options {
	c := all.OTLP
	o := otlp.Options{
		Strategy:    otlptranslator.TranslationStrategyOption(c.Strategy),
		ScopeLabels: c.ScopeLabels, CustomBuckets: c.CustomBuckets, PromoteAll: c.Promote == "*", Ignore: attributeNames(c.Ignore),
		KeepLeadingUnderscore: !c.SanitizeUnderscore, CollapseUnderscores: !c.PreserveUnderscores,
		KeepIdentifying: c.KeepIdentifying, TargetInfoInterval: all.Query.LookbackDelta / 2,
	}
	if !o.PromoteAll {
		o.Promote = attributeNames(c.Promote)
	}
	return o
}

func attributeNames(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}
