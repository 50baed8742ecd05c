package server

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/ingest/zeros"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
)

// newRelabeler stands between all doors and the storage.
func newRelabeler(b *base, to appender, stored *sampleReads) *relabel.Relabeler {
	n, c := b.node, b.config
	cacheBytes := relabel.CacheBytesFor(int64(n.resources.Memory))
	var next relabel.Appender = to
	if c.Ingest.StartZeros {
		next = zeros.New(next, stored.readRecovered, cacheBytes, n.log)
	}
	return relabel.New(next, c.Scrape.Relabel, relabel.Options{
		LabelRules: labelRules(c), Registerer: n.registry,
		Read: stored.run, Lookback: c.Query.LookbackDelta, Now: n.options.Now, Log: n.log,
		CacheBytes: cacheBytes,
	})
}

// readRecovered reads for a write, which may arrive while the log is still replayed.
func (r *sampleReads) readRecovered(ctx context.Context, id series.TenantID, f func(storage.Queryable) error) error {
	if id == tenant.None { // The write will be refused.
		return nil
	}
	if err := r.db.Recovered(ctx); err != nil {
		return err
	}
	return r.run(ctx, id, f)
}

func newScraper(b *base, to *relabel.Relabeler, unchanged appender, stored *sampleReads) *scrape.Scraper {
	n := b.node
	o := scrape.Options{
		LabelRules: labelRules(b.config), Label: b.regionLabel(), Stored: to.Stored,
		Log: n.log, Registerer: n.registry, Group: b.group, Recovered: b.db.Recovered, HTTP: n.options.clientOptions(),
		Refused: n.access.Refused.Scraped, Pool: n.resources.Pool, Memory: b.memory.Use("scrapes").Lasting(),
		Features: scrape.Features{
			StartTimestamps:   b.config.Scrape.StartTimestamps,
			TypeAndUnitLabels: b.config.Ingest.TypeAndUnitLabels, SynthesizeStarts: b.config.Scrape.SynthesizeStarts,
			ExtraMetrics: b.config.Scrape.ExtraMetrics, PreferProtobuf: b.config.Scrape.PreferProtobuf,
		},
		Yielding: b.config.Monitors.Yielding(),
		// Targets and firewalls recognize a scrape by the first name.
		UserAgent: "Prometheus/" + api.PrometheusVersion + " Varve/" + n.options.Build.Version,
		Marks: func() scrape.Appender {
			if rules := n.Config().Rules; rules.HostAlerts || rules.ServiceAlerts {
				return unchanged
			}
			return nil
		},
		Numbers: func() scrape.Numbers {
			numbers, _ := b.db.Recognize(series.DefaultTenant).(scrape.Numbers)
			return numbers
		},
	}
	if b.common != nil {
		o.Working = b.common.working
		o.Shard = b.common.Shards().Shard()
		o.Lookback = b.config.Query.LookbackDelta
	}
	if b.common != nil || n.options.Network != (wire.TCP{}) { // a test's network has no names
		o.Host = cmp.Or(n.options.ScrapeHost, "varve")
	}
	return scrape.New(to, stored.queryable(series.DefaultTenant), b.config.Scrape.Jobs, o)
}

func labelRules(c config.Config) series.LabelRules {
	return series.LabelRules{
		LabelsMax: c.Ingest.LabelsMax, NameBytesMax: c.Ingest.LabelNameBytesMax, ValueBytesMax: c.Ingest.LabelValueBytesMax,
		BytesMax: c.Ingest.LabelsBytesMax,
	}
}

// scrapeApplyMax bounds how long a reload waits for the one before it.
const scrapeApplyMax = time.Minute

// applyScraping takes over the sections of the file that scraping and
// relabelling read.
func applyScraping(c config.Config, relabeler *relabel.Relabeler, scraper *scrape.Scraper) error {
	if relabeler.SetRules(c.Scrape.Relabel) {
		scraper.StoredChanged()
	}
	ctx, cancel := context.WithTimeout(context.Background(), scrapeApplyMax)
	defer cancel()
	return scraper.Apply(ctx, c.Scrape.Jobs)
}

// scraping shows the scraper to the API.
type scraping struct {
	*scrape.Scraper
	host string // by which a browser elsewhere reaches this machine
}

func newScraping(s *scrape.Scraper) scraping {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	return scraping{s, host}
}

// Active implements api.Scraping.
func (s scraping) Active() []api.Target { return s.targets(s.Scraper.Active()) }

// Dropped implements api.Scraping.
func (s scraping) Dropped() ([]api.Target, map[string]int) {
	list, counts := s.Scraper.Dropped()
	return s.targets(list), counts
}

// Jobs implements api.Scraping.
func (s scraping) Jobs() (all []api.Job) {
	for _, job := range s.Scraper.Jobs() {
		all = append(all, api.Job(job))
	}
	return all
}

func (s scraping) targets(list []scrape.Target) []api.Target {
	out := make([]api.Target, len(list))
	for i, t := range list {
		out[i] = api.Target{
			Pool: t.Pool, Discovered: t.Discovered, Labels: t.Labels, URL: t.URL, GlobalURL: s.global(t.URL),
			Health: t.Health, LastError: t.LastError, LacksMemory: t.LacksMemory, LastScrape: t.LastScrape, Took: t.Took,
			Interval: t.Interval, Timeout: t.Timeout, Families: t.Families,
			RefusedSamples: t.Refused.Samples, LastRefused: t.Refused.Last, LastRefusedAt: t.Refused.At,
		}
	}
	return out
}

// global puts this machine's name where a URL says localhost.
func (s scraping) global(text string) string {
	u, err := url.Parse(text)
	if err != nil || !slices.Contains([]string{"127.0.0.1", "localhost", "::1"}, u.Hostname()) {
		return text
	}
	port := u.Port()
	if u.Host = s.host; port != "" {
		u.Host = net.JoinHostPort(s.host, port)
	}
	return u.String()
}
