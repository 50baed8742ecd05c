package offline

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRuleTestsStepSubqueriesByTheEvaluationInterval(t *testing.T) {
	const text = `evaluation_interval: 15s
tests:
- interval: 1m
  promql_expr_test:
  - {expr: 'count_over_time(vector(1)[5m:])', eval_time: 10m, exp_samples: [{labels: '{}', value: 20}]}
`
	path := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := (RuleFiles{}).Test(t.Context(), &out, []string{path}, nil); err != nil {
		t.Errorf("%v: %s", err, &out)
	}
}
