package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/unittest"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/tsdb"
)

// RuleFiles checks and tests rule files.
type RuleFiles struct {
	// Syntax has what the settings of a server allow.
	Syntax definition.Parser
	// IgnoreUnknownFields accepts fields in rule files that a server would refuse.
	IgnoreUnknownFields bool
	// UnknownFieldAdvice follows an error about such a field.
	UnknownFieldAdvice string

	engine query.Options
}

// Enable turns on features of PromQL, by the names that Prometheus has for them, or MetricsQL.
func (f *RuleFiles) Enable(features []string) error {
	isMetricsQL := false
	switches := map[string]*bool{
		metricsql.MetricsQL:           &isMetricsQL,
		"promql-binop-fill-modifiers": &f.engine.FillModifiers,
		"promql-delayed-name-removal": &f.engine.DelayedNameRemoval,
		"promql-unquoted-utf8-names":  &f.engine.UnquotedUTF8Names,
	}
	standing := []string{"promql-experimental-functions", "promql-duration-expr", "promql-extended-range-selectors"}
	for _, name := range features {
		if on := switches[name]; on != nil {
			*on = true
		} else if !slices.Contains(standing, name) {
			return fmt.Errorf("%q is none of %s", name, strings.Join(slices.Sorted(maps.Keys(switches)), ", "))
		}
	}
	if isMetricsQL {
		f.Syntax.Dialects.Queries = metricsql.MetricsQL
	}
	f.Syntax.Expression = native.NewParser(parser.Options{
		EnableExperimentalFunctions: true,
		EnableBinopFillModifiers:    f.engine.FillModifiers,
		EnableUnquotedUTF8Names:     f.engine.UnquotedUTF8Names,
	}).ParseExpr
	return nil
}

// SetDialect reads the rules as a server with that rules.dialect does.
func (f *RuleFiles) SetDialect(name string) error {
	if name != metricsql.PromQL && name != metricsql.MetricsQL {
		return fmt.Errorf("%q is neither promql nor metricsql", name)
	}
	f.Syntax.Dialects.Rules = name
	return nil
}

func (f RuleFiles) writeError(to io.Writer, path string, err error) {
	fmt.Fprintf(to, "%s: error: %v\n", path, err)
	if f.UnknownFieldAdvice != "" && strings.Contains(err.Error(), "not found in type rulefmt.") {
		fmt.Fprintf(to, "  %s\n", f.UnknownFieldAdvice)
	}
}

func (f RuleFiles) parser() definition.Parser {
	return definition.Parser{Expression: f.Syntax.Expression, Dialects: f.Syntax.Dialects, IgnoreUnknownFields: f.IgnoreUnknownFields}
}

// Check reports on the rule files that match the patterns, and fails if one is invalid.
func (f RuleFiles) Check(out io.Writer, patterns []string) (warnings int, err error) {
	var s strings.Builder
	reports, invalid := f.parser().CheckFiles(patterns), 0
	for _, pattern := range definition.Unmatched(patterns) {
		fmt.Fprintf(&s, "%s: warning: no rule file matches\n", pattern)
		warnings++
	}
	for _, r := range reports {
		for _, err := range r.Errors {
			f.writeError(&s, r.Path, err)
		}
		for _, warning := range r.Warnings {
			fmt.Fprintf(&s, "%s: warning: %s\n", r.Path, warning)
		}
		for _, note := range r.Notes {
			fmt.Fprintf(&s, "%s: note: %s\n", r.Path, note)
		}
		if warnings += len(r.Warnings); len(r.Errors) > 0 {
			invalid++
		} else {
			fmt.Fprintf(&s, "%s: ok (groups: %d, rules: %d)\n", r.Path, r.Groups, r.Rules)
		}
	}
	if _, err = io.WriteString(out, s.String()); err == nil && invalid > 0 {
		err = fmt.Errorf("%d of %s failed the check", invalid, readable.Plural(len(reports), "rule file"))
	}
	return warnings, err
}

// Test runs files of unit tests, reports on each, and fails if a test does. If only is
// not nil, it selects tests by name.
func (f RuleFiles) Test(ctx context.Context, out io.Writer, paths []string, only *regexp.Regexp) error {
	failed := 0
	for _, path := range paths {
		var s strings.Builder
		results, err := unittest.RunFile(ctx, path, only, f.parser(), f.openScratch)
		if err != nil {
			f.writeError(&s, path, err)
		}
		for _, r := range results {
			for _, failure := range r.Failures {
				fmt.Fprintf(&s, "%s: %s failed: %v\n", path, r.Name, failure)
			}
		}
		if s.Len() > 0 {
			failed++
		} else {
			fmt.Fprintf(&s, "%s: ok (tests: %d)\n", path, len(results))
		}
		if _, err := io.WriteString(out, s.String()); err != nil {
			return err
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %s failed", failed, readable.Plural(len(paths), "test file"))
	}
	return nil
}

// openScratch implements unittest.Open with a database in memory.
func (f RuleFiles) openScratch(ctx context.Context, end time.Time, step time.Duration) (rules.Backend, func() error, error) {
	store := memkv.New(memkv.Options{})
	db, err := tsdb.Open(ctx, store, tsdb.Options{
		Now: func() time.Time { return end }, EpochPartitionsMax: math.MaxInt32, BacklogMax: math.MaxInt32,
	})
	if err != nil {
		return nil, nil, errors.Join(err, store.Close())
	}
	f.engine.SubqueryStep = func() time.Duration { return step }
	engine := query.New(f.engine)
	scratch := backend.Rules{DB: db, Engine: func() *query.Engine { return engine }}
	return scratch, func() error { return errors.Join(db.Close(), store.Close()) }, nil
}
