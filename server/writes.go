package server

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/ingest/self"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/writers"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
)

// writing is the way of samples into the store: from a handler or the scraper, through HA pairs and relabelling, to the appender.
type writing struct {
	appender  appender // Everything in the node stores samples through it.
	relabeler *relabel.Relabeler
	scraper   *scrape.Scraper
	pairs     pairing
	handler   *ingest.Handler
}

func newWriting(b *base, stored *sampleReads, keeper *gaps.Keeper) *writing {
	b.db.KeepLive(b.known.LimitsSeriesOf)
	to := appender{db: b.db, known: b.known, router: newRouter(b)}
	relabeler := newRelabeler(b, to, stored)
	scraper := newScraper(b, relabeler, to, stored)
	pairs := newPairing(b, to, relabeler, stored, keeper)
	options := ingestOptions(b, pairs)
	acceptOTLP(&options, b, relabeler, stored, pairs.appender.clock)
	handler := ingest.New(pairs.appender, options)
	handler.ChangedBy = b.labelChangedBy
	handler.TenantName = func(ctx *fasthttp.RequestCtx) string { return front.ForwardedCaller(ctx).Tenant }
	handler.Stores = func(ls series.Labels) bool {
		_, kept := relabeler.Stored(ls)
		return kept
	}
	handler.SeveralWriters = func(tenant string, s writers.Sighting) {
		s.At = min(s.At, b.node.options.Now().UnixMilli()) // A sender's wrong clock must not prolong the finding.
		b.node.falseResets.NoteWriters(tenant, s)
	}
	return &writing{to, relabeler, scraper, pairs, handler}
}

func ingestOptions(b *base, pairs pairing) ingest.Options {
	n := b.node
	c := b.config
	o := ingest.Options{
		BodyBytesMax: int(c.Ingest.BodyBytesMax), DecodedBytesMax: int(c.Ingest.DecodedBytesMax), LineBytesMax: int(c.Ingest.LineBytesMax),
		WaitingMax: c.Ingest.WaitingMax, WaitMax: c.Ingest.WaitMax, RetryAfter: front.RetryAfter,
		Memory: b.memory, LabelRules: labelRules(c),
		Logger: n.log, Registerer: n.registry, Now: n.options.Now, Tenant: n.access.Writer, Recognize: recognition(b),
		Forward: pairs.take, Node: ingest.NodeMemory{Bytes: int64(n.resources.Memory), Pool: n.resources.Pool},
	}
	if !c.Ingest.InFlightBytesMax.Auto {
		o.InFlightBytesMax = int64(c.Ingest.InFlightBytesMax.Bytes)
	}
	return o
}

// lastWritesMax bounds what a stopping node still writes about itself.
const lastWritesMax = 5 * time.Second

func selfScrapePart(b *base, to appender) part.Part {
	n := b.node
	s := &self.Scraper{
		Gatherer: n.registry, Appender: to, Instance: b.instance(), Label: b.regionLabel(),
		Every: b.config.SelfScrape.Interval, Now: n.options.Now, Log: n.log, Scrapes: n.metrics.scrapes, Failures: n.metrics.failures,
	}
	run := func(ctx context.Context) error {
		n.Member().AwaitServing(ctx) // A member has no leader yet, so its first scrape would fail.
		return s.Run(ctx)
	}
	p := part.Part{Name: "self-scrape", EarlyJobs: []part.Job{{Name: "self-scrape", Run: b.regions.sources.Job(run, nil)}}}
	if b.common != nil {
		s.Appender = sending{s.Appender, b.common}
		return p // A member writes no stale markers, since its logs end with the jobs.
	}
	p.Close = part.Infallible(func() {
		ctx, cancel := context.WithTimeout(context.Background(), lastWritesMax)
		defer cancel()
		if err := s.End(ctx, n.options.Now()); err != nil {
			n.log.Warn("last writes failed", "err", err)
		}
	})
	p.EarlyJobs[0].Run = b.regions.sources.Job(s.Run, p.Close) // A second call writes nothing.
	return p
}

// unlessOfRules relabels all requests except backfills, because the results of running rules are not relabelled either.
type unlessOfRules struct {
	relabeler *relabel.Relabeler
	direct    appender
}

// Append implements ingest.Appender. Any sender can claim to be a backfill, so only an admin gets past the operator's rules.
func (u unlessOfRules) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	q, ok := ctx.(*fasthttp.RequestCtx)
	isImport := ingest.SourceOf(ctx)&series.History != 0 // The parts of an HA pair's request must not read its headers at once.
	if !ok || !u.relabeler.HasRules() || !isImport || string(q.Request.Header.Peek(remotewrite.HeaderImport)) != "rules" {
		return u.relabeler.Append(ctx, id, b)
	}
	if c := front.CallerOf(ctx); c == nil || !c.Identity.May(auth.Admin) {
		for row := range b.Rows {
			if stored, _ := u.relabeler.Stored(b.Labels(row)); !bytes.Equal(stored, b.Labels(row)) {
				return series.Outcome{}, fmt.Errorf("%w: write_relabel_configs would drop or change %s, "+
					"and storing it as it is needs the scope admin", ingest.ErrDenied, b.Labels(row))
			}
		}
	}
	return u.direct.Append(ctx, id, b)
}
