package otlp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/series"
)

func TestTheWarningNamesWhatAPointHasLost(t *testing.T) {
	d := NewDecoder(Options{NoTargetInfo: true})
	for _, c := range []struct{ kind, point, want string }{
		{"gauge", `"asInt":"9007199254740993"`, "rounded"},
		{"gauge", `"asInt":"9007199254740994"`, ""},
		{"sum", `"asInt":"9223372036854775807"`, "rounded"},
		{"sum", `"asInt":"-9223372036854775808"`, ""},
		{"gauge", `"asInt":1,"exemplars":[{"asInt":1}]`, "lost 1 exemplar"},
		{"sum", `"asInt":1,"exemplars":[{"asInt":1}]`, ""},
		{"histogram", `"count":1,"bucketCounts":[1],"explicitBounds":[1,2]`, "buckets"},
		{"histogram", `"count":3,"bucketCounts":[1,1,1],"explicitBounds":[1]`, "buckets"},
		{"histogram", `"count":2,"bucketCounts":[1,1],"explicitBounds":[1]`, ""},
		{"histogram", `"count":2`, ""},
	} {
		// The second point can go the way of usual points.
		metric := fmt.Sprintf(`{"name":"m",%q:{"aggregationTemporality":2,"dataPoints":[{"asInt":1},{%s}]}}`, c.kind, c.point)
		var b series.Batch
		if err := d.DecodeJSON(&b, request(metric)); err != nil || len(b.Values) < 2 {
			t.Fatal(metric, b.Values, err)
		}
		if got := d.Warning(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", metric, got, c.want)
		}
	}
}
