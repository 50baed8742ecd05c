package scrape

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/scrape"
)

// Job is a configured job, with what its relabelling dropped.
type Job struct {
	Name string
	// Rules are those that its targets last passed.
	Rules []*relabel.Config
	// Dropped counts all dropped targets, and Kept those that keep_dropped_targets lets Find see.
	Dropped, Kept int
	// Find searches the kept ones by address. A rule's number begins at 1, and 0 stands for any. It
	// returns at most limit, and how many match the words for each rule.
	Find func(words []string, rule, limit int) (discovered []labels.Labels, byRule []int)
}

// Jobs returns all jobs in the order of their files and then the added ones, also those for which nothing was discovered.
func (s *Scraper) Jobs() (all []Job) {
	var running map[string]*scrapeJob
	if m := s.live.Load(); m != nil {
		running = m.allJobs()
	}
	s.jobErrors.mu.Lock()
	configs := s.jobErrors.config.orDefault().ScrapeConfigs
	s.jobErrors.mu.Unlock()
	for _, c := range configs {
		d := &dropped{config: c}
		if job := running[c.JobName]; job != nil {
			d = job.dropped.Load()
		}
		all = append(all, d.describe())
	}
	for _, r := range s.addedSet().list() {
		if job := r.job.Load(); job != nil {
			all = append(all, job.dropped.Load().describe())
		}
	}
	return all
}

// dropped is what one relabelling of a job dropped.
type dropped struct {
	config *config.ScrapeConfig
	count  int
	kept   []droppedTarget // at most keep_dropped_targets
	// invalid describes a target that is neither scraped nor dropped, if there is any.
	invalid string

	// The first search finds the rules, so that discovery does not pay for that.
	once   sync.Once
	judged []judged // by address
}

// droppedTarget has the labels that discovery gave a target and its group. All jobs of a discovery share them.
type droppedTarget struct{ own, group model.LabelSet }

func (t *droppedTarget) target(c *config.ScrapeConfig) *scrape.Target {
	return scrape.NewTarget(labels.EmptyLabels(), c, t.own, t.group)
}

// judged is a dropped target with the number of the rule that dropped it.
type judged struct {
	*droppedTarget
	rule    int
	address string
	hash    uint64 // orders targets with one address
}

func (d *dropped) describe() Job {
	return Job{Name: d.config.JobName, Rules: d.config.RelabelConfigs, Dropped: d.count, Kept: len(d.kept), Find: d.find}
}

func (d *dropped) add(own, group model.LabelSet) {
	d.count++
	if most := d.config.KeepDroppedTargets; most == 0 || uint(d.count) <= most {
		d.kept = append(d.kept, droppedTarget{own, group})
	}
}

func (d *dropped) judge() {
	builder := labels.NewBuilder(labels.EmptyLabels())
	for i := range d.kept {
		set := d.kept[i].target(d.config).DiscoveredLabels(builder)
		builder.Reset(set)
		rule := slices.IndexFunc(d.config.RelabelConfigs, func(c *relabel.Config) bool { return !relabel.ProcessBuilder(builder, c) })
		d.judged = append(d.judged, judged{&d.kept[i], rule + 1, strings.Clone(set.Get(model.AddressLabel)), set.Hash()})
	}
	slices.SortFunc(d.judged, func(a, b judged) int { return cmp.Or(cmp.Compare(a.address, b.address), cmp.Compare(a.hash, b.hash)) })
}

func (d *dropped) find(words []string, rule, limit int) (found []labels.Labels, byRule []int) {
	d.once.Do(d.judge)
	byRule = make([]int, len(d.config.RelabelConfigs))
	builder := labels.NewBuilder(labels.EmptyLabels())
	for _, t := range d.judged {
		if t.rule == 0 || slices.ContainsFunc(words, func(word string) bool { return !t.has(word) }) {
			continue
		}
		byRule[t.rule-1]++
		if (rule == 0 || rule == t.rule) && len(found) < limit {
			found = append(found, t.target(d.config).DiscoveredLabels(builder))
		}
	}
	return found, byRule
}

// has reports whether a label's value contains a word. In name=value, the name is the end of the label's.
func (t *droppedTarget) has(word string) bool {
	name, value, named := strings.Cut(word, "=")
	value = strings.Trim(value, `"`)
	for _, set := range []model.LabelSet{t.own, t.group} {
		for n, v := range set {
			if strings.Contains(string(v), word) || named && strings.HasSuffix(string(n), name) && strings.Contains(string(v), value) {
				return true
			}
		}
	}
	return false
}
