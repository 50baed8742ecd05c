package views

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// builtIns have an example value for each variable that the web UI derives from the time range.
var builtIns = map[string]string{
	"__window": "5m", "__interval": "5m", "__interval_ms": "300000", "__rate_interval": "5m", "__rate_interval_ms": "300000",
	"__range": "1h", "__range_s": "3600", "__range_ms": "3600000", "__from": "0", "__to": "3600000",
}

// autoPrefix begins an option that the web UI computes: see AutoInterval.
const autoPrefix = "$__auto_"

// AutoInterval is the option of a list that stands for one of so many parts of the time range, rounded.
func AutoInterval(parts int, least time.Duration) string {
	return fmt.Sprintf("%s%d_%d", autoPrefix, parts, least/time.Second)
}

// guesses stand for a value that only the browser knows: a number or duration, a name, or nothing.
var guesses = []string{"1", "x", ""}

// optionsTried is how many options of a list Widen fills in outside of matchers.
const optionsTried = 8

var literalOrReference = regexp.MustCompile(literal.String() + "|" + reference.String())

// IsBuiltIn reports whether every view has a variable of this name.
func IsBuiltIn(name string) bool { return builtIns[name] != "" }

// Widen returns plain queries that read all that a query can read, whichever values its matchers get.
// A variable outside of a matcher gets example values, so only some of the queries may parse.
func Widen(query string, all []Variable) (forms []string) {
	readWidened(query, all, func(form string) bool {
		forms = append(forms, form)
		return false
	})
	return forms
}

// readWidened calls read with each query of Widen, but leaves out those that read less than a valid one.
func readWidened(query string, all []Variable, read func(form string) (valid bool)) {
	if !strings.Contains(query, "$") {
		read(query)
		return
	}
	var forms []string
	for choice := range optionsTried {
		filled, varies := fillExamples(query, all, choice)
		// The first form includes series without the label, but does not parse if a selector has no other matcher.
		for _, matcher := range []string{`=~".*"`, `=~".+"`} {
			form := replaceMatchers(filled, all, matcher)
			if slices.Contains(forms, form) {
				break
			}
			forms = append(forms, form)
			if read(form) {
				break
			}
		}
		if !varies {
			break
		}
	}
}

func replaceMatchers(query string, all []Variable, matcher string) string {
	return literal.ReplaceAllStringFunc(query, func(found string) string {
		if strings.ContainsAny(found[:1], "=!") && namesVariable(found, all) {
			return matcher
		}
		return found
	})
}

// fillExamples fills the variables outside of strings. It reports whether another choice may give another text.
func fillExamples(query string, all []Variable, choice int) (filled string, varies bool) {
	bytesLeft := len(query) + 512 // A long option that is named often must not multiply the text.
	filled = literalOrReference.ReplaceAllStringFunc(query, func(found string) string {
		if found[0] != '$' {
			return found
		}
		name, _, _ := strings.Cut(strings.Trim(found, "${}"), ":")
		if IsBuiltIn(name) {
			return builtIns[name]
		}
		at := slices.IndexFunc(all, func(v Variable) bool { return v.Name == name && v.Kind != "" })
		if at < 0 {
			return found
		}
		varies = true
		value := all[at].example(choice)
		if len(value) > bytesLeft {
			return guesses[choice%len(guesses)]
		}
		bytesLeft -= len(value)
		if strings.HasPrefix(value, autoPrefix) {
			return builtIns["__interval"]
		}
		if inner := strings.Trim(value, "${}"); IsBuiltIn(inner) {
			return builtIns[inner]
		}
		return value
	})
	return filled, varies
}

func (v Variable) example(choice int) string {
	switch {
	case choice == 0 && len(v.Values) > 0:
		return v.Values[0]
	case len(v.Options) > 0:
		return v.Options[choice%len(v.Options)]
	}
	return guesses[choice%len(guesses)]
}
