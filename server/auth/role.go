package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/server/auth/issuer"
)

// roleEntry gives powers to the tokens whose claims fit. Its values may name claims, as in ${/groups}.
type roleEntry struct {
	When   yaml.Node `yaml:"when"` // a node, so that a key without a value differs from no key
	powers `yaml:",inline"`
}

// role is a roleEntry that has been read. Selectors are parsed before any claim enters them, so a claim is never syntax.
type role struct {
	entry     roleEntry
	when      map[string]string // by JSON pointer
	scopes    Scope
	selectors [][]*labels.Matcher // nil: all series
	labels    map[string]string
	// templates has those tenants and values of selectors and labels that name a claim.
	templates map[string]issuer.Template
	// statements has a sorted line for each thing that the entry says.
	statements []string
}

func newRole(e roleEntry, whose string) (*role, error) {
	if e.Scopes == nil || e.Match.IsZero() && e.Labels.IsZero() {
		return nil, fmt.Errorf("%s needs scopes, and match or labels: write match: %s for all series", whose, matchAll)
	}
	r := &role{entry: e, templates: map[string]issuer.Template{}}
	if err := errors.Join(r.readConditions(), r.readSeries(), r.readTemplates(e.Tenants...)); err != nil {
		return nil, fmt.Errorf("%s: %w", whose, err)
	}
	// A role obeys the rules of a token, once its tenants have names.
	example := e.powers
	example.Tenants = slices.Clone(e.Tenants)
	for i, name := range e.Tenants {
		if t, ok := r.templates[name]; ok {
			example.Tenants[i] = t.With("claim")
		}
	}
	if err := example.check(whose); err != nil {
		return nil, err
	}
	r.scopes = example.identity("").Scopes
	r.statements = r.listStatements()
	return r, nil
}

func (r *role) readConditions() error {
	if r.entry.When.IsZero() {
		return nil
	}
	err := r.entry.When.Decode(&r.when)
	if err != nil || r.when == nil || slices.Contains(slices.Collect(maps.Values(r.when)), "") {
		return errors.New("when needs claims with one value each, such as {/groups: sre}")
	}
	for _, pointer := range slices.Sorted(maps.Keys(r.when)) {
		if err := errors.Join(issuer.CheckPointer(pointer), refuseClaim(r.when[pointer])); err != nil {
			return fmt.Errorf("when: %w", err)
		}
	}
	return nil
}

func (r *role) readSeries() (err error) {
	if r.labels, err = r.entry.forcedLabels(); err != nil {
		return err
	}
	var equal []*labels.Matcher
	for _, name := range slices.Sorted(maps.Keys(r.labels)) {
		equal = append(equal, labels.MustNewMatcher(labels.MatchEqual, name, r.labels[name]))
	}
	if r.entry.Match.IsZero() {
		r.selectors = append(r.selectors, equal)
	}
	texts, err := r.entry.selectors()
	if err != nil {
		return err
	}
	for _, text := range texts {
		f, err := restrict.Parse(text) // Parsed together, selectors would be folded into regular expressions.
		if err != nil {
			return fmt.Errorf("match: %w", err)
		}
		r.selectors = append(r.selectors, f.Alternatives()...)
	}
	for _, m := range append(slices.Concat(r.selectors...), equal...) {
		if m.Type == labels.MatchEqual {
			err = r.readTemplates(m.Value)
		} else {
			err = refuseClaim(m.Value)
		}
		if err := errors.Join(err, refuseClaim(m.Name)); err != nil {
			return err
		}
	}
	return nil
}

func (r *role) readTemplates(texts ...string) error {
	for _, text := range texts {
		t, err := issuer.ParseTemplate(text)
		if err != nil {
			return err
		}
		if t.Pointer != "" {
			r.templates[text] = t
		}
	}
	return nil
}

func refuseClaim(text string) error {
	if strings.Contains(text, "${") {
		return fmt.Errorf("%q: a claim can stand only after = in a selector, as a label's value or as a tenant", text)
	}
	return nil
}

func (r *role) listStatements() (lines []string) {
	selectors, _ := r.entry.selectors() // The entry has passed its check.
	if r.entry.matchesAll() {
		selectors = []string{matchAll}
	}
	for key, values := range map[string][]string{"scopes": r.entry.Scopes, "tenants": r.entry.Tenants, "match": selectors} {
		for _, value := range values {
			lines = append(lines, key+" "+value)
		}
	}
	for key, pairs := range map[string]map[string]string{"when": r.when, "labels": r.labels} {
		for name, value := range pairs {
			lines = append(lines, fmt.Sprintf("%s %q %s", key, name, value))
		}
	}
	slices.Sort(lines)
	return lines
}
