package regexlimit

import (
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Budget adds up the regular expressions of a request that has many texts. It counts only the steps beyond the
// length of each pattern: the size of the body bounds the others, and long lists of names are ordinary.
// The zero value works. Once a Budget has returned ErrTooLarge, it refuses all further texts.
type Budget struct{ steps int }

// Err returns ErrTooLarge if the budget is exceeded.
func (b *Budget) Err() error {
	if b.steps > stepsMax {
		return ErrTooLarge
	}
	return nil
}

// AddPattern charges a regular expression.
func (b *Budget) AddPattern(pattern string) error {
	if b.Err() == nil {
		b.steps += addedSteps(pattern)
	}
	return b.Err()
}

// AddQuery charges the strings of a query or selector.
func (b *Budget) AddQuery(text string) error {
	for pattern := range candidates(text) {
		if err := b.AddPattern(pattern); err != nil {
			return err
		}
	}
	return b.Err()
}

// Parser returns a parser that charges each query. The given parser has to bound a single query by itself.
func (b *Budget) Parser(parse func(string) (parser.Expr, error)) func(string) (parser.Expr, error) {
	return func(text string) (parser.Expr, error) {
		before := b.steps
		// A text with a syntax error has its patterns compiled too.
		if err := b.AddQuery(text); err != nil {
			return nil, err
		}
		expr, err := parse(text)
		if err != nil {
			return nil, err
		}
		// MetricsQL joins strings and expands templates, so the tree may have more than the text shows.
		b.steps = max(b.steps, before+addedStepsOfTree(expr))
		if err := b.Err(); err != nil {
			return nil, err
		}
		return expr, nil
	}
}

func addedStepsOfTree(expr parser.Expr) (steps int) {
	for _, selector := range parser.ExtractSelectors(expr) {
		for _, m := range selector {
			if m.Type == labels.MatchRegexp || m.Type == labels.MatchNotRegexp {
				steps += addedSteps(m.Value)
			}
		}
	}
	return steps
}

func addedSteps(pattern string) int { return max(0, patternSteps(pattern)-len(pattern)) }
