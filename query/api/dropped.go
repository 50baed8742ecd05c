package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
)

// Job is a configured job, with what its relabelling dropped.
type Job struct {
	Name  string
	Rules []*relabel.Config
	// Dropped counts all dropped targets, and Kept those that keep_dropped_targets lets Find see.
	Dropped, Kept int
	// Find searches the kept ones by address. A rule's number begins at 1, and 0 stands for any. It
	// returns at most limit, and how many match the words for each rule.
	Find func(words []string, rule, limit int) (discovered []labels.Labels, byRule []int)
}

// job returns the job that the parameter scrapePool names.
func (a *API) job(c *call) (Job, error) {
	name := c.params.get("scrapePool")
	jobs := a.scraping(c).Jobs()
	i := slices.IndexFunc(jobs, func(j Job) bool { return j.Name == name })
	if i < 0 {
		return Job{}, badData(fmt.Errorf("error retrieving scrape config: scrape pool %q not found", name))
	}
	return jobs[i], nil
}

type relabelStep struct {
	Rule   *relabel.Config `json:"rule"`
	Output labels.Labels   `json:"output"`
	Keep   bool            `json:"keep"`
}

// stepsOf applies rules one by one. Those after a drop have no output.
func stepsOf(ctx context.Context, rules []*relabel.Config, discovered labels.Labels) ([]relabelStep, error) {
	steps := make([]relabelStep, len(rules))
	builder := labels.NewBuilder(discovered)
	keep := true
	for i, rule := range rules {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		keep = keep && relabel.ProcessBuilder(builder, rule)
		steps[i] = relabelStep{Rule: rule, Keep: keep}
		if keep {
			steps[i].Output = builder.Labels()
		}
	}
	return steps, nil
}

// relabelSteps shows what each rule of a job makes of a label set.
func (a *API) relabelSteps(ctx context.Context, c *call) (answer, error) {
	if c.params.get("scrapePool") == "" {
		return answer{}, badData(errors.New("no scrapePool parameter provided"))
	}
	if c.params.get("labels") == "" {
		return answer{}, badData(errors.New("no labels parameter provided"))
	}
	var discovered labels.Labels
	if err := json.Unmarshal([]byte(c.params.get("labels")), &discovered); err != nil {
		return answer{}, badData(fmt.Errorf("error parsing labels: %w", err))
	}
	job, err := a.job(c)
	if err != nil {
		return answer{}, err
	}
	ctx, budget, leave, err := a.deps.Engine.Admit(ctx, 0)
	if err != nil {
		return answer{}, err
	}
	defer leave()
	const copies = 4 // of each step's labels: the set, its JSON, a growing buffer and the body
	if err := budget.Hold(int64(copies * len(job.Rules) * len(c.params.get("labels")))); err != nil {
		return answer{}, err
	}
	steps, err := stepsOf(ctx, job.Rules, discovered)
	if err != nil {
		return answer{}, err
	}
	data, err := marshalled(map[string]any{"steps": steps})
	return answer{data: data}, err
}

// The default and the largest number of dropped targets in a response.
const (
	droppedListed    = 50
	droppedListedMax = 1000
	searchWordsMax   = 16
)

type jobSummary struct {
	ScrapePool string `json:"scrapePool"`
	Dropped    int    `json:"dropped"`
	Kept       int    `json:"kept"`
}

type droppedTarget struct {
	Discovered labels.Labels `json:"discoveredLabels"`
	Rule       int           `json:"rule"`
	// Value is that of the rule's source labels when its turn came.
	Value string `json:"value"`
}

// droppedTargets lists every job, or searches the dropped targets of one. Each leader discovers the same.
func (a *API) droppedTargets(ctx context.Context, c *call) (answer, error) {
	if c.params.get("scrapePool") == "" {
		jobs := []jobSummary{}
		for _, j := range a.scraping(c).Jobs() {
			jobs = append(jobs, jobSummary{j.Name, j.Dropped, j.Kept})
		}
		data, err := marshalled(map[string]any{"jobs": jobs})
		return answer{data: data}, err
	}
	job, err := a.job(c)
	if err != nil {
		return answer{}, err
	}
	limit, err := c.params.limit()
	if err != nil {
		return answer{}, err
	}
	rule, err := c.params.limitNumber("rule")
	words := strings.Fields(c.params.get("search"))
	switch {
	case err != nil:
		return answer{}, err
	case limit > droppedListedMax:
		return answer{}, invalidParam("limit", fmt.Errorf("it is at most %d", droppedListedMax))
	case len(words) > searchWordsMax:
		return answer{}, invalidParam("search", fmt.Errorf("it has at most %d words", searchWordsMax))
	}
	ctx, _, leave, err := a.deps.Engine.Admit(ctx, 0)
	if err != nil {
		return answer{}, err
	}
	defer leave()
	found, byRule := job.Find(words, max(rule, 0), cmp.Or(limit, droppedListed))
	targets := make([]droppedTarget, len(found))
	for i, discovered := range found {
		if err := ctx.Err(); err != nil {
			return answer{}, err
		}
		targets[i] = describeDropped(job.Rules, discovered)
	}
	data, err := marshalled(map[string]any{
		"dropped": job.Dropped, "kept": job.Kept, "rules": append([]*relabel.Config{}, job.Rules...), "byRule": byRule, "targets": targets,
	})
	return answer{data: data}, err
}

func describeDropped(rules []*relabel.Config, discovered labels.Labels) droppedTarget {
	builder := labels.NewBuilder(discovered)
	for i, rule := range rules {
		if relabel.ProcessBuilder(builder, rule) {
			continue
		}
		values := make([]string, len(rule.SourceLabels))
		for j, name := range rule.SourceLabels {
			values[j] = builder.Get(string(name))
		}
		return droppedTarget{discovered, i + 1, strings.Join(values, rule.Separator)}
	}
	return droppedTarget{Discovered: discovered}
}
