package twin

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	promconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/cluster/placement"
)

const (
	siteLabel   = "site"
	sampleLimit = 30
)

// sites are the values of the one external label.
var sites = []string{"eu", "us"}

// groupIntervals are a little longer than beats, so that no flush meets an evaluation.
var groupIntervals = []string{"1m1ms", "3m1ms"}

// files is the configuration that both sides read.
type files struct {
	dir      string // the working folder
	absolute bool   // whether the next start gets absolute paths
	site     string
	jobs     []*job
	groups   []*group
	// Of the Alertmanager.
	groupInterval, repeatInterval string
}

type job struct {
	name     string
	interval time.Duration
	targets  []*target
	write    func(*twins, *page, *target)
	options  map[string]bool // of jobOptions
}

// jobOption is a line of a job that steps switch on and off.
type jobOption struct{ job, line string }

var jobOptions = []jobOption{
	{"app", "metric_relabel_configs: [{action: labeldrop, regex: path}]"},
	{"app", "honor_labels: true"},
	{"app", fmt.Sprint("sample_limit: ", sampleLimit)},
	{"containers", "metric_relabel_configs: [{action: labeldrop, regex: id}]"},
	{"containers", "track_timestamps_staleness: true"},
	{"containers", "honor_timestamps: false"},
	{"native", "metric_relabel_configs: [{action: labeldrop, regex: id}]"},
}

// group is the one group of a rule file.
type group struct {
	file, name string
	slot       slot
	offset     time.Duration
	rules      []*rule
	broken     bool
	// shard evaluates the group while there are two shards. It is 0 if the cluster never grows.
	shard placement.Number
}

func (w *twins) drawFiles() {
	r, f := w.random, &w.files
	f.site, f.absolute = sites[0], r.IntN(2) == 0
	f.groupInterval = pick(r, groupIntervals...)
	f.repeatInterval = "4h7s"
	if w.settings.nodes == 1 && r.IntN(2) == 0 {
		f.repeatInterval = "4m7s" // in a cluster the moment of an election would decide on repeats
	}
	f.jobs = []*job{{name: "app", write: writeApp}, {name: "containers", write: writeContainers}, {name: "native", write: writeNative}, {name: "plant", write: writePlant}}
	for i, j := range f.jobs {
		j.interval, j.options = pick(r, beat, 2*beat), map[string]bool{}
		for n := range []int{3, 1, 1, 1}[i] {
			j.targets = append(j.targets, &target{
				address: fmt.Sprintf("%s:9%d0%d", outsideHost, i+1, n), listed: true, zone: "z0",
				slot: w.drawScrapeSlot(j.interval), quirks: map[string]bool{},
			})
		}
	}
	for range r.IntN(8) {
		w.note(w.toggleQuirk())
	}
	for range r.IntN(4) {
		w.note(w.toggleJobOption())
	}
	for _, offset := range []time.Duration{0, 0, pick(r, 0, beat)} {
		w.addGroup(offset)
	}
	f.groups[0].rules = []*rule{new(watchdog)}
	var g *group
	for i, one := range catalog {
		if i == 0 || one.Alert == "" || one.Alert != catalog[i-1].Alert { // rules of one name share a group
			g = pick(r, f.groups...)
		}
		if r.IntN(3) > 0 {
			g.rules = append(g.rules, &one)
		}
	}
}

func (w *twins) addGroup(offset time.Duration) *group {
	g := &group{slot: w.drawGroupSlot(pick(w.random, beat, beat, 2*beat, 4*beat)), offset: offset}
	g.file = fmt.Sprintf("f%d.yml", w.groupsMade)
	if w.settings.grows {
		g.shard = bothShards[(w.seed+uint64(w.groupsMade/2))%2]
	}
	w.nameGroup(g)
	w.files.groups = append(w.files.groups, g)
	return g
}

func (w *twins) nameGroup(g *group) {
	prefix, paths := fmt.Sprintf("g%d-", w.groupsMade), w.files.rulePaths(g.file)
	g.name = prefix + g.findSalt(func(salt string) (string, []string) { return prefix + salt, paths })
}

func (w *twins) nameFile(g *group) {
	prefix := fmt.Sprintf("f%d-", w.groupsMade)
	g.file = prefix + g.findSalt(func(salt string) (string, []string) { return g.name, w.files.rulePaths(prefix + salt + ".yml") }) + ".yml"
}

// rulePaths are the relative and the absolute path of a rule file.
func (f *files) rulePaths(name string) []string {
	relative := "rules" + string(filepath.Separator) + name
	return []string{relative, f.dir + string(filepath.Separator) + relative}
}

// path is how a command line names a file.
func (f *files) path(name string) string {
	if f.absolute {
		return filepath.Join(f.dir, name)
	}
	return name
}

func (f *files) targets() (all []*target) {
	for _, j := range f.jobs {
		all = append(all, j.targets...)
	}
	return all
}

func (f *files) job(name string) *job {
	return f.jobs[slices.IndexFunc(f.jobs, func(j *job) bool { return j.name == name })]
}

func (w *twins) writeFile(name, text string) { w.must(os.WriteFile(name, []byte(text), 0o600)) }

// writeFiles writes the configuration. Varve's file is Prometheus's with Varve's own sections.
func (w *twins) writeFiles() {
	f := &w.files
	text := fmt.Sprintf(`global: {evaluation_interval: %s, scrape_timeout: 2s, external_labels: {%s: %s}}
rule_files: [rules/*.yml]
alerting:
  alert_relabel_configs: [{action: labeldrop, regex: job}]
  alertmanagers: [{static_configs: [{targets: [%q]}]}]
scrape_configs:
`, beat, siteLabel, f.site, alertmanagerAddress)
	for _, j := range f.jobs {
		text += w.jobText(j)
	}
	w.writeFile("prometheus.yml", text)
	w.writeFile("varve.yml", text+w.settings.sections)
	// group_wait moves a flush from the slot of an evaluation to that of a scrape.
	w.writeFile("alertmanager.yml", fmt.Sprintf(`route:
  receiver: each
  group_by: ['...']
  group_wait: 1250ms
  group_interval: %s
  repeat_interval: %s
  routes: [{matchers: [team="page"], receiver: page, group_by: [team]}]
receivers:
  - {name: each, webhook_configs: [{url: "http://%[3]s/each"}]}
  - {name: page, webhook_configs: [{url: "http://%[3]s/page", send_resolved: false}]}
`, f.groupInterval, f.repeatInterval, receiverAddress))
	w.must(os.RemoveAll("rules"))
	w.must(os.Mkdir("rules", 0o700))
	for _, g := range f.groups {
		rules := g.rules
		if g.broken {
			rules = append(slices.Clip(rules), &rule{Alert: "Broken", Expr: "up =="})
		}
		text, err := yaml.Marshal(map[string]any{"groups": []any{map[string]any{
			"name": g.name, "interval": model.Duration(g.slot.interval).String(), "query_offset": model.Duration(g.offset).String(), "rules": rules,
		}}})
		w.must(err)
		w.writeFile(filepath.Join("rules", g.file), string(text))
	}
}

func (w *twins) jobText(j *job) string {
	text := fmt.Sprintf("- job_name: %s\n  scrape_interval: %s\n  scrape_native_histograms: %t\n", j.name, model.Duration(j.interval), j.name == "native")
	for _, o := range jobOptions {
		if o.job == j.name && j.options[o.line] {
			text += "  " + o.line + "\n"
		}
	}
	list := ""
	for _, t := range j.targets {
		if t.salt == "" {
			t.salt = w.findSalt(text, t)
		}
		if t.listed {
			list += fmt.Sprintf("{targets: [%q], labels: {zone: %s, %s: %q}},", t.address, t.zone, saltLabel, t.salt)
		}
	}
	return text + "  static_configs: [" + list + "]\n"
}

func (w *twins) findSalt(jobText string, t *target) string {
	c, err := promconfig.Load("global: {scrape_timeout: 2s}\nscrape_configs:\n"+jobText, slog.New(slog.DiscardHandler))
	w.must(err)
	own := model.LabelSet{model.AddressLabel: model.LabelValue(t.address), "zone": model.LabelValue(t.zone)}
	all, err := scrape.PopulateLabels(labels.NewBuilder(labels.EmptyLabels()), c.ScrapeConfigs[0], own, nil)
	w.must(err)
	salt, err := t.slot.saltTarget(all, "http://"+t.address+"/metrics")
	w.must(err)
	return salt
}

func (g *group) String() string {
	return fmt.Sprintf("%s/%s (every %s at %s, offset %s)", g.file, g.name, g.slot.interval, g.slot.from, g.offset)
}
