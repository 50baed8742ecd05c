package twin

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"path/filepath"
	"sync"
	"time"

	client "github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/tsdb"
)

// prometheus is wired as cmd/prometheus wires it, with the defaults of its flags.
type prometheus struct {
	w       *twins
	outside *outside

	// Of the running process; db is nil while there is none.
	file                   string
	sockets                sockets
	db                     *tsdb.DB
	engine                 *promql.Engine
	targets, alertmanagers *discovery.Manager
	scraper                *scrape.Manager
	notifier               *notifier.Manager
	rules                  *rules.Manager
	firstScrapes           firstScrapes
	handovers              *handovers
	running                sync.WaitGroup
}

const (
	resendDelay     = time.Minute
	outageTolerance = time.Hour
)

func (p *prometheus) start() {
	w, log, registry := p.w, p.w.logger("prometheus"), client.NewRegistry()
	p.file, p.sockets = w.files.path("prometheus.yml"), newSockets(p.outside.network.Host("prometheus", "127.0.0.1"))
	options := tsdb.DefaultOptions()
	options.RetentionDuration, options.StripeSize, options.HeadChunksWriteBufferSize = 0, 64, 64<<10
	var err error
	p.db, err = tsdb.Open("prometheus", log, nil, options, nil)
	w.must(err)
	p.db.DisableCompactions() // blocks of days would take most of the test's time

	metrics, err := discovery.CreateAndRegisterSDMetrics(registry)
	w.must(err)
	p.targets = discovery.NewManager(p.sockets.alive, log, registry, metrics, discovery.Name("scrape"), discovery.Updatert(time.Second))
	p.alertmanagers = discovery.NewManager(p.sockets.alive, log, registry, metrics, discovery.Name("notify"), discovery.Updatert(time.Second))
	p.firstScrapes = newFirstScrapes(p.db)
	p.handovers = &handovers{w: w, to: p.firstScrapes, alive: p.sockets.alive}
	p.scraper, err = scrape.NewManager(&scrape.Options{
		DiscoveryReloadInterval: model.Duration(time.Second),
		HTTPClientOptions:       []commonconfig.HTTPClientOption{commonconfig.WithDialContextFunc(dialer(p.sockets))},
	}, log, nil, nil, p.handovers, registry)
	w.must(err)
	sender := newClient(p.sockets)
	p.notifier = notifier.NewManager(&notifier.Options{
		QueueCapacity: 10_000, DrainOnShutdown: true,
		Do: func(ctx context.Context, _ *http.Client, r *http.Request) (*http.Response, error) {
			return sender.Do(r.WithContext(ctx))
		},
	}, model.UTF8Validation, log)
	p.engine = promql.NewEngine(promql.EngineOpts{
		Logger: log, MaxSamples: 50_000_000, Timeout: 2 * time.Minute, LookbackDelta: 5 * time.Minute,
		NoStepSubqueryIntervalFn: func(int64) int64 { return beat.Milliseconds() },
		EnableAtModifier:         true, EnableNegativeOffset: true, Parser: parser.NewParser(parser.Options{}),
	})
	p.newRules()

	// The errors of these are that they were stopped.
	p.running.Go(func() { _ = p.targets.Run() })
	p.running.Go(func() { _ = p.alertmanagers.Run() })
	w.must(p.reload())
	p.running.Go(func() { _ = p.scraper.Run(p.targets.SyncCh()) })
	p.running.Go(func() { p.notifier.Run(p.alertmanagers.SyncCh()) })
	p.running.Go(p.rules.Run)
	for len(p.notifier.Alertmanagers()) == 0 {
		sleep(100 * time.Millisecond)
	}
	w.amended.started()
}

func (p *prometheus) newRules() {
	link, err := url.Parse(externalURL)
	p.w.must(err)
	p.rules = p.w.amended.newManager(&rules.ManagerOptions{
		AppendableV2: p.db, Queryable: p.db, QueryFunc: rules.EngineQueryFunc(p.engine, p.db),
		NotifyFunc: rules.SendAlerts(p.notifier, externalURL), ExternalURL: link, Logger: p.w.logger("prometheus"),
		OutageTolerance: outageTolerance, ForGracePeriod: 10 * time.Minute, ResendDelay: resendDelay,
	})
}

func (p *prometheus) reload() error {
	c, err := config.LoadFile(p.file, false, p.w.logger("prometheus"))
	if err != nil {
		return err
	}
	jobs, err := c.GetScrapeConfigs()
	if err != nil {
		return err
	}
	targets, alertmanagers := map[string]discovery.Configs{}, map[string]discovery.Configs{}
	for _, j := range jobs {
		targets[j.JobName] = j.ServiceDiscoveryConfigs
	}
	for name, set := range c.AlertingConfig.AlertmanagerConfigs.ToMap() {
		alertmanagers[name] = set.ServiceDiscoveryConfigs
	}
	ruleFiles, err := filepath.Glob(c.RuleFiles[0])
	return errors.Join(err, p.db.ApplyConfig(c), p.scraper.ApplyConfig(c), p.targets.ApplyConfig(targets),
		p.notifier.ApplyConfig(c), p.alertmanagers.ApplyConfig(alertmanagers), p.w.amended.update(c.GlobalConfig, ruleFiles))
}

// stop also stands for a kill: between scrapes the log holds every sample, and nothing else is stored.
func (p *prometheus) stop() {
	if p.db == nil {
		return
	}
	p.rules.Stop()
	p.w.amended.stopped()
	p.scraper.Stop()
	p.notifier.Stop()
	p.sockets.end()
	p.running.Wait()
	p.w.must(p.db.Close())
	p.db = nil
}
