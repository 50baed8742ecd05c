package scrape

import (
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
)

// jitterMax is how late a scrape may begin and still get the timestamp at which it was
// due. Even timestamps compress better.
const jitterMax = 2 * time.Millisecond

// loop scrapes one target with one configuration, on a goroutine of its own.
type loop struct {
	job      *scrapeJob
	scraper  *Scraper
	metrics  *targetMetrics
	target   *scrape.Target
	interval time.Duration
	fetcher  *fetcher
	cache    *cache
	claim    claim
	// sampleLimit is not the cache's: a reload that changes it keeps the cache.
	sampleLimit int

	stop    chan struct{} // closed to end the loop
	stopped chan struct{} // closed after its last scrape
	// succeeded says that another loop goes on with the cache, so the series do not end.
	succeeded atomic.Bool
	// moved says that the target has fallen to another shard, which does not know its series.
	moved atomic.Bool
}

func newLoop(j *scrapeJob, target *scrape.Target, kept *cache) *loop {
	duration := func(label string) time.Duration {
		d, _ := model.ParseDuration(target.GetValue(label)) // PopulateLabels has checked it
		return time.Duration(d)
	}
	l := &loop{
		job: j, scraper: j.session.scraper, metrics: j.session.metrics, target: target, cache: kept,
		interval:    duration(model.ScrapeIntervalLabel),
		fetcher:     newFetcher(j.settings, target, duration(model.ScrapeTimeoutLabel), j.session.scraper.options.UserAgent),
		sampleLimit: int(j.settings.config.SampleLimit),
		stop:        make(chan struct{}), stopped: make(chan struct{}),
	}
	if kept == nil {
		l.cache = &cache{target: target, config: j.settings.config, label: j.session.scraper.options.Label}
		if j.session.scraper.options.Features.SynthesizeStarts {
			l.cache.origins = map[uint64]*origin{}
		}
		target.SetMetadataStore(&l.cache.families)
	}
	l.claim = claim{room: l.scraper.memory.room, cache: l.cache}
	return l
}

// free gives back the memory of a loop that has ended, unless another one goes on with its cache.
func (l *loop) free() {
	if !l.succeeded.Load() {
		l.scraper.newest.releaseUnseen(l.cache.entries)
		l.cache.resize(l.claim.room, footprint{})
		l.cache.entries = nil // The target refers to the cache.
		l.cache.labels = packedLabels{}
	}
}

// run scrapes until the loop is stopped, and then ends the target's series. The target's key decides
// when in each interval it scrapes.
func (l *loop) run(key uint64) {
	phase := key ^ l.job.seed
	wait := l.interval - time.Duration(time.Now().UnixNano())%l.interval + time.Duration(phase%uint64(l.interval))
	if wait > l.interval {
		wait -= l.interval
	}
	due := time.Now().Add(wait)
	select {
	case <-time.After(wait):
	case <-l.stop:
		close(l.stopped)
		leaves := l.moved.Load() || l.job.retired.Load()
		if leaves && l.cache.scrapes > 0 { // A reload has handed it the series of another loop.
			l.endSeries(time.After(time.Until(due)), time.After(time.Until(due)+l.interval), key)
		}
		return
	}
	ticker := time.NewTicker(l.interval)
	defer ticker.Stop()
	l.scraper.loops.Add(1)
	l.scrapeAtTicks(ticker)
	l.scraper.loops.Add(-1)
	close(l.stopped)
	if !l.succeeded.Load() {
		l.endSeries(ticker.C, ticker.C, key)
	}
}

func (l *loop) scrapeAtTicks(ticker *time.Ticker) {
	name := l.interval.String()
	summary, histogram := l.metrics.intervalSeconds, l.metrics.intervalHistogram
	first := time.Now().Round(0) // the wall clock, as timestamps are
	for last := (time.Time{}); ; {
		now := time.Now()
		if !last.IsZero() {
			summary.WithLabelValues(name).Observe(now.Sub(last).Seconds())
			histogram.WithLabelValues(name).Observe(now.Sub(last).Seconds())
		}
		last = now
		at := now.Round(0)
		if at.Before(first) {
			first = at // the clock was set back
		}
		if late := at.Sub(first) % l.interval; late <= min(l.interval/100, jitterMax) {
			at = at.Add(-late)
		}
		l.scrape(at)
		select {
		case <-l.stop:
		case <-ticker.C:
		}
		select {
		case <-l.stop: // it counts more than a tick that is due too
			return
		default:
		}
	}
}

// scrape fetches a page and stores it with the report. A scrape that fails stores the
// report and stale markers.
func (l *loop) scrape(at time.Time) {
	began := time.Now()
	defer l.claim.end()
	body, contentType, err := l.fetch()
	at = at.Add(l.claim.delay)
	p := l.newPass(at.UnixMilli())
	if len(body) > 0 {
		err = p.takePage(body, contentType)
	}
	if l.claim.failed {
		p.abandon()
	}
	l.claim.recycle(body)
	whole := len(body) > 0 && err == nil
	if !whole {
		p.takeNothing()
	}
	size, up := float64(len(body)), 1.0
	if err != nil {
		up = 0
		l.job.log.Debug("scrape failed", "target", l.target, "err", err)
	}
	if errors.Is(err, errBodyLimit) || l.claim.failed {
		size = -1
	}
	took := time.Since(began)
	l.target.Report(at, took, err)
	p.finish(whole, [...]float64{
		up, took.Seconds(), float64(p.scraped), float64(p.kept), float64(p.added),
		l.fetcher.timeout.Seconds(), float64(l.sampleLimit), size,
	})
	if l.scraper.options.Features.extraMetrics(l.cache.config) {
		l.metrics.scrapeSeconds.Observe(time.Since(began).Seconds())
	}
}

func (l *loop) fetch() (body []byte, contentType string, err error) {
	if over := l.job.overLimit.Load(); over != nil {
		return nil, "", *over
	}
	body, contentType, err = l.fetcher.fetch(l.job.ctx, &l.claim)
	if err == nil {
		return body, contentType, nil
	}
	if errors.Is(err, errBodyLimit) {
		l.metrics.overBodyLimit.Inc()
	}
	if file := l.job.failureLog.Load(); file != nil {
		slog.New(file).Error(err.Error(), "job_name", l.job.name, "target", l.target.String())
	}
	return nil, "", err
}

// endSeries writes stale markers for the time of the first scrape that did not happen. It waits
// for more than another interval: if the target comes back meanwhile, they are refused as late.
// The channels tell when that scrape and the next one are due.
func (l *loop) endSeries(first, second <-chan time.Time, key uint64) {
	comes := func(c <-chan time.Time) bool {
		return sleep.On(l.job.ctx, c)
	}
	if !comes(first) {
		return
	}
	at := time.Now()
	rest := l.interval / 10
	if l.moved.Load() {
		rest = l.interval / 2 // between two scrapes of the other shard
	}
	if !comes(second) || !comes(time.After(rest)) {
		return
	}
	if l.moved.Load() {
		scraped := l.awaitNextShard(at, key)
		if l.job.ctx.Err() != nil {
			return
		}
		if l.job.hasTarget(key) {
			l.endMovedSeries(at, scraped)
			return
		}
	}
	defer l.claim.end()
	p := l.newPass(at.UnixMilli())
	p.takeNothing()
	var markers [len(reports)]float64
	for i := range markers {
		markers[i] = math.Float64frombits(value.StaleNaN)
	}
	p.finish(false, markers)
}

// reports are the series that Prometheus writes about each scrape, with its descriptions.
// Those from usualReports on need extra_scrape_metrics.
var reports = [...]struct{ name, unit, help string }{
	{"up", "targets", "Health of the scrape target. 1 means the target is healthy, 0 if the scrape failed."},
	{"scrape_duration_seconds", "seconds", "Duration of the last scrape in seconds."},
	{"scrape_samples_scraped", "samples", "Number of samples last scraped."},
	{"scrape_samples_post_metric_relabeling", "samples", "Number of samples remaining after metric relabeling was applied."},
	{"scrape_series_added", "series", "Number of series in the last scrape."},
	{"scrape_timeout_seconds", "seconds", "The configured scrape timeout for a target."},
	{"scrape_sample_limit", "samples", "The configured sample limit for a target. Returns zero if there is no limit configured."},
	{"scrape_body_size_bytes", "bytes", "The uncompressed size of the last scrape response, if successful. " +
		"Scrapes failing because body_size_limit is exceeded report -1, other scrape failures report 0."},
}

const usualReports = 5

// report adds the values of reports to the transaction.
func (p *pass) report(values [len(reports)]float64) error {
	c, count := p.cache, usualReports
	if p.loop.scraper.options.Features.extraMetrics(c.config) {
		count = len(reports)
	}
	for i, r := range reports[:count] {
		known := &c.reports[i]
		if known.labels.IsEmpty() {
			known.labels = c.withLabel(reportLabels(r.name, c.target))
		}
		opts := storage.AOptions{RejectOutOfOrder: true}
		if !p.repeated {
			opts.MetricFamilyName = r.name
			opts.Metadata = metadata.Metadata{Type: model.MetricTypeGauge, Unit: r.unit, Help: r.help}
		}
		ref, err := p.to.Append(known.ref, known.labels, 0, p.at, values[i], nil, nil, opts)
		if err == nil {
			known.ref = ref
		} else if !isLate(err) { // which is usual where a target went away and came back
			return err
		}
	}
	return nil
}

func reportLabels(name string, target *scrape.Target) labels.Labels {
	b := labels.NewBuilder(labels.FromStrings(series.MetricName, name))
	target.LabelsRange(func(l labels.Label) {
		b.Del(model.ExportedLabelPrefix + l.Name) // as in Prometheus, where job displaces a target's exported_job
		b.Set(l.Name, l.Value)
	})
	return b.Labels()
}

func isLate(err error) bool {
	return errors.Is(err, storage.ErrOutOfOrderSample) || errors.Is(err, storage.ErrDuplicateSampleForTimestamp)
}
