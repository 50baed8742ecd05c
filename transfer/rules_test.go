package transfer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestBackfillRefusesAResultThatWasAlreadyRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules.yml")
	const input = `{record: x, labels: {a: b}, expr: 'vector(1)'}, `
	for rules, refused := range map[string]bool{
		`{record: r, expr: 'r + x or x'}`:                                          true,
		`{record: r, expr: 'count by (a) ({a="b"})'}`:                              false,
		`{record: r, expr: 'next or x'}, {record: next, expr: r + 1}`:              true,
		`{record: next, expr: r + 1}, {record: r, expr: 'next or x'}`:              true,
		`{record: p, expr: 'q or x'}, {record: q, expr: 'p or x'}`:                 true,
		`{record: p, expr: 'count({a="b"})'}, {record: q, expr: x}`:                true,
		`{record: p, expr: 'q{a="c"} or x'}, {record: q, expr: 'p{a="c"} or x'}`:   false,
		`{record: p, labels: {a: d}, expr: q}, {record: q, expr: 'p{a="c"} or x'}`: false,
		`{record: r, expr: 'r offset 1m or x'}`:                                    true,
		`{record: r, expr: 'r offset 1d or x'}`:                                    false,
		`{record: x, expr: 'sum without (a) (x{a!=""})'}`:                          false,
		`{record: r, expr: 'count({a="b"})'}`:                                      false,
		`{record: next, expr: r + 1}, {record: r, expr: x}`:                        false,
	} {
		if err := os.WriteFile(path, []byte("groups: [{name: g, rules: ["+input+rules+"]}]"), 0o600); err != nil {
			t.Fatal(err)
		}
		n := newNode(t)
		from, err := OpenRules([]string{path}, n.target(), Filter{Start: daysAgo(1).Add(-3 * time.Minute), End: daysAgo(1)}, time.Minute)
		if err == nil {
			_, err = Import(t.Context(), from, n.target(), Options{})
		}
		stored := n.contents(t)
		if (err != nil) != refused || (len(stored) <= 4) != refused || refused && !strings.Contains(fmt.Sprint(err), "cannot be backfilled") {
			t.Errorf("%s: got %v, and %d samples", rules, err, len(stored))
		}
	}
}

func TestInfoSelectsOnlyItsMetrics(t *testing.T) {
	for query, want := range map[string]string{`info(x)`: "target_info", `info(x, {a="b"})`: "target_info", `info(x, {__name__="y"})`: "y"} {
		got, err := selectionsOf(query, Filter{})
		if err != nil || len(got) != 2 || got[0].Matchers[0].Value != "x" || got[1].Matchers[0].Value != want {
			t.Errorf("%s selects %v (%v)", query, got, err)
		}
	}
}
