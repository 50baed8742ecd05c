package config

import (
	"errors"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/rules/definition"
)

// Rules tunes recording and alerting rules. The sections of Prometheus's file name the rule files.
type Rules struct {
	Dialect          string
	EnableAPI        bool
	HostAlerts       bool
	ServiceAlerts    bool
	KubernetesAlerts bool
	OwnAlerts        bool
	OwnAlertsAuto    bool // see Config.ownAlertsByDefault
	PerTenantMax     int
	ConcurrencyMax   int // 0: by the number of cores
	ResendDelay      time.Duration
	OutageTolerance  time.Duration
	WarmUp           time.Duration
}

func (r *Rules) settings() []Setting {
	return []Setting{
		{Name: "rules.dialect", Default: metricsql.PromQL, value: choiceValue{&r.Dialect, []string{metricsql.PromQL, metricsql.MetricsQL}},
			Help: "The language of your rules. With metricsql they mean what they mean in vmalert. Built-in alerts always mean PromQL."},
		{Name: "rules.enable-api", Default: "true", Help: "Lets Grafana and other clients edit rule groups at /config/v1/rules. Groups that are already stored run either way.",
			value: boolValue{&r.EnableAPI}},
		{Name: "rules.host-alerts", Default: "false", Live: true, Help: "Evaluates the built-in alerts for hosts that run the node exporter: down, CPU, memory, disks, network and clock.",
			value: boolValue{&r.HostAlerts}},
		{Name: "rules.service-alerts", Default: "false", Live: true, Help: "Evaluates the built-in alerts for sites and services: targets, probes, certificates, systemd units and common exporters.",
			value: boolValue{&r.ServiceAlerts}},
		{Name: "rules.kubernetes-alerts", Default: "false", Live: true, Help: "Evaluates the built-in alerts for Kubernetes: failing workloads and Jobs, nodes and volumes. They read the metrics of kube-state-metrics and of the kubelets.",
			value: boolValue{&r.KubernetesAlerts}},
		{Name: "rules.own-alerts", Default: "auto", Live: true, Help: "Evaluates the built-in alerts for Varve itself. They need a self-scrape.interval above 0. auto evaluates all but those of severity info, if an Alertmanager is configured and no rule file defines VarveDown.",
			value: autoBoolValue{&r.OwnAlerts, &r.OwnAlertsAuto}},
		{Name: "rules.max-per-tenant", Default: "10000", Live: true, Help: "Maximum number of rules that one tenant may store through the API; 0 means no limit. Rules in files do not count.",
			value: countValue{&r.PerTenantMax}},
		{Name: "rules.max-concurrency", Default: "auto", Help: "Maximum number of concurrent rule queries per tenant; all tenants together may run twice as many. auto is the number of cores, at least 4.",
			value: autoCountValue{&r.ConcurrencyMax}},
		{Name: "rules.alert.resend-delay", Default: "1m", Help: "Minimum time before an unchanged alert is sent to the Alertmanager again.",
			value: durationValue{&r.ResendDelay}},
		{Name: "rules.alert.for-outage-tolerance", Default: "1h", Help: "Longest outage after which alerts keep their state.",
			value: durationValue{&r.OutageTolerance}},
		{Name: "rules.alert.warm-up", Default: "2m", Help: "After an outage, an alert that its query no longer returns keeps its state for as long as the outage lasted, but at most this long. Its input may not have come back yet. For this long after a start, no alert begins to fire while a series that it reads has no new sample. Only the takeover of Prometheus's history delays a new alert for longer. 0 switches these waits off.",
			value: durationValue{&r.WarmUp}},
	}
}

// validate reads the rule files under config.strict, so that a broken one fails a start or a
// reload before anything changes.
func (r *Rules) validate(c *Config) error {
	var broken error
	if c.Scrape.Strict {
		broken = definition.Errors(c.RuleParser().Files(c.RuleFiles()))
	}
	return errors.Join(broken,
		check(!r.OwnAlerts || c.SelfScrape.Interval > 0,
			"rules.own-alerts reads Varve's own metrics, and self-scrape.interval 0 stores none: remove one of the two"),
		check(r.ConcurrencyMax <= 1024, "rules.max-concurrency is %d: use at most 1024", r.ConcurrencyMax),
		within("rules.alert.resend-delay", r.ResendDelay, 0, 24*time.Hour),
		within("rules.alert.for-outage-tolerance", r.OutageTolerance, time.Second, 30*24*time.Hour),
		within("rules.alert.warm-up", r.WarmUp, 0, time.Hour),
	)
}

// RegisterOwnAlerts provides the rule file of rules.own-alerts. The program calls it before it loads its settings.
func RegisterOwnAlerts(text string) { definition.RegisterOwnAlerts(text) }

// RuleFiles returns the patterns of rule_files, and the built-in files that are turned on.
func (c Config) RuleFiles() []string {
	files := slices.Clone(c.Scrape.Jobs.RuleFiles())
	if c.Rules.HostAlerts {
		files = append(files, definition.HostAlerts)
	}
	if c.Rules.ServiceAlerts {
		files = append(files, definition.ServiceAlerts)
	}
	if c.Rules.KubernetesAlerts {
		files = append(files, definition.KubernetesAlerts)
	}
	if c.Rules.OwnAlerts {
		files = append(files, definition.OwnAlerts)
	} else if c.ownAlertsByDefault() {
		files = append(files, definition.DefaultOwnAlerts)
	}
	return files
}

// ownAlertsByDefault reports whether rules.own-alerts is auto, somebody would hear the alerts, and they have their metrics.
func (c Config) ownAlertsByDefault() bool {
	// Between rarer self-scrapes queries find no metrics, and VarveDown would fire.
	hasMetrics := c.SelfScrape.Interval > 0 && c.SelfScrape.Interval <= c.Query.LookbackDelta
	mayEvaluate := !c.Scrape.Forward.Agent && definition.HasOwnAlerts()
	return c.Rules.OwnAlertsAuto && c.HasAlertmanager() && hasMetrics && mayEvaluate
}

// RuleParser reads rule files with the syntax that the settings allow.
func (c Config) RuleParser() definition.Parser {
	syntax := parser.Options{
		EnableExperimentalFunctions: true,
		EnableBinopFillModifiers:    c.Query.FillModifiers,
		EnableUnquotedUTF8Names:     c.Query.UnquotedUTF8Names,
	}
	return definition.Parser{
		Expression: native.NewParser(syntax).ParseExpr, Names: c.Scrape.Jobs.NameValidation(),
		Dialects: definition.Dialects{Rules: c.Rules.Dialect, Queries: c.Query.Dialect}, Lookback: c.Query.LookbackDelta,
		WarnOfIgnored: c.Scrape.asPrometheus,
	}
}
