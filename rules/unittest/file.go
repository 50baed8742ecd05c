package unittest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v2"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
)

// file is a file of tests.
type file struct {
	RuleFiles []string       `yaml:"rule_files"`
	Interval  model.Duration `yaml:"evaluation_interval"`
	Order     []string       `yaml:"group_eval_order"`
	Fuzzy     bool           `yaml:"fuzzy_compare"`
	Tests     []test
}

type test struct {
	Name           string
	Interval       model.Duration                    // between input samples
	Start          string                            `yaml:"start_timestamp"`
	Input          []struct{ Series, Values string } `yaml:"input_series"`
	Alerts         []alertCheck                      `yaml:"alert_rule_test"`
	Queries        []queryCheck                      `yaml:"promql_expr_test"`
	ExternalLabels map[string]string                 `yaml:"external_labels"`
	ExternalURL    string                            `yaml:"external_url"`
}

// Open returns an empty database that takes samples up to end. Subqueries without a step
// of their own use step.
type Open func(ctx context.Context, end time.Time, step time.Duration) (db rules.Backend, closeDB func() error, err error)

// Result is how one test went. It passed if there are no failures.
type Result struct {
	Name     string
	Failures []error
}

// RunFile runs the tests of a file whose names match only, or all if that is nil. An error means
// that the file or its rule files cannot be used. The parser reads the rule files.
func RunFile(ctx context.Context, path string, only *regexp.Regexp, parser definition.Parser, open Open) ([]Result, error) {
	f, err := readFile(path)
	if err != nil {
		return nil, err
	}
	groups, err := f.groups(parser, filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	var results []Result
	for i, t := range f.Tests {
		if only != nil && !only.MatchString(t.Name) {
			continue
		}
		r := run{test: t, step: time.Duration(f.Interval), fuzzy: f.Fuzzy, parser: parser}
		r.Interval = cmp.Or(t.Interval, f.Interval)
		if err := r.execute(ctx, groups, open); err != nil {
			r.failures = append(r.failures, err)
		}
		results = append(results, Result{cmp.Or(t.Name, fmt.Sprintf("test %d", i+1)), r.failures})
	}
	return results, ctx.Err()
}

func readFile(path string) (f file, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		text, err = intake.Whole(text)
	}
	if err == nil {
		err = intake.ExplainYAML(text, yaml.UnmarshalStrict(text, &f))
	}
	if err == nil {
		err = intake.SecondDocument(text)
	}
	f.Interval = cmp.Or(f.Interval, model.Duration(time.Minute))
	return f, err
}

// groups reads the rule files. Groups that group_eval_order does not name come first.
func (f file) groups(parser definition.Parser, folder string) (groups []definition.Group, err error) {
	for i, name := range f.Order {
		if slices.Index(f.Order, name) != i {
			return nil, fmt.Errorf("group_eval_order names %q twice", name)
		}
	}
	patterns := slices.Clone(f.RuleFiles)
	for i, pattern := range patterns {
		if !filepath.IsAbs(pattern) {
			patterns[i] = filepath.Join(folder, pattern)
		}
	}
	files := parser.Files(patterns)
	for _, read := range files {
		groups = append(groups, read.Groups...)
	}
	slices.SortStableFunc(groups, func(a, b definition.Group) int { return slices.Index(f.Order, a.Name) - slices.Index(f.Order, b.Name) })
	return groups, definition.Errors(files)
}
