package ingest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/ingest/influx"
	"github.com/varve-db/varve/series"
)

func TestPointsWithinAMillisecondAreCounted(t *testing.T) {
	var d influx.Decoder
	var m merges
	for _, c := range []struct {
		precision, lines string
		want             int
	}{
		{"ns", "m v=1 1000000;m v=1 1000001;m v=2,w=1 1000002", 2},
		{"ns", "m v=1 1000001;m v=1 1000002;m v=1 1000001;m v=1 1000002", 1},
		{"ns", "m,a=1 v=1 1000001;m,a=2 v=1 1000002;m,a=1 v=1 2000002", 0},
		{"us", "m v=1 1001;m v=1 1000", 1},
		{"ms", "m v=1 1001;m v=1 1000", 0},
		{"auto", "m v=1 1700000000;m v=1 1700000000000;m v=1 1700000000000001;m v=1 1700000000000001000", 1},
	} {
		precision, err := influx.ParsePrecision(c.precision)
		if err != nil {
			t.Fatal(err)
		}
		m.reset()
		d.Begin(influx.Options{Precision: precision})
		var b series.Batch
		for line := range strings.SplitSeq(c.lines, ";") {
			before := endOf(&b)
			if err := d.Line(&b, []byte(line)); err != nil {
				t.Fatal(err)
			}
			m.add(&b, before, d.Nanos)
		}
		m.compare(&b)
		got := 0
		for _, r := range m.lost.All() {
			got += r.Samples
		}
		if got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestTwoValuesAtOneTimeAreReported(t *testing.T) {
	d := open(t, true, Options{})
	for path, line := range map[string]string{
		"/write?precision=ms":       "m%d v=%d 1700000000000\n",
		"/api/v1/import/prometheus": "m%d %d 1700000000000\n",
		"/api/v1/import":            `{"metric":{"__name__":"m%d"},"values":[%d],"timestamps":[1700000000000]}` + "\n",
	} {
		for want, values := range map[string][]int{"": {3, 3}, "200 samples (same_millisecond)": {1, 2, 1, 2}} {
			var body []byte
			for _, v := range values {
				for metric := range 200 {
					body = fmt.Appendf(body, line, metric, v)
				}
			}
			resp := d.ask(t, "POST", path, body)
			got := string(resp.Header.Peek("Varve-Warning"))
			if resp.StatusCode() != 204 || !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s, %v: %v", path, values, resp)
			}
		}
	}
}

func TestPointSetIsBounded(t *testing.T) {
	var s pointSet
	for i := range uint64(3 * pointsMax) {
		if _, found := s.insert(odd*i, 0); found || len(s.slots) > 2*pointsMax {
			t.Fatalf("point %d: found %t, %d slots", i, found, len(s.slots))
		}
	}
}
