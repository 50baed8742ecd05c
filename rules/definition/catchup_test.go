package definition

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestTheCheckOfAggregations(t *testing.T) {
	const exact = "{name: a, catch_up: true, interval: 1m, rules: [{record: r, expr: 'sum(increase(m_total[1m] anchored))'}]}"
	for groups, want := range map[string]string{
		exact: `^errors \[\] warnings \[\] notes \[\]$`,
		"null, {name: a, catch_up: true, rules: [{alert: A, expr: m}]}":                    `errors \[.*cannot have alerts`,
		"{name: a, catch_up: often}":                                                       `errors \[catch_up must be true or false`,
		"{name: a, catch_up: true, other: 1}":                                              `errors:\s+line 1: field other not found[^\n]*$`,
		"{name: a, rules: [{record: r, expr: m, catch_up: true}]}":                         `field catch_up not found`,
		"{name: a, rules: [{record: r, expr: sum(m_total)}]}":                              `warnings \[\] notes \[.*looks like a counter`,
		"{name: a, catch_up: true, rules: [{record: r, expr: sum(m_total)}]}":              `looks like a counter.* notes \[\]`,
		"{name: a, interval: 30s, rules: [{record: r, expr: 'increase(m[1m] anchored)'}]}": `notes \[.*"interval: 1m"`,
		exact + ", {name: b, rules: [{alert: A, expr: r > 1}]}":                            `while that group lags.* notes \[\]`,
		exact + ", {name: b, catch_up: true, rules: [{record: s, expr: r}]}":               `must be in one group`,
		exact + ", {name: b, rules: [{record: r, expr: m, labels: {a: b}}]}":               `must be in one group`,
	} {
		path := filepath.Join(t.TempDir(), "rules.yml")
		if err := os.WriteFile(path, []byte("groups: ["+groups+"]"), 0o600); err != nil {
			t.Fatal(err)
		}
		r := Parser{}.CheckFiles([]string{path})[0]
		if got := fmt.Sprint("errors ", r.Errors, " warnings ", r.Warnings, " notes ", r.Notes); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %s, want %s", groups, got, want)
		}
	}
}
