package regexlimit

import (
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
)

var promQL = parser.NewParser(parser.Options{}).ParseExpr

// overHalf takes more than half of a budget, and compiles quickly.
const overHalf = `up{a=~"\\pL{150}"}`

func TestTextsShareABudget(t *testing.T) {
	for name, c := range map[string]struct {
		written, parsed string
		calls           int
	}{
		"valid":        {overHalf, overHalf, 1},
		"syntax error": {overHalf + " +", overHalf + " +", 1},
		"joined":       {`up{a=~"\\pL{1"+"50}"}`, overHalf, 2},
	} {
		calls := 0
		parse := new(Budget).Parser(func(string) (parser.Expr, error) {
			calls++
			return promQL(c.parsed)
		})
		for i := range 4 {
			if _, err := parse(c.written); errors.Is(err, ErrTooLarge) != (i > 0) {
				t.Errorf("%s, text %d: %v", name, i+1, err)
			}
		}
		if calls != c.calls {
			t.Errorf("%s: %d texts were compiled, want %d", name, calls, c.calls)
		}
	}
}

func TestOrdinaryPatternsFit(t *testing.T) {
	for _, pattern := range []string{
		strings.Repeat(`host\.example|`, 50), `(\d{1,3}\.){3}\d{1,3}`, `api-[a-z0-9]{8,10}-[a-z0-9]{5}`, `5\d{2}`, "({1",
	} {
		var b Budget
		for i := range 3000 {
			if err := b.AddQuery("up{a=~`" + pattern + "`}"); err != nil {
				t.Fatalf("%.40s, query %d: %v", pattern, i+1, err)
			}
		}
	}
}
