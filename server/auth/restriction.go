package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series/restrict"
)

// matchAll is the value of match that allows every series.
const matchAll = "all"

// tenantLabel exists only in reads across tenants, so a selector on it would not hold in other reads.
const tenantLabel = "__tenant_id__"

// matchesAll reports whether the entry says match: all.
func (p powers) matchesAll() bool {
	var word string
	return p.Match.Decode(&word) == nil && word == matchAll
}

// selectors returns the list under match. It returns nil if match is left out or is all.
func (p powers) selectors() (list []string, _ error) {
	if p.Match.IsZero() || p.matchesAll() {
		return nil, nil
	}
	if err := p.Match.Decode(&list); err != nil || len(list) == 0 {
		return nil, errors.New(`match needs a list of quoted selectors, such as ['{team="a"}'], or the word ` + matchAll)
	}
	if slices.Contains(list, matchAll) {
		return nil, errors.New(`in a list, all selects only a metric of that name: write match: all, or '{__name__="all"}' for that metric`)
	}
	return list, nil
}

// forcedLabels returns the pairs under labels. They may be empty only beside match, so that a mistake opens nothing.
func (p powers) forcedLabels() (pairs map[string]string, _ error) {
	if p.Labels.IsZero() {
		return nil, nil
	}
	if err := p.Labels.Decode(&pairs); err != nil || pairs == nil || len(pairs) == 0 && p.Match.IsZero() {
		return nil, errors.New("labels needs names with values, such as {team: a}")
	}
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		switch value := pairs[name]; {
		case name == "" || value == "" || !utf8.ValidString(name) || !utf8.ValidString(value):
			return nil, fmt.Errorf("labels: %q needs a name and a value in UTF-8 that are not empty", name)
		case strings.HasPrefix(name, "__"):
			return nil, fmt.Errorf("labels: %q cannot be set, since names that begin with __ are reserved", name)
		}
	}
	return pairs, nil
}

// restriction returns what match and labels impose, or nil.
func (p powers) restriction() (*restrict.Restriction, error) {
	selectors, matchErr := p.selectors()
	pairs, labelsErr := p.forcedLabels()
	err := errors.Join(matchErr, labelsErr)
	if err != nil || len(selectors)+len(pairs) == 0 {
		return nil, err
	}
	r := &restrict.Restriction{Labels: labels.FromMap(pairs)}
	switch {
	case selectors != nil:
		r.Filter, err = parseMatch(selectors)
	case !p.matchesAll():
		r.Filter, err = filterOfLabels(r.Labels)
	}
	if err != nil {
		return nil, fmt.Errorf("match: %w", err)
	}
	return r, nil
}

func parseMatch(selectors []string) (*restrict.Filter, error) {
	f, err := restrict.Parse(selectors...)
	if err == nil && f == nil {
		return nil, errors.New("the selector {} allows every series: write match: " + matchAll + " if that is meant")
	}
	for _, m := range slices.Concat(f.Alternatives()...) {
		if m.Name == tenantLabel {
			return nil, errors.New("a selector cannot name " + tenantLabel + ": list the tenants under tenants")
		}
	}
	return f, err
}

// filterOfLabels allows the series that have all of these labels.
func filterOfLabels(forced labels.Labels) (*restrict.Filter, error) {
	var equal []*labels.Matcher
	forced.Range(func(l labels.Label) { equal = append(equal, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value)) })
	return restrict.New(equal)
}

// grant returns the scopes and the restriction of an entry. Without a list of scopes, a restricted caller has all that it can have.
func (p powers) grant() (Scope, *restrict.Restriction, error) {
	scopes, scopesErr := parseScopes(p.Scopes)
	r, err := p.restriction()
	switch err = errors.Join(scopesErr, err); {
	case err != nil:
		return 0, nil, err
	case r == nil:
	case p.Scopes == nil && r.Labels.IsEmpty():
		scopes = Read
	case p.Scopes == nil:
		scopes = Read | Write
	case scopes&Admin != 0:
		return 0, nil, errors.New("the scope admin reaches all series, so it cannot go with selectors or labels")
	case scopes&Write != 0 && r.Labels.IsEmpty():
		return 0, nil, errors.New("the scope write needs labels beside match, or the caller could write into any series")
	}
	return scopes, r, nil
}

// Filter returns the series that the identity may read. A nil filter allows all.
func (i *Identity) Filter() *restrict.Filter {
	if i.Restriction == nil {
		return nil
	}
	return i.Restriction.Filter
}

// SeesAllOf reports whether the identity surely may read each series that an earlier one could read.
func (i *Identity) SeesAllOf(earlier *Identity) bool {
	if i.Restriction == nil {
		return true
	}
	// The response to an unrestricted caller may be that of a route that is closed now.
	return earlier.Restriction != nil && (i.Filter() == nil || i.Filter().String() == earlier.Filter().String())
}
