package query

import (
	"testing"

	"github.com/prometheus/prometheus/promql"
)

func TestAbsentOnPrometheussEngineIgnoresTheOrderOfSubtractingMatchers(t *testing.T) {
	for _, text := range []string{`absent(m{a!~"y.*",a="x",b="c"})`, `absent_over_time(m{a!="y",a="x",b="c"}[5m])`} {
		result, err := New(Options{}).Run(t.Context(), &fake{}, instant(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := result.Value.(promql.Vector); len(got) != 1 || got[0].Metric.String() != `{b="c"}` {
			t.Errorf("%s gives %s", text, got)
		}
		result.Close()
	}
}
