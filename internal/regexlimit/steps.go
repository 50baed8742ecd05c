package regexlimit

import (
	"errors"
	"iter"
	"regexp/syntax"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"
)

// stepsMax bounds the steps of the regular expressions of a request. They are
// compiled when it is parsed, before anything else bounds it, and a count such as
// {1000} makes a thousand copies of what it stands behind: 150 kB of text took 2.6 GB.
const stepsMax = 1 << 18

// ErrTooLarge refuses a request whose regular expressions exceed the limit.
var ErrTooLarge = errors.New("the regular expressions have more than 262,144 steps: repeat less with {n}")

// CheckQuery refuses a query, or the selectors of one, if the regular expressions are too large.
func CheckQuery(texts ...string) error {
	steps := 0
	for _, text := range texts {
		for pattern := range candidates(text) {
			steps += patternSteps(pattern)
			if steps > stepsMax {
				return ErrTooLarge
			}
		}
	}
	return nil
}

// candidates yields the strings of a query, or nothing if no pattern can be larger than its text.
func candidates(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !counts(text) && strings.IndexByte(text, '\\') < 0 { // A backslash may write a brace.
			return
		}
		var item parser.Item
		for lexer := parser.Lex(text); item.Typ != parser.EOF && item.Typ != parser.ERROR; {
			lexer.NextItem(&item)
			if item.Typ != parser.STRING {
				continue
			}
			if pattern, err := strutil.Unquote(item.Val); err == nil && !yield(pattern) {
				return
			}
		}
	}
}

// counts reports whether text may have a repetition by number.
func counts(text string) bool {
	for i := 1; i < len(text); i++ {
		if text[i-1] == '{' && '0' <= text[i] && text[i] <= '9' {
			return true
		}
	}
	return false
}

// patternSteps returns about how many instructions a pattern compiles to, 0 if it is none.
func patternSteps(pattern string) int {
	if !counts(pattern) {
		return len(pattern)
	}
	re, err := syntax.Parse(pattern, syntax.Perl|syntax.DotNL)
	if err != nil {
		return 0
	}
	return stepsOf(re)
}

// stepsOf goes as deep as the parser lets an expression be nested.
func stepsOf(re *syntax.Regexp) int {
	steps := 1 + len(re.Rune)
	for _, sub := range re.Sub {
		steps += stepsOf(sub)
	}
	if re.Op == syntax.OpRepeat {
		steps *= max(re.Min, re.Max, 1)
	}
	return steps
}
