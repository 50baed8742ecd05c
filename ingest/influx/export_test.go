package influx

import (
	"errors"
	"strings"
	"testing"

	"github.com/varve-db/varve/series"
)

func TestNoPointFollowsABrokenContext(t *testing.T) {
	for _, line := range []string{
		"# CONTEXT-DATABASE:" + strings.Repeat("x", 201),
		"# CONTEXT-RETENTION-POLICY:" + strings.Repeat("x", 201),
		"skipped missing file: /data/a/autogen/1/000000001-000000001.tsm# CONTEXT-DATABASE:b",
		"skipped missing file: /wal/a/autogen/1/_00001.walcpu v=1 1",
	} {
		var d Decoder
		var b series.Batch
		for request := range 2 { // The next request begins anew.
			d.Begin(Options{Rules: series.LabelRules{ValueBytesMax: 200}})
			if err := errors.Join(d.Line(&b, []byte("# CONTEXT-DATABASE:a")), d.Line(&b, []byte("skipped missing=1"))); err != nil {
				t.Fatal(err)
			}
			for _, next := range []string{line, "cpu v=1"} {
				if err := d.Line(&b, []byte(next)); !errors.Is(err, ErrBrokenExport) || len(b.Rows) != request+1 {
					t.Errorf("%.30s after %.30s: %d rows, %v", next, line, len(b.Rows), err)
				}
			}
		}
	}
}
