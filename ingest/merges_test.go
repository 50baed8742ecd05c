package ingest

import (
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
		m.reset(false)
		d.Begin(influx.Options{Precision: precision})
		var b series.Batch
		for line := range strings.SplitSeq(c.lines, ";") {
			rows, samples := len(b.Rows), len(b.Timestamps)
			if err := d.Line(&b, []byte(line)); err != nil {
				t.Fatal(err)
			}
			m.add(&b, rows, samples, d.Nanos)
		}
		got := 0
		for _, r := range m.lost.All() {
			got += r.Samples
		}
		if got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
