package retention

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

func TestExpiriesGoByThePoliciesThatMayMatch(t *testing.T) {
	rules, err := ParseText([]byte(`[{tenant: b, keep: 1h}, {match: kept, keep: forever}, {match: 'part{env="dev"}', keep: 2h}]`))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]int64{"kept": {math.MinInt64}, "part": {-2 * 3600_000, -3 * 3600_000}, "other": {-3 * 3600_000}} {
		selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)}
		if got := (Policy{Rules: rules, Keep: 3 * time.Hour}).Expiries("a", selector, time.UnixMilli(0), math.MinInt64); !slices.Equal(got, want) {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
}
