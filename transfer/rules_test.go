package transfer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestBackfillRefusesARuleThatReadsItself(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules.yml")
	for expr, refused := range map[string]bool{
		`total + orders or orders`:      true,
		`total{verb="all",job="a"} + 1`: true,
		`sum(total{verb=~"get|put"})`:   false,
		`orders`:                        false,
	} {
		text := "groups: [{name: g, rules: [{record: total, labels: {verb: all}, expr: '" + expr + "'}]}]"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := OpenRules([]string{path}, nil, Filter{Start: daysAgo(2), End: daysAgo(1)}, time.Minute)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "its own results") {
			t.Errorf("%s: got %v", expr, err)
		}
	}
}
