package operator

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/scrape"
	yamlv2 "go.yaml.in/yaml/v2"
)

// oracle is the record that e2e/operator writes. Its cluster.go describes the cluster behind Discoveries.
type oracle struct {
	Discoveries map[string][]struct {
		Labels  model.LabelSet
		Targets []model.LabelSet
	}
	Cases []oracleCase
}

// oracleCase is an object with what the Operator made of it.
type oracleCase struct {
	Kind                    Kind
	Name, Refused, RuleFile string
	Object                  json.RawMessage
	Jobs                    []struct{ Config, Discovery string }
}

var readOracle = sync.OnceValues(func() (*oracle, error) {
	file, err := os.Open("testdata/oracle.json.zst")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := zstd.NewReader(file)
	if err != nil {
		return nil, err
	}
	defer text.Close()
	o := &oracle{}
	return o, json.NewDecoder(text).Decode(o)
})

func loadOracle(t testing.TB) *oracle {
	o, err := readOracle()
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// groups returns what Prometheus discovered for an entry of kubernetes_sd_configs.
func (o *oracle) groups(entry string) (groups []*targetgroup.Group) {
	for _, g := range o.Discoveries[entry] {
		groups = append(groups, &targetgroup.Group{Labels: g.Labels, Targets: g.Targets})
	}
	return groups
}

func (o *oracle) groupsOf(job *Job) (groups []*targetgroup.Group) {
	for _, d := range job.Discoveries {
		groups = append(groups, o.groups(d.YAML())...)
	}
	return groups
}

//test:unraced
func TestAgreesWithTheOperator(t *testing.T) {
	o := loadOracle(t)
	var refused, withTargets int
	for _, c := range o.Cases {
		result, err := Translate(c.Kind, c.Object, Policy{Trusted: true})
		switch {
		case (err != nil) != (c.Refused != ""):
			t.Errorf("%s\nVarve: %v\nthe Operator: %q", c.Object, err, c.Refused)
		case err != nil:
			refused++
		case c.Kind == PrometheusRule:
			got, want := parseRules(t, result.RuleFile), parseRules(t, []byte(c.RuleFile))
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s\nhas the groups %+v\nwant %+v", c.Object, got, want)
			}
		default:
			withTargets += o.compareJobs(t, c, result)
		}
	}
	if refused < 50 || withTargets < 500 {
		t.Errorf("only %d refusals and %d jobs with targets were compared", refused, withTargets)
	}
}

// Confinement must change nothing else for an object that stays in its namespace.
//
//test:unraced
func TestConfinedAgreesWithTheOperator(t *testing.T) {
	o := loadOracle(t)
	withTargets := 0
	for _, c := range o.Cases {
		result, err := Translate(c.Kind, c.Object, Policy{})
		isFixture := !strings.HasPrefix(c.Name, "random-")
		mustFail := strings.HasPrefix(c.Name, "trusted-") || strings.HasPrefix(c.Name, "invalid-")
		if isFixture && mustFail != (err != nil) {
			t.Errorf("%s: %v", c.Name, err)
		}
		scrapesFinished := strings.Contains(string(c.Object), `"filterRunning":false`)
		if err == nil && !scrapesFinished {
			withTargets += o.compareJobs(t, c, result)
		}
	}
	if withTargets < 300 {
		t.Errorf("only %d jobs with targets were compared", withTargets)
	}
}

// compareJobs returns how many of the jobs have targets.
func (o *oracle) compareJobs(t *testing.T, c oracleCase, result *Result) (withTargets int) {
	if len(result.Jobs) != len(c.Jobs) {
		t.Fatalf("%s has %d jobs, want %d", c.Object, len(result.Jobs), len(c.Jobs))
	}
	for i, job := range result.Jobs {
		theirs := operatorJob(t, c.Jobs[i].Config, job)
		if got, want := settings(t, *job.Config), settings(t, *theirs); got != want {
			t.Errorf("%s\nhas the settings\n%s\nwant\n%s", c.Object, got, want)
		}
		groups := o.groupsOf(job)
		got := describeTargets(job.Config, groups, job.Guard(groups))
		want := describeTargets(theirs, o.groups(c.Jobs[i].Discovery), func(labels.Labels) error { return nil })
		if !slices.Equal(got, want) {
			t.Errorf("%s\njob %d has the targets\n%s\nwant\n%s", c.Object, i, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if why := job.Explain(groups); (why == "") != (len(want) > 0) {
			t.Errorf("%s\njob %d has %d targets, and the explanation %q", c.Object, i, len(want), why)
		}
		withTargets += min(len(want), 1)
	}
	return withTargets
}

// operatorJob parses the Operator's job. If ours is confined, it adds what confinement is meant to change.
func operatorJob(t *testing.T, text string, ours *Job) *config.ScrapeConfig {
	c := &config.ScrapeConfig{}
	if err := yamlv2.UnmarshalStrict([]byte(text), c); err != nil {
		t.Fatal(err)
	}
	if !ours.policy.Trusted {
		c.HTTPClientConfig.FollowRedirects = false
		c.RelabelConfigs = append(c.RelabelConfigs, setLabel("namespace", ours.namespace))
		c.MetricRelabelConfigs = append(c.MetricRelabelConfigs, setLabel("namespace", ours.namespace))
		if c.SampleLimit == 0 {
			c.SampleLimit = 1_000_000
		}
	}
	global := config.DefaultGlobalConfig
	global.ScrapeInterval, _ = model.ParseDuration("30s")
	if err := c.Validate(global); err != nil {
		t.Fatal(err)
	}
	return c
}

// settings writes all of a job except its relabeling.
func settings(t *testing.T, c config.ScrapeConfig) string {
	c.RelabelConfigs = nil
	c.MetricRelabelConfigs = nil
	// The Operator's conversion of a quantity is off in the last digit.
	c.NativeHistogramMinBucketFactor = float64(float32(c.NativeHistogramMinBucketFactor))
	text, err := yamlv2.Marshal(&c)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// describeTargets returns the URL, times and labels of each scraped target, and what becomes of two of its series.
func describeTargets(c *config.ScrapeConfig, groups []*targetgroup.Group, admit func(labels.Labels) error) (all []string) {
	builder := labels.NewBuilder(labels.EmptyLabels())
	for _, group := range groups {
		for _, own := range group.Targets {
			set, err := scrape.PopulateLabels(builder, c, own, group.Labels)
			if err != nil || set.IsEmpty() || admit(set) != nil {
				continue
			}
			target := scrape.NewTarget(set, c, own, group.Labels)
			public := target.Labels(builder)
			line := fmt.Sprintln(target.URL(), set.Get(model.ScrapeIntervalLabel), set.Get(model.ScrapeTimeoutLabel), public)
			for _, name := range []string{"go_threads", "web_requests_total"} {
				builder.Reset(public)
				line += relabelSeries(c, builder.Set("__name__", name).Set("code", "200").Labels())
			}
			all = append(all, line)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func relabelSeries(c *config.ScrapeConfig, series labels.Labels) string {
	builder := labels.NewBuilder(series)
	if !relabel.ProcessBuilder(builder, c.MetricRelabelConfigs...) {
		return "dropped"
	}
	return builder.Labels().String()
}

// parseRules reads a rule file as Prometheus does.
func parseRules(t *testing.T, file []byte) (groups []rulefmt.RuleGroup) {
	parsed, errs := rulefmt.Parse(file, false, model.UTF8Validation, parser.NewParser(parser.Options{}), slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatalf("%s: %v", file, errs)
	}
	return append(groups, parsed.Groups...)
}
