package server

import (
	"strings"
	"sync/atomic"

	"github.com/prometheus/otlptranslator"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
)

// acceptOTLP sets how OTLP becomes samples, and which node adds up its deltas.
func acceptOTLP(o *ingest.Options, b *base, relabeler *relabel.Relabeler, stored *sampleReads, clock pastClock) {
	o.OTLP = otlpOptions(b.node, otlp.Zeros{Read: stored.readRecovered, Relabel: relabeler.Stored})
	o.OTLP.Deltas = newDeltas(b, relabeler, stored, clock)
	c := b.common
	if c == nil {
		return
	}
	// One node has to see all deltas of a series.
	o.AddsDeltas = func() bool { return c.InFirstShard() && c.Group(join.GroupSamples).View().Here }
	o.RelayDeltas = func(ctx *fasthttp.RequestCtx, here fasthttp.RequestHandler) {
		if c.InFirstShard() {
			c.lead(join.GroupSamples, here)(ctx)
		} else {
			c.relay.AtFirstShard(ctx)
		}
	}
}

// otlpOptions returns options that follow the node's reloads.
func otlpOptions(n *Node, zeros otlp.Zeros) otlp.Options {
	asPrometheus := n.options.Prometheus != nil
	type derived struct {
		from    *config.Config
		options otlp.Options
	}
	var last atomic.Pointer[derived]
	return otlp.Options{Current: func() *otlp.Options {
		inForce, d := n.config.Load(), last.Load()
		if d != nil && d.from == inForce {
			return &d.options
		}
		next := &derived{inForce, otlpTranslation(inForce, asPrometheus)}
		if !asPrometheus {
			own := zeros
			own.Since = n.options.Now().UnixMilli()
			own.StartsCount = inForce.Query.UseStartTimestamps
			next.options.Zeros = &own
		}
		last.CompareAndSwap(d, next) // Decoders forget what they know of resources whenever they get other options.
		return &last.Load().options
	}}
}

// newDeltas returns nil if the node refuses deltas.
func newDeltas(b *base, relabeler *relabel.Relabeler, stored *sampleReads, clock pastClock) *otlp.Deltas {
	c, asPrometheus := b.config.OTLP, b.node.options.Prometheus != nil
	if !c.AcceptsDeltas(asPrometheus) {
		return nil
	}
	return otlp.NewDeltas(otlp.DeltaOptions{
		Native: c.NativeDeltas, Bases: !asPrometheus, SeriesMax: c.DeltaSeriesMax, AheadMax: b.config.Storage.FutureBound,
		Now: b.node.options.Now, CheckClock: clock.check, Pool: b.node.resources.Pool,
		Relabel: relabeler.StoredRows, Read: stored.readRecovered, Term: func() uint64 { return b.group.View().Term },
	})
}

func otlpTranslation(all *config.Config, asPrometheus bool) otlp.Options {
	c := all.OTLP
	o := otlp.Options{
		Strategy:    otlptranslator.TranslationStrategyOption(c.Strategy),
		ScopeLabels: c.ScopeLabels, CustomBuckets: c.CustomBuckets, PromoteAll: c.Promote == "*", Ignore: attributeNames(c.Ignore),
		SeparateResources: c.Separates(asPrometheus), KeepCommandLines: asPrometheus && !c.SeparateResources,
		KeepLeadingUnderscore: !c.SanitizeUnderscore, CollapseUnderscores: !c.PreserveUnderscores,
		KeepIdentifying: c.KeepIdentifying, TargetInfoInterval: all.Query.LookbackDelta / 2,
		TypeAndUnitLabels: all.Ingest.TypeAndUnitLabels, SeparateStarts: all.Query.UseStartTimestamps || all.Ingest.StartZeros,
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
